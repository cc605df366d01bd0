/* Sessions of a node with several shards: commands go to the shard that owns their keys, and
 * replies come in order. */
#include <stdio.h>

#include "handlers/fake_fixture.h"
#include "types/dump.h"

static void test_sharded(void **state)
{
    fake_expect(client, "MSET a 1 b 2 c 3 d 4 e 5 f 6\r\nMGET a b c d e f g\r\n",
                "+OK\r\n*7\r\n$1\r\n1\r\n$1\r\n2\r\n$1\r\n3\r\n$1\r\n4\r\n$1\r\n5\r\n$1\r\n6\r\n"
                "$-1\r\n");
    fake_expect(client, "GET a\r\nINCR b\r\nPING\r\nAPPEND c x\r\nGET c\r\n",
                "$1\r\n1\r\n:3\r\n+PONG\r\n:2\r\n$2\r\n3x\r\n");
    fake_expect(client, "MULTI\r\nINCR a\r\nINCR b\r\nINCR d\r\nEXEC\r\n",
                "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n:2\r\n:4\r\n:5\r\n");
    for (unsigned i = 0; i < 3; i++) {
        assert_true(map_count(node->shards[i].engine->rows) > 0);
        fake_engine_chill(node->shards[i].engine);
    }
    fake_expect(client, "MGET a b c d e f\r\n", "");
    for (unsigned i = 0; i < 3; i++)
        fake_engine_work(node->shards[i].engine);
    buffer_clear(&client->out);
    fake_settle(client);
    assert_true(slice_equal(
        buffer_slice(&client->out),
        slice_str("*6\r\n$1\r\n2\r\n$1\r\n4\r\n$2\r\n3x\r\n$1\r\n5\r\n$1\r\n5\r\n$1\r\n6\r\n")));
}

static void test_no_key_is_looked_up_while_loading(void **state)
{
    node->node->loading = true;
    fake_expect(client, "WATCH a b c d e f\r\nPING\r\n",
                "-LOADING Redis is loading the dataset in memory\r\n"
                "-LOADING Redis is loading the dataset in memory\r\n");
    fake_expect(client, "MULTI\r\nWATCH a\r\nEXEC\r\n",
                "+OK\r\n-LOADING Redis is loading the dataset in memory\r\n"
                "-EXECABORT Transaction discarded because of previous errors.\r\n");
    node->node->loading = false;
    fake_expect(client, "WATCH a b c\r\nUNWATCH\r\n", "+OK\r\n+OK\r\n");
    node->node->loading = true;
    fake_expect(client, "POST / HTTP/1.1\r\n", "");
    assert_true(client->killed);
    node->node->loading = false;
}

static struct shard_metrics home_metrics(void)
{
    return node->node->metrics[1];
}

/* Keys of all shards in one pipeline: each is run by its own shard, replies come in order. */
static void test_forwarded(void **state)
{
    BUFFER_AUTO struct buffer sent = {0};
    BUFFER_AUTO struct buffer wanted = {0};
    for (int i = 0; i < 500; i++) {
        buffer_printf(&sent, "SET k%d v%d\r\nAPPEND k%d x\r\nGET k%d\r\n", i, i, i, i);
        char value[16];
        int len = snprintf(value, sizeof(value), "v%dx", i);
        buffer_printf(&wanted, "+OK\r\n:%d\r\n$%d\r\n%s\r\n", len, len, value);
    }
    fake_expect_bytes(client, buffer_slice(&sent), buffer_slice(&wanted));
    assert_true(home_metrics().commands_forwarded > 500);
    assert_int_equal(home_metrics().shard_holds, 0);
    for (unsigned i = 0; i < 3; i++)
        assert_true(map_count(node->shards[i].engine->rows) > 100);
}

static void test_forwarded_errors_and_barriers(void **state)
{
    fake_expect(
        client,
        "SET a 1\r\nSET b 2\r\nSET c 3\r\nNOPE\r\nINCR\r\nINCR a\r\nMGET a b c\r\nSELECT 1\r\n"
        "GET a\r\nGET b\r\nSELECT 0\r\nGET b\r\nMULTI\r\nGET c\r\nEXEC\r\nPING\r\nGET a\r\n",
        "+OK\r\n+OK\r\n+OK\r\n-ERR unknown command 'NOPE', with args beginning with: \r\n"
        "-ERR wrong number of arguments for 'incr' command\r\n:2\r\n"
        "*3\r\n$1\r\n2\r\n$1\r\n2\r\n$1\r\n3\r\n+OK\r\n$-1\r\n$-1\r\n+OK\r\n$1\r\n2\r\n+OK\r\n"
        "+QUEUED\r\n*1\r\n$1\r\n3\r\n+PONG\r\n$1\r\n2\r\n");
}

static void chill_all(void)
{
    for (unsigned i = 0; i < 3; i++)
        fake_engine_chill(node->shards[i].engine);
}

static void work_all(struct fake_client *c)
{
    for (int round = 0; round < 8; round++) {
        for (unsigned i = 0; i < 3; i++)
            fake_engine_work(node->shards[i].engine);
        fake_settle(c);
    }
}

static void test_forwarded_to_cold_keys(void **state)
{
    fake_expect(client, "MSET a 1 b 2 c 3 d 4 e 5\r\n", "+OK\r\n");
    chill_all();
    fake_expect(client, "GET a\r\nGET b\r\nINCR c\r\nGET c\r\nGET d\r\nGET e\r\nPING\r\n", "");
    buffer_clear(&client->out);
    work_all(client);
    assert_true(slice_equal(
        buffer_slice(&client->out),
        slice_str("$1\r\n1\r\n$1\r\n2\r\n:4\r\n$1\r\n4\r\n$1\r\n4\r\n$1\r\n5\r\n+PONG\r\n")));
}

/* The keys are already in memory when the fetch starts, so it completes synchronously. */
static void test_forwarded_to_keys_that_others_fetch(void **state)
{
    fake_expect(client, "MSET a 1 b 2 c 3 d 4 e 5\r\n", "+OK\r\n");
    chill_all();
    for (unsigned i = 0; i < 3; i++)
        node->shards[i].engine->cold_asks = 1;
    fake_expect(
        client, "GET a\r\nGET b\r\nINCR c\r\nGET d\r\nGET e\r\nGET a\r\nGET e\r\nPING\r\n",
        "$1\r\n1\r\n$1\r\n2\r\n:4\r\n$1\r\n4\r\n$1\r\n5\r\n$1\r\n1\r\n$1\r\n5\r\n+PONG\r\n");
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(node->shards[i].engine->fetched, 0);
}

/* Replies for a client that reads nothing are bounded, in its queue and in forwarded parts. */
static void test_forwarded_replies_are_bounded(void **state)
{
    enum { VALUE = 4 << 20, GETS = 60, PAUSE = 32 << 20 };
    BUFFER_AUTO struct buffer sent = {0};
    BUFFER_AUTO struct buffer value = {0};
    uint8_t *to = buffer_reserve(&value, VALUE);
    memset(to, 'x', VALUE);
    value.len = VALUE;
    static const char *const NAMES[] = {"a", "b", "c", "d", "e", "f"}; /* on all shards */
    for (unsigned i = 0; i < ARRAY_SIZE(NAMES); i++) {
        buffer_clear(&sent);
        buffer_printf(&sent, "*3\r\n$3\r\nSET\r\n$1\r\n%s\r\n$%d\r\n", NAMES[i], VALUE);
        buffer_append(&sent, value.data, VALUE);
        buffer_append_str(&sent, "\r\n");
        fake_expect_bytes(client, buffer_slice(&sent), slice_str("+OK\r\n"));
    }
    buffer_clear(&sent);
    for (unsigned i = 0; i < GETS; i++)
        buffer_printf(&sent, "GET %s\r\nSTRLEN %s\r\n", NAMES[i * 7 / 3 % 6], NAMES[i % 6]);
    void *space;
    size_t room;
    session_space(client->session, &space, &room);
    assert_true(room >= sent.len);
    memcpy(space, sent.data, sent.len);
    session_received(client->session, sent.len);
    client->runnable = true;
    for (unsigned i = 0; i < 20 * 3; i++)
        fake_turn(&node->shards[i % 3], i % 3 == 1 ? client : NULL);
    assert_true(session_output_pending(client->session) >= PAUSE);
    assert_true(session_output_pending(client->session) <= 4 * (PAUSE + VALUE));
    assert_true(node->node->metrics[0].commands_processed + home_metrics().commands_processed +
                    node->node->metrics[2].commands_processed <
                2 * GETS);
    buffer_clear(&client->out);
    for (unsigned i = 0; i < 20; i++)
        fake_settle(client);
    assert_int_equal(client->out.len, GETS * (VALUE + 12 + 10));
    for (size_t i = 0, at = 0; i < GETS; i++, at += VALUE + 22) {
        assert_memory_equal(client->out.data + at, "$4194304\r\nx", 11);
        assert_memory_equal(client->out.data + at + VALUE + 9, "x\r\n:4194304\r\n", 13);
    }
    assert_int_equal(client->state, SESSION_IDLE);
}

static void test_gone_while_forwarded(void **state)
{
    fake_expect(client, "MSET a 1 b 2 c 3 d 4 e 5\r\n", "+OK\r\n");
    chill_all();
    fake_expect(client, "GET a\r\nGET b\r\nINCR c\r\nGET d\r\nGET e\r\n", "");
    fake_disconnect(client);
    client = fake_connect(node, 1);
    work_all(client);
    assert_int_equal(fake_send(client, "PING\r\nGET c\r\n", 13), 0);
    work_all(client);
    assert_true(slice_equal(buffer_slice(&client->out), slice_str("+PONG\r\n$1\r\n3\r\n")) ||
                slice_equal(buffer_slice(&client->out), slice_str("+PONG\r\n$1\r\n4\r\n")));
}

static void test_forwarded_writes_wait_for_pressure(void **state)
{
    for (unsigned i = 0; i < 3; i++)
        node->shards[i].engine->pressure = 1000;
    fake_expect(client, "SET a 1\r\nSET b 2\r\nSET c 3\r\n", "");
    fake_sleep(client, 50000);
    fake_expect(client, "", "");
    for (unsigned i = 0; i < 3; i++)
        node->shards[i].engine->pressure = 0;
    buffer_clear(&client->out);
    for (int i = 0; i < 5; i++)
        fake_sleep(client, 20000);
    assert_true(slice_equal(buffer_slice(&client->out), slice_str("+OK\r\n+OK\r\n+OK\r\n")));
}

/* Under fsync always a forwarded reply leaves after the sync of the shard that ran it. */
static void test_forwarded_waits_for_the_sync(void **state)
{
    node->node->commit_on_sync = true;
    fake_expect(client, "SET a 1\r\nSET b 2\r\nSET c 3\r\nPING\r\n", "");
    node->synced_lsn = node->lsn;
    buffer_clear(&client->out);
    fake_settle(client);
    fake_settle(client);
    assert_true(
        slice_equal(buffer_slice(&client->out), slice_str("+OK\r\n+OK\r\n+OK\r\n+PONG\r\n")));
}

static void test_watch_over_shards(void **state)
{
    struct fake_client *other = fake_connect(node, 2);
    static const char *const keys[] = {"a", "b", "c", "d", "e", "f"};
    for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
        char line[64];
        fake_expect(client, "WATCH a b c d e f\r\n", "+OK\r\n");
        fake_expect(client, "MULTI\r\nPING\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n+PONG\r\n");
        fake_expect(client, "WATCH a b c d e f\r\n", "+OK\r\n");
        snprintf(line, sizeof(line), "SET %s x\r\n", keys[i]);
        fake_expect(other, line, "+OK\r\n");
        fake_expect(client, "MULTI\r\nPING\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*-1\r\n");
        fake_expect(client, "WATCH a b c d e f\r\nUNWATCH\r\n", "+OK\r\n+OK\r\n");
    }
    fake_disconnect(other);
}

int main(void)
{
#define TS(name) cmocka_unit_test_setup_teardown(name, setup_sharded, teardown)
    const struct CMUnitTest tests[] = {
        TS(test_sharded),
        TS(test_no_key_is_looked_up_while_loading),
        TS(test_forwarded),
        TS(test_forwarded_errors_and_barriers),
        TS(test_forwarded_to_cold_keys),
        TS(test_forwarded_to_keys_that_others_fetch),
        TS(test_forwarded_replies_are_bounded),
        TS(test_gone_while_forwarded),
        TS(test_forwarded_writes_wait_for_pressure),
        TS(test_forwarded_waits_for_the_sync),
        TS(test_watch_over_shards),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
