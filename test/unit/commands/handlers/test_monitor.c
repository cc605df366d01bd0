/* MONITOR: order across shards, secrets, rights and limits. The suite `tools` compares its lines
 * with those of Redis. */
#include "command/stats/monitor.h"
#include "handlers/fake_fixture.h"
#include "node/shares.h"

static struct fake_client *monitor;
static struct buffer seen;

static int setup_monitor(void **state)
{
    setup_sharded(state);
    monitor = fake_connect(node, 2);
    fake_expect(monitor, "MONITOR\r\n", "+OK\r\n");
    buffer_clear(&monitor->out);
    return 0;
}

static int teardown_monitor(void **state)
{
    fake_disconnect(monitor);
    assert_false(monitor_is_on(client->home->front));
    buffer_free(&seen);
    return teardown(state);
}

/* Returns the commands that the monitor received since the last call, one per line. */
static const char *shown(void)
{
    fake_collect(monitor);
    buffer_clear(&seen);
    for (const uint8_t *at = monitor->out.data, *end = at + monitor->out.len; at < end;) {
        const uint8_t *words = (const uint8_t *)memchr(at, ']', (size_t)(end - at)) + 2;
        const uint8_t *line_end = memchr(words, '\r', (size_t)(end - words));
        buffer_append(&seen, words, (size_t)(line_end - words));
        buffer_append_u8(&seen, '\n');
        at = line_end + 2;
    }
    buffer_append_u8(&seen, '\0');
    buffer_clear(&monitor->out);
    return (const char *)seen.data;
}

/* Runs the client's shard alone: the monitor's shard does not empty its inbox. */
static void run_alone(struct fake_client *c, struct slice bytes)
{
    while (bytes.len > 0) {
        void *to;
        size_t room;
        session_space(c->session, &to, &room);
        size_t take = room < bytes.len ? room : bytes.len;
        memcpy(to, bytes.data, take);
        session_received(c->session, take);
        bytes = slice_make(bytes.data + take, bytes.len - take);
        c->runnable = true;
        fake_turn(c->home, c);
        fake_collect(c);
        buffer_clear(&c->out);
    }
}

static void test_order_across_shards(void **state)
{
    struct fake_client *other = fake_connect(node, 0);
    run_alone(client, slice_str("ECHO 1\r\n"));
    run_alone(other, slice_str("ECHO 2\r\n"));
    run_alone(client, slice_str("ECHO 3\r\n"));
    run_alone(other, slice_str("ECHO 4\r\n"));
    fake_settle(client);
    assert_string_equal(shown(),
                        "\"ECHO\" \"1\"\n\"ECHO\" \"2\"\n\"ECHO\" \"3\"\n\"ECHO\" \"4\"\n");
    fake_disconnect(other);
}

static void test_passwords_are_hidden(void **state)
{
    static const char *const lines[] = {
        "AUTH secret",
        "HELLO 2 AUTH default secret",
        "HELLO 2 SETNAME n AUTH default secret",
        "AT one AUTH secret",
        "AT LOCAL MAXSTALE 1 STALENESS AUTH secret",
        "AT LOCAL ACL SETUSER u >secret",
        "RECEIPT RECEIPT AUTH secret",
        "RECEIPT NOSUCH secret",
        "REQ 1 CONFIG SET password secret",
        "MIGRATE host 1 k 0 1 AUTH secret",
        "ACL SETUSER u >secret",
        "MULTI\r\nAUTH secret\r\nHELLO 2 AUTH u secret\r\nEXEC",
        "CONFIG SET password secret",
    };
    for (size_t i = 0; i < ARRAY_SIZE(lines); i++) {
        ask(client, lines[i]);
        assert_null(strstr(shown(), "secret"));
    }
    ask(client, "AT LOCAL GET k");
    assert_string_equal(shown(), "\"AT\" \"LOCAL\" \"GET\" \"k\"\n");
}

static void test_a_monitor_only_listens(void **state)
{
    assert_true(contains(ask(monitor, "GET k"), "only PING / QUIT / RESET"));
    assert_true(contains(ask(monitor, "PING"), "+PONG\r\n"));
    assert_true(contains(ask(client, "CLIENT LIST"), " flags=O "));
    assert_true(session_is_subscribed(monitor->session)); /* so no idle timeout applies */
    fake_expect(monitor, "RESET\r\nGET k\r\n", "+RESET\r\n$-1\r\n");
    assert_false(monitor_is_on(client->home->front));
}

static void test_rights(void **state)
{
    ask(client, "ACL SETUSER u on nopass ~app:* +@all");
    fake_expect(monitor, "RESET\r\nAUTH u x\r\n", "+RESET\r\n+OK\r\n");
    assert_true(contains(ask(monitor, "MONITOR"), "-NOPERM 'monitor' reaches keys"));
    assert_true(contains(ask(monitor, "MONITOR"), "it needs ~*, or %R~*\r\n"));
    assert_true(contains(ask(monitor, "KEYS *"), "it needs ~*, or has to stay within one pattern"));
    assert_true(contains(ask(monitor, "KEYSPACE ALTER 0 TTL 5"), "it needs ~*\r\n"));
    assert_true(contains(ask(monitor, "FLUSHDB"), "it needs ~*\r\n"));
    ask(client, "ACL SETUSER u %R~* -@admin");
    assert_true(contains(ask(monitor, "MONITOR"), "-NOPERM"));
    ask(client, "ACL SETUSER u +monitor");
    fake_expect(monitor, "MONITOR\r\n", "+OK\r\n");
    ask(client, "ACL SETUSER u -get");
    assert_false(monitor->killed);
    ask(client, "ACL SETUSER u resetkeys");
    assert_true(monitor->killed);
}

static void test_a_slow_reader_is_closed(void **state)
{
    fake_expect(client, "CONFIG SET client-output-buffer-limit \"pubsub 5000 0 0\"\r\n", "+OK\r\n");
    for (unsigned i = 0; i < 200; i++) {
        fake_expect(client, "PING\r\n", "+PONG\r\n");
        assert_string_equal(shown(), "\"PING\"\n");
    }
    for (unsigned i = 0; i < 200; i++)
        fake_expect(client, "PING\r\n", "+PONG\r\n");
    assert_true(monitor->killed);
}

/* A full inbox closes monitors even without an output limit. */
static void test_a_full_inbox_closes_its_monitors(void **state)
{
    static const uint8_t lines[1 << 20];
    fake_expect(client, "CONFIG SET client-output-buffer-limit \"pubsub 0 0 0\"\r\n", "+OK\r\n");
    uint64_t bytes_max = shares_limit(client->home->front->node, SHARE_MONITOR_INBOX);
    for (uint64_t sent = 0; sent < 2 * bytes_max; sent += sizeof(lines))
        monitor_send(client->home->front, slice_make(lines, sizeof(lines)));
    fake_settle(client);
    assert_true(monitor->killed);
}

static void test_long_commands_and_scripts_are_cut(void **state)
{
    ask(client, "EVAL \"local v = string.rep('v', 70000) for i = 1, 30 do "
                "redis.call('mset', 'k', v, 'k', 'w') end\" 0");
    const char *lines = shown();
    assert_true(strlen(lines) < MONITOR_SCRIPT_BYTES + 2 * MONITOR_LINE_BYTES);
    assert_non_null(strstr(lines, " more bytes, 2 more arguments)\"\n"));
    assert_non_null(strstr(lines, "\n\"... (12 more calls)\"\n"));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup_monitor, teardown_monitor)
    const struct CMUnitTest tests[] = {
        TEST(test_order_across_shards),
        TEST(test_passwords_are_hidden),
        TEST(test_a_monitor_only_listens),
        TEST(test_rights),
        TEST(test_a_slow_reader_is_closed),
        TEST(test_a_full_inbox_closes_its_monitors),
        TEST(test_long_commands_and_scripts_are_cut),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
