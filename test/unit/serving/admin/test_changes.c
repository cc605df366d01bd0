/* The change feed on a standalone node: cursors and answers as bytes, rows that are on disk only,
 * the limit on values, and the clock. test/suites/feed has the commands as users see them. */
#include <stdio.h>

#include "admin/changes_cursor.h"
#include "handlers/fake_fixture.h"

static char cursor[4096];

/* The first bulk string of the reply is the new cursor. */
static struct slice keep_cursor(struct slice reply)
{
    const uint8_t *at = memchr(reply.data, '$', reply.len);
    assert_non_null(at);
    char *text;
    long len = strtol((const char *)at + 1, &text, 10);
    snprintf(cursor, sizeof(cursor), "%.*s", (int)len, text + 2);
    return reply;
}

static void begin(void)
{
    fake_expect(client, "KEYSPACE ALTER 0 HISTORY 10\r\n", "+OK\r\n");
    keep_cursor(ask(client, "CHANGES BEGIN KEY k"));
}

static struct slice read_events(void)
{
    char line[sizeof(cursor) + 50];
    snprintf(line, sizeof(line), "CHANGES READ %s", cursor);
    return ask(client, line);
}

static void test_cursor_bytes(void **state)
{
    BUFFER_AUTO struct buffer text = {0};
    struct history_position positions[] = {{0, 1}, {UINT64_C(1) << 40, UINT32_MAX}};
    const struct changes_cursor sent = {
        .history = 7, .incarnation = 9, .first = 6, .count = 2, .turn = 1, .positions = positions};
    struct changes_cursor got = {0};
    changes_cursor_encode(&text, &sent);
    assert_true(changes_cursor_decode(buffer_slice(&text), 8, &got));
    assert_true(got.history == 7 && got.incarnation == 9 && got.first == 6 && got.turn == 1);
    assert_int_equal(got.positions[1].number, positions[1].number);
    assert_int_equal(got.positions[1].crc, positions[1].crc);
    changes_cursor_free(&got);
    for (size_t len = 0; len <= text.len; len++) { /* truncated, or too many partitions */
        got = (struct changes_cursor){0};
        assert_false(changes_cursor_decode(slice_make(text.data, len), 8 - len / text.len, &got));
        changes_cursor_free(&got);
    }
}

static void test_ask_bytes(void **state)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct history_ask got;
    history_ask_encode(
        &bytes, &(struct history_ask){
                    .id = 3, .filter = HISTORY_PREFIX, .text = slice_str("user:"), .from = {5, 6}});
    assert_true(history_ask_decode(buffer_slice(&bytes), &got));
    assert_true(got.id == 3 && got.from.number == 5 && slice_equal(got.text, slice_str("user:")));
    for (size_t len = 0; len < bytes.len; len++)
        assert_false(history_ask_decode(slice_make(bytes.data, len), &got));
}

/* A blind write must fetch the feed's head, and the key to find out whether it is new. */
static void test_cold_rows(void **state)
{
    begin();
    fake_expect(client, "SET k 1\r\n", "+OK\r\n");
    assert_true(contains(keep_cursor(read_events()), "new"));
    fake_engine_chill(engine());
    fake_expect(client, "SET k 2\r\n", "");
    fake_engine_work(engine());
    assert_int_equal(engine()->fetched, 2);
    fake_settle(client);
    assert_true(contains(buffer_slice(&client->out), "+OK"));
    struct slice reply = read_events();
    assert_true(contains(reply, "$3\r\nset\r\n$1\r\nk\r\n$1\r\n2\r\n"));
    assert_true(contains(reply, ":1\r\n:1\r\n*1\r\n$4\r\nlast\r\n")); /* number, id, flags */
}

static void test_large_value(void **state)
{
    begin();
    fake_expect(client, "SETRANGE k 8388608 x\r\n", ":8388609\r\n");
    assert_true(contains(read_events(), "$7\r\nchanged\r\n$1\r\nk\r\n$-1\r\n"));
}

static void test_too_many_keys(void **state)
{
    BUFFER_AUTO struct buffer mset = {0};
    begin();
    buffer_append_str(&mset, "*1003\r\n$4\r\nMSET\r\n$1\r\nk\r\n$1\r\nv\r\n");
    for (unsigned i = 0; i < 500; i++) /* long keys reach the limit sooner */
        buffer_printf(&mset, "$60000\r\n%060000u\r\n$1\r\nv\r\n", i);
    fake_send(client, (const char *)mset.data, mset.len);
    fake_settle(client);
    assert_true(contains(read_events(), "-HISTORYGONE one command wrote too many keys"));
}

static void test_retention(void **state)
{
    begin();
    fake_expect(client, "SET k 1\r\n", "+OK\r\n");
    fake_sleep(client, 10000000);
    assert_true(contains(read_events(), "set"));
    fake_sleep(client, 3000000);
    assert_true(contains(read_events(), "-HISTORYGONE "));
}

static unsigned answered(struct fake_client **readers, size_t count)
{
    unsigned n = 0;
    for (size_t i = 0; i < count; i++) {
        fake_settle(readers[i]);
        n += contains(buffer_slice(&readers[i]->out), "set");
    }
    return n;
}

/* Readers whose pauses end together poll one after the other. */
static void test_polls_are_spaced(void **state)
{
    struct fake_client *readers[3];
    char line[sizeof(cursor) + 50];
    begin();
    keep_cursor(ask(client, "CHANGES BEGIN"));
    snprintf(line, sizeof(line), "CHANGES READ %s BLOCK 0", cursor);
    for (size_t i = 0; i < ARRAY_SIZE(readers); i++) {
        readers[i] = fake_connect(node, 0);
        assert_int_equal(ask(readers[i], line).len, 0);
    }
    fake_expect(client, "SET k 1\r\n", "+OK\r\n");
    fake_sleep(client, 20000);
    assert_int_equal(answered(readers, ARRAY_SIZE(readers)), 1);
    fake_sleep(client, 10000);
    assert_int_equal(answered(readers, ARRAY_SIZE(readers)), 3);
    for (size_t i = 0; i < ARRAY_SIZE(readers); i++)
        fake_disconnect(readers[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_cursor_bytes),
        cmocka_unit_test(test_ask_bytes),
        cmocka_unit_test_setup_teardown(test_cold_rows, setup, teardown),
        cmocka_unit_test_setup_teardown(test_large_value, setup, teardown),
        cmocka_unit_test_setup_teardown(test_polls_are_spaced, setup, teardown),
        cmocka_unit_test_setup_teardown(test_too_many_keys, setup, teardown),
        cmocka_unit_test_setup_teardown(test_retention, setup_sharded, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
