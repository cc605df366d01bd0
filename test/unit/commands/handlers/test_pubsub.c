#include <stdio.h>

#include "command/pubsub/pubsub.h"
#include "command/session_state.h"
#include "handlers/fake_fixture.h"

#define MANY 300

static struct fake_client *others[MANY];
static unsigned other_count;

static struct fake_client *join(unsigned shard)
{
    return others[other_count++] = fake_connect(node, shard);
}

static int leave_all(void **state)
{
    while (other_count > 0)
        fake_disconnect(others[--other_count]);
    return teardown(state);
}

/* Checks what the client received since the last call. */
static void got(struct fake_client *c, const char *wanted)
{
    fake_collect(c);
    if (!slice_equal(buffer_slice(&c->out), slice_str(wanted)))
        print_error("wanted <%s>\ngot    <%.*s>\n", wanted, (int)c->out.len, c->out.data);
    assert_true(slice_equal(buffer_slice(&c->out), slice_str(wanted)));
    buffer_clear(&c->out);
}

#define MESSAGE(channel, text)       "*3\r\n$7\r\nmessage\r\n$1\r\n" channel "\r\n$1\r\n" text "\r\n"
#define SUBSCRIBED(what, channel, n) "*3\r\n" what "\r\n$1\r\n" channel "\r\n:" n "\r\n"

static void subscribe(struct fake_client *c, const char *line)
{
    buffer_clear(&c->out);
    fake_send(c, line, strlen(line));
    fake_send(c, "\r\n", 2);
    buffer_clear(&c->out);
}

/* Messages arrive whichever shards the publisher and subscribers are on. */
static void test_all_shards(void **state)
{
    struct fake_client *here = join(1), *first = join(0), *last = join(2), *pattern = join(2);
    fake_expect(client, "PUBLISH a x\r\n", ":0\r\n");
    subscribe(here, "SUBSCRIBE a b");
    subscribe(first, "SUBSCRIBE a");
    subscribe(last, "SUBSCRIBE a");
    subscribe(pattern, "PSUBSCRIBE ? b");
    fake_expect(client, "PUBLISH a 1\r\nPUBLISH b 2\r\nPUBLISH a 3\r\n", ":4\r\n:3\r\n:4\r\n");
    got(here, MESSAGE("a", "1") MESSAGE("b", "2") MESSAGE("a", "3"));
    got(first, MESSAGE("a", "1") MESSAGE("a", "3"));
    got(last, MESSAGE("a", "1") MESSAGE("a", "3"));
    fake_collect(pattern);
    assert_true(contains(buffer_slice(&pattern->out),
                         "*4\r\n$8\r\npmessage\r\n$1\r\nb\r\n$1\r\nb\r\n$1\r\n2\r\n"));
    fake_expect(client, "PUBSUB NUMSUB a b c\r\nPUBSUB NUMPAT\r\n",
                "*6\r\n$1\r\na\r\n:3\r\n$1\r\nb\r\n:1\r\n$1\r\nc\r\n:0\r\n:2\r\n");
    fake_expect(client, "EVAL \"return redis.call('PUBLISH', 'c', '5')\" 0\r\n", ":1\r\n");
    /* on 3 shards, listed once */
    fake_expect(client, "PUBSUB CHANNELS a*\r\n", "*1\r\n$1\r\na\r\n");
    fake_disconnect(others[--other_count]);
    fake_disconnect(others[--other_count]);
    fake_expect(client, "PUBLISH a 4\r\n", ":2\r\n");
}

static void test_sharded_channels_are_apart(void **state)
{
    struct fake_client *c = join(0);
    subscribe(c, "SUBSCRIBE a");
    subscribe(c, "SSUBSCRIBE a");
    fake_expect(client, "SPUBLISH a 1\r\n", ":1\r\n");
    got(c, "*3\r\n$8\r\nsmessage\r\n$1\r\na\r\n$1\r\n1\r\n");
    fake_expect(client, "PUBLISH a 1\r\n", ":1\r\n");
    got(c, MESSAGE("a", "1"));
    fake_expect(client, "PUBSUB SHARDCHANNELS\r\nPUBSUB SHARDNUMSUB a\r\n",
                "*1\r\n$1\r\na\r\n*2\r\n$1\r\na\r\n:1\r\n");
}

/* The publisher receives its own message before the reply, also inside EXEC, as in Redis 7.0. */
static void test_own_messages(void **state)
{
    fake_send(client, "HELLO 3\r\nSUBSCRIBE a\r\n", 22);
    fake_expect(client, "PUBLISH a 1\r\n", ">3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\n1\r\n:1\r\n");
    fake_expect(client, "MULTI\r\nPUBLISH a 2\r\nSUBSCRIBE b\r\nEXEC\r\n",
                "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n"
                ">3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\n2\r\n:1\r\n"
                ">3\r\n$9\r\nsubscribe\r\n$1\r\nb\r\n:2\r\n");
    fake_expect(client, "CLIENT REPLY OFF\r\nPUBLISH a 3\r\n",
                ">3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\n3\r\n");
}

/* A RESP2 subscriber may run only a few commands until it unsubscribes. */
static void test_subscribed_state(void **state)
{
    fake_expect(
        client, "SUBSCRIBE a\r\nGET k\r\nPING\r\nPING x\r\n",
        SUBSCRIBED(
            "$9\r\nsubscribe", "a",
            "1") "-ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / "
                 "RESET are allowed in this context\r\n"
                 "*2\r\n$4\r\npong\r\n$0\r\n\r\n*2\r\n$4\r\npong\r\n$1\r\nx\r\n");
    assert_true(contains(ask(client, "RESET"), "+RESET"));
    fake_expect(client, "GET k\r\nPUBLISH a 1\r\n", "$-1\r\n:0\r\n");
    assert_true(contains(ask(client, "CLIENT LIST TYPE normal"), "flags=N"));
    struct fake_client *c = join(0);
    subscribe(c, "SUBSCRIBE a b");
    subscribe(c, "PSUBSCRIBE x*");
    struct slice list = ask(client, "CLIENT LIST TYPE pubsub");
    assert_true(contains(list, "flags=P") && contains(list, "sub=2 psub=1 ssub=0"));
    assert_false(contains(list, "cmd=client|list"));
    assert_true(contains(ask(client, "INFO stats"), "pubsub_channels:2\r\npubsub_patterns:1\r\n"));
    fake_expect(client, "CLIENT KILL TYPE pubsub\r\n", ":1\r\n");
    fake_settle(client);
    assert_true(c->killed);
}

static void test_limits(void **state)
{
    char line[PATTERN_BYTES_MAX + 32];
    fake_expect(client, "CONFIG SET pubsub-patterns-max 2 pubsub-subscriptions-max 4\r\n",
                "+OK\r\n");
    struct fake_client *c = join(0);
    assert_true(
        contains(ask(c, "PSUBSCRIBE a* b* c*"), "-ERR this node keeps up to pubsub-patterns-max"));
    subscribe(c, "PSUBSCRIBE a* b*");
    assert_true(contains(ask(c, "PSUBSCRIBE c*"), "pubsub-patterns-max patterns (2)"));
    subscribe(c, "SUBSCRIBE a b");
    assert_true(contains(ask(c, "SUBSCRIBE c"), "pubsub-subscriptions-max subscriptions (4)"));
    memset(line, 'x', sizeof(line));
    memcpy(line, "PSUBSCRIBE ", 11);
    line[sizeof(line) - 1] = '\0';
    assert_true(contains(ask(c, line), "-ERR the name of a pattern has up to 1024 bytes"));
}

/* With fsync always, a message waits until the preceding write is durable. */
static void test_messages_wait_for_writes(void **state)
{
    struct fake_client *c = join(0);
    subscribe(c, "SUBSCRIBE a");
    buffer_clear(&client->out);
    fake_send(client, "SET k v\r\nPUBLISH a 1\r\n", 22);
    got(client, "");
    got(c, "");
    node->synced_lsn = node->lsn;
    shard_synced(client->home->shard, node->synced_lsn);
    fake_settle(client);
    got(client, "+OK\r\n:1\r\n");
    got(c, MESSAGE("a", "1"));
}

static int setup_synced(void **state)
{
    node = fake_node_create_with(1, true, settings_new());
    client = fake_connect(node, 0);
    return 0;
}

/* Delivery to many subscribers is time-sliced. A client that subscribes meanwhile gets only later
 * messages, and one that unsubscribes gets none. */
static void test_slices(void **state)
{
    for (unsigned i = 0; i < MANY - 1; i++)
        subscribe(join(0), "SUBSCRIBE a");
    node->look_us = PUBSUB_SLICE_US; /* the clock is checked every 64 subscribers */
    buffer_clear(&client->out);
    fake_send(client, "PUBLISH a 1\r\n", 13);
    got(client, ":299\r\n");
    fake_collect(others[0]);
    assert_true(others[0]->out.len > 0);
    assert_int_equal(session_output_pending(others[MANY - 2]->session), 0);
    struct fake_client *late = fake_connect(node, 0);
    subscribe(late,
              "HELLO 3\r\nSUBSCRIBE a b\r\nPUBLISH b 2"); /* its own message comes in between */
    struct fake_client *gone = others[--other_count];
    fake_disconnect(gone);
    for (unsigned i = 0; i < 20; i++)
        fake_sleep(client, 1000);
    got(late, "");
    for (unsigned i = 0; i < other_count; i++)
        got(others[i], MESSAGE("a", "1"));
    fake_disconnect(late);
    for (unsigned i = 0; i < 20; i++)
        fake_sleep(client, 1000);
}

/* Other nodes sent a burst of small messages while this node stalled. Refused messages are accepted
 * once some have been delivered. */
static void test_burst_of_others(void **state)
{
    enum { BURST = 100000 };
    char message[100];
    struct fake_client *one = join(0);
    subscribe(one, "SUBSCRIBE a");
    memset(message, 'x', sizeof(message));
    unsigned refused = 0;
    for (unsigned i = 0; i < BURST; i++)
        while (!pubsub_take(one->session->front, TOPIC_CHANNEL, slice_str("a"),
                            slice_make(message, sizeof(message)))) {
            assert_true(refused++ < 100);
            fake_sleep(client, 1000);
        }
    fake_sleep(client, 1000);
    struct slice info = ask(client, "INFO torc");
    assert_true(contains(info, "pubsub_dropped:0\r\n"));
    assert_true(contains(info, "pubsub_delivered:100000\r\n"));
}

/* Only the subscriber that doesn't read is disconnected. */
static void test_slow_subscribers(void **state)
{
    fake_expect(client, "CONFIG SET client-output-buffer-limit \"pubsub 5000 0 0\"\r\n", "+OK\r\n");
    struct fake_client *slow = join(0), *quick = join(0);
    subscribe(slow, "SUBSCRIBE a");
    subscribe(quick, "SUBSCRIBE a");
    for (unsigned i = 0; i < 200; i++) {
        fake_expect(client, "PUBLISH a 1\r\n", slow->killed ? ":1\r\n" : ":2\r\n");
        got(quick, MESSAGE("a", "1"));
    }
    assert_true(slow->killed);
    assert_false(quick->killed);
    assert_true(contains(ask(client, "INFO torc"), "output_limit_disconnections:1\r\n"));
}

/* Subscribers share one copy of a message that is longer than a chunk. */
static void test_long_messages_are_shared(void **state)
{
    char message[20000 + 32];
    memset(message, 'x', sizeof(message));
    memcpy(message, "PUBLISH a ", 10);
    memcpy(message + 20010, "\r\n", 3);
    struct fake_client *one = join(0), *two = join(0);
    subscribe(one, "SUBSCRIBE a");
    subscribe(two, "PSUBSCRIBE *");
    fake_send(client, message, strlen(message));
    assert_int_equal(session_output_pending(one->session), 17 + 7 + 8 + 20000 + 2);
    struct iovec iov[2][4];
    int count = session_output(one->session, iov[0], 4);
    assert_int_equal(session_output(two->session, iov[1], 4), count);
    assert_ptr_equal(iov[0][count - 1].iov_base, iov[1][count - 1].iov_base);
}

/* Matching many patterns takes several turns, and the reply counts all matches. EXEC never
 * yields. */
static void test_many_patterns(void **state)
{
    struct fake_client *c = join(0);
    char line[64];
    for (unsigned i = 0; i < 5000; i++) {
        snprintf(line, sizeof(line), "PSUBSCRIBE *%u* *b%u*", i, i);
        subscribe(c, line);
    }
    node->look_us = PUBSUB_SLICE_US;
    buffer_clear(&client->out);
    fake_send(client, "PUBLISH 12 x\r\nPING\r\n", 20);
    got(client, "");
    for (unsigned i = 0; i < 20; i++)
        fake_sleep(client, 1000);
    got(client, ":3\r\n+PONG\r\n"); /* patterns *1*, *2*, *12* */
    node->look_us = 1;
    fake_expect(client, "MULTI\r\nPUBLISH 12 x\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n:3\r\n");
}

/* Subscribing to or leaving thousands of channels takes several turns. Messages interleave with the
 * replies. */
static void test_long_commands(void **state)
{
    struct fake_client *c = join(1);
    BUFFER_AUTO struct buffer line = {0}, wanted = {0};
    buffer_append_str(&line, "SUBSCRIBE");
    for (unsigned i = 0; i < 3000; i++) {
        buffer_printf(&line, " c%u", i);
        buffer_printf(&wanted, "*3\r\n$9\r\nsubscribe\r\n$%u\r\nc%u\r\n:%u\r\n",
                      1 + (i > 9) + (i > 99) + (i > 999) + 1, i, i + 1);
    }
    buffer_append_str(&line, "\r\n");
    node->look_us = PUBSUB_SLICE_US;
    fake_send(c, line.data, line.len);
    assert_int_equal(c->state, SESSION_BLOCKED);
    fake_expect(client, "PUBLISH c0 x\r\n", ":1\r\n");
    for (unsigned i = 0; i < 100; i++)
        fake_sleep(c, 1000);
    buffer_append_str(&wanted, "*3\r\n$7\r\nmessage\r\n$2\r\nc0\r\n$1\r\nx\r\n");
    assert_true(slice_equal(buffer_slice(&c->out), buffer_slice(&wanted)));
    buffer_clear(&client->out);
    fake_send(client, "PUBSUB CHANNELS\r\n", 17);
    for (unsigned i = 0; i < 100; i++)
        fake_sleep(client, 1000);
    assert_true(contains(buffer_slice(&client->out), "*3000\r\n$"));
    assert_true(contains(buffer_slice(&client->out), "\r\nc2999\r\n"));
    buffer_clear(&c->out);
    fake_send(c, "UNSUBSCRIBE\r\n", 13);
    for (unsigned i = 0; i < 100; i++)
        fake_sleep(c, 1000);
    assert_true(contains(buffer_slice(&c->out), "$5\r\nc2999\r\n:0\r\n"));
    fake_expect(c, "GET k\r\n", "$-1\r\n");
    fake_send(client, "PUBSUB CHANNELS\r\n", 17);
    fake_send(c, line.data, line.len); /* teardown disconnects mid-command */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_all_shards, setup_sharded, leave_all),
        cmocka_unit_test_setup_teardown(test_sharded_channels_are_apart, setup_sharded, leave_all),
        cmocka_unit_test_setup_teardown(test_own_messages, setup, leave_all),
        cmocka_unit_test_setup_teardown(test_subscribed_state, setup, leave_all),
        cmocka_unit_test_setup_teardown(test_subscribed_state, setup_sharded, leave_all),
        cmocka_unit_test_setup_teardown(test_limits, setup, leave_all),
        cmocka_unit_test_setup_teardown(test_messages_wait_for_writes, setup_synced, leave_all),
        cmocka_unit_test_setup_teardown(test_slices, setup, leave_all),
        cmocka_unit_test_setup_teardown(test_burst_of_others, setup, leave_all),
        cmocka_unit_test_setup_teardown(test_slow_subscribers, setup, leave_all),
        cmocka_unit_test_setup_teardown(test_long_messages_are_shared, setup, leave_all),
        cmocka_unit_test_setup_teardown(test_many_patterns, setup, leave_all),
        cmocka_unit_test_setup_teardown(test_long_commands, setup_sharded, leave_all),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
