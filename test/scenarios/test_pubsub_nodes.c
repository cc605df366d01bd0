/* Pub/sub in a cluster: which messages the subscribers of each node receive. */
#include "command/client_id.h"
#include "command/front_state.h"
#include "command/pubsub/pubsub.h"
#include "node/busy.h"
#include "node/config.h"
#include "reach_rig.h"
#include "route/nodes/census.h"
#include "wire/version.h"

#define NODES      3
#define SUBSCRIBED "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n"

static struct client *subscribers[NODES], *publishers[NODES];

static void connect_all(void)
{
    for (unsigned i = 0; i < NODES; i++) {
        subscribers[i] = client_connect(&rig, i + 1);
        publishers[i] = client_connect(&rig, i + 1);
    }
}

/* Starts a cluster in which a client of node 2 subscribes to channel `a`. */
static void start_with_subscriber(uint64_t seed)
{
    rig_start(&rig, seed, NODES, NODES);
    rig_leaders(&rig);
    connect_all();
    client_expect(subscribers[1], "SUBSCRIBE a", SUBSCRIBED);
}

static void end_all(void)
{
    for (unsigned i = 0; i < NODES; i++) {
        client_free(subscribers[i]);
        client_free(publishers[i]);
    }
    rig_end(&rig);
}

/* Each subscriber gets every message once, in its publisher's order. */
static void test_any_node(void **state)
{
    rig_start(&rig, 31, NODES, NODES);
    rig_leaders(&rig);
    connect_all();
    client_expect(subscribers[0], "SUBSCRIBE a", SUBSCRIBED);
    client_expect(subscribers[1], "SUBSCRIBE a", SUBSCRIBED);
    client_expect(subscribers[2], "SSUBSCRIBE a", "*3\r\n$10\r\nssubscribe\r\n$1\r\na\r\n:1\r\n");
    for (unsigned i = 0; i < NODES; i++)
        buffer_clear(&subscribers[i]->out);
    for (unsigned n = 0; n < 60; n++) {
        char line[64];
        snprintf(line, sizeof(line), "PUBLISH a %u:%02u\r\nSPUBLISH a %u:%02u", n % NODES, n,
                 n % NODES, n);
        client_send(publishers[n % NODES], line, strlen(line));
        client_send(publishers[n % NODES], "\r\n", 2);
        rig_run(&rig, 100);
    }
    rig_run(&rig, 100000);
    for (unsigned i = 0; i < NODES; i++) {
        static const char message[] = "*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$4\r\n0:00\r\n";
        static const char sharded[] = "*3\r\n$8\r\nsmessage\r\n$1\r\na\r\n$4\r\n0:00\r\n";
        size_t len = strlen(i == 2 ? sharded : message);
        const struct buffer *out = &subscribers[i]->out;
        unsigned next[NODES] = {0, 1, 2};
        assert_int_equal(out->len, 60 * len);
        for (size_t at = 0; at < out->len; at += len) {
            const char *text = (const char *)out->data + at + len - 6;
            unsigned from = (unsigned)text[0] - '0';
            assert_int_equal(atoi(text + 2), next[from]);
            next[from] += NODES;
        }
    }
    end_all();
}

/* PUBLISH counts this node's subscribers. PUBSUB NUMSUB counts those of all nodes that answer. */
static void test_figures(void **state)
{
    rig_start(&rig, 32, NODES, NODES);
    rig_leaders(&rig);
    connect_all();
    client_expect(subscribers[0], "SUBSCRIBE a", SUBSCRIBED);
    client_expect(subscribers[1], "SUBSCRIBE a", SUBSCRIBED);
    for (unsigned i = 0; i < NODES; i++) {
        client_expect(publishers[i], "PUBSUB NUMSUB a b\r\nPING",
                      "*4\r\n$1\r\na\r\n:2\r\n$1\r\nb\r\n:0\r\n+PONG\r\n");
        client_expect(publishers[i], "PUBLISH a x", i < 2 ? ":1\r\n" : ":0\r\n");
    }
    client_expect(publishers[2], "PUBSUB NUMSUB\r\nMULTI\r\nPUBSUB NUMSUB a\r\nEXEC",
                  "*0\r\n+OK\r\n+QUEUED\r\n*1\r\n*2\r\n$1\r\na\r\n:0\r\n");
    client_expect(publishers[2], "PUBSUB CHANNELS\r\nCLIENT KILL TYPE pubsub\r\nCLIENT ID",
                  "*0\r\n:0\r\n:2\r\n");
    client_send(publishers[2], "PUBSUB NUMSUB a\r\n", 17); /* disconnects before the reply */
    rig_run(&rig, 10);
    end_all();
}

/* The messages of an EXEC are delivered when it commits, wherever its keys are. */
static void test_in_transactions(void **state)
{
    start_with_subscriber(33);
    buffer_clear(&subscribers[1]->out);
    client_expect(publishers[0], "MULTI\r\nSET k v\r\nPUBLISH a x\r\nSET l w\r\nEXEC",
                  "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n+OK\r\n:0\r\n+OK\r\n");
    rig_run(&rig, 10000);
    assert_true(slice_equal(buffer_slice(&subscribers[1]->out),
                            slice_str("*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\nx\r\n")));
    client_expect(publishers[2], "MGET k l", "*2\r\n$1\r\nv\r\n$1\r\nw\r\n");
    end_all();
}

/* A script's messages are delivered once, when it commits, although undeclared keys make it
 * rerun. */
static void test_in_scripts(void **state)
{
    static const char lines[] =
        "EVAL \"redis.call('SET', 'k', 1) redis.call('INCR', 'l') redis.call('PUBLISH', 'a', 'x') "
        "redis.call('SET', 'm', 1) return redis.call('SPUBLISH', 'a', 'y')\" 0\r\n"
        "EVAL \"return redis.call('PUBLISH', 'a', 'z')\" 0";
    start_with_subscriber(35);
    client_expect(subscribers[2], "SSUBSCRIBE a", "*3\r\n$10\r\nssubscribe\r\n$1\r\na\r\n:1\r\n");
    buffer_clear(&subscribers[1]->out);
    buffer_clear(&subscribers[2]->out);
    client_send(publishers[0], lines, strlen(lines));
    client_send(publishers[0], "\r\n", 2);
    rig_run(&rig, 1000000);
    assert_int_equal(memcmp(publishers[0]->out.data, ":0\r\n:0\r\n", 8), 0);
    assert_true(slice_equal(buffer_slice(&subscribers[1]->out),
                            slice_str("*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\nx\r\n"
                                      "*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\nz\r\n")));
    assert_true(slice_equal(buffer_slice(&subscribers[2]->out),
                            slice_str("*3\r\n$8\r\nsmessage\r\n$1\r\na\r\n$1\r\ny\r\n")));
    end_all();
}

/* A script runs at its key's leader, which may never have had a client. */
static void test_leader_without_clients(void **state)
{
    rig_start(&rig, 36, NODES, NODES);
    rig_leaders(&rig);
    struct client *subscriber = client_connect(&rig, 1), *publisher = client_connect(&rig, 1);
    client_expect(subscriber, "SUBSCRIBE a", SUBSCRIBED);
    for (unsigned key = 0; key < 32; key++) {
        char line[128];
        snprintf(
            line, sizeof(line),
            "EVAL \"redis.call('PUBLISH', 'a', 'x') return redis.call('INCR', KEYS[1])\" 1 k%u",
            key);
        buffer_clear(&subscriber->out);
        client_expect(publisher, line, ":1\r\n");
        rig_run(&rig, 100000);
        assert_true(slice_equal(buffer_slice(&subscriber->out),
                                slice_str("*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\nx\r\n")));
    }
    client_free(subscriber);
    client_free(publisher);
    rig_end(&rig);
}

#define NUMBERED "*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$5\r\n"

/* Publishes `count` messages with ascending numbers, one every `us` microseconds. */
static void publish_each(uint64_t us, unsigned *next, unsigned count)
{
    for (; count > 0; count--) {
        char line[32];
        snprintf(line, sizeof(line), "PUBLISH a %05u\r\n", (*next)++);
        client_send(publishers[0], line, strlen(line));
        rig_run(&rig, us);
    }
}

static void publish(unsigned *next, unsigned count)
{
    publish_each(250, next, count);
}

/* Checks that the output from offset `at` has consecutive numbers, from `first` or earlier up to
 * `end` - 1. */
static void expect_numbers(const struct client *c, size_t at, unsigned first, unsigned end)
{
    const struct buffer *out = &c->out;
    size_t head = strlen(NUMBERED), len = head + 7;
    assert_true(out->len >= at + len);
    unsigned number = (unsigned)atoi((const char *)out->data + at + head);
    assert_true(number <= first);
    for (; at < out->len; at += len, number++) {
        char wanted[64];
        snprintf(wanted, sizeof(wanted), "%s%05u\r\n", NUMBERED, number);
        assert_true(out->len - at >= len);
        assert_memory_equal(out->data + at, wanted, len);
    }
    assert_int_equal(number, end);
}

static uint64_t frames_in(unsigned node)
{
    struct groups_counters counters;
    groups_counters(host_of(&rig, node)->on.groups, &counters);
    return counters.frames_in;
}

/* A member without subscribers gets many messages in one frame. A client that subscribes there at
 * any moment misses none. */
static void test_idle_member(void **state)
{
    unsigned next = 0;
    start_with_subscriber(36);
    buffer_clear(&subscribers[1]->out);
    for (unsigned round = 0; round < 10; round++) {
        publish(&next, 1000); /* node 3 is asked, and reports no subscribers */
        uint64_t before = frames_in(3), before_busy = frames_in(2);
        publish(&next, 100 + 7 * round);
        assert_true(frames_in(2) - before_busy > 90);
        assert_true(frames_in(3) - before < 60);
        buffer_clear(&subscribers[2]->out);
        client_send(subscribers[2], "SUBSCRIBE a\r\n", 13);
        unsigned first = next;
        publish(&next, 700);
        before = frames_in(3);
        publish(&next, 100); /* by now node 1 knows that node 3 has a subscriber */
        assert_true(frames_in(3) - before > 90);
        rig_run(&rig, 10000);
        expect_numbers(subscribers[2], strlen(SUBSCRIBED), first, next);
        client_send(subscribers[2], "UNSUBSCRIBE\r\n", 13);
    }
    expect_numbers(subscribers[1], 0, 0, next);
    end_all();
}

/* Messages of turns in quick succession share frames. The last message is still sent, and after a
 * pause messages are sent immediately again. */
static void test_stream(void **state)
{
    unsigned next = 0;
    start_with_subscriber(37);
    buffer_clear(&subscribers[1]->out);
    for (unsigned round = 0; round < 10; round++) {
        publish_each(20, &next, 100);
        uint64_t before = frames_in(2);
        publish_each(20, &next, 1000 + round);
        rig_run(&rig, 2000);
        assert_in_range(frames_in(2) - before, 20, 100);
        expect_numbers(subscribers[1], 0, 0, next);
        publish_each(1000, &next, 10);
        before = frames_in(2);
        publish_each(1000, &next, 10);
        assert_true(frames_in(2) - before >= 9);
    }
    end_all();
}

/* A draining node delays no message, since its links will close soon. */
static void test_stream_at_a_stop(void **state)
{
    unsigned next = 0;
    start_with_subscriber(38);
    publish_each(20, &next, 100);
    front_drain(host_of(&rig, 1)->front);
    uint64_t before = frames_in(2);
    publish_each(20, &next, 1000);
    assert_true(frames_in(2) - before > 200); /* at most 100 in test_stream() */
    end_all();
}

/* --- redis-mode standalone --- */

#define UNCERTAIN_OF_N3 \
    "-UNCERTAIN node n3 did not answer: check its clients there. The other nodes found 0\r\n"

/* Clients of nodes 2 and 3 subscribe to channel `a`. */
static void start_as_one_redis(uint64_t seed)
{
    start_with_subscriber(seed);
    client_expect(subscribers[2], "SUBSCRIBE a", SUBSCRIBED);
    for (unsigned i = 1; i <= NODES; i++)
        host_of(&rig, i)->on.node->settings->redis_mode = REDIS_MODE_STANDALONE;
}

/* Returns how many milliseconds node 1 took for the reply. */
static uint64_t expect_ms(const char *lines, const char *reply)
{
    uint64_t begin_us = world_now_us(rig.world);
    client_expect(publishers[0], lines, reply);
    return (world_now_us(rig.world) - begin_us) / 1000;
}

static void test_pipeline_shares_a_question(void **state)
{
    unsigned next = 0;
    start_as_one_redis(39);
    uint64_t before = frames_in(2);
    for (; next < 100; next++)
        client_send(publishers[0], "PUBLISH a x\r\n", 13);
    rig_run(&rig, 10000);
    assert_int_equal(publishers[0]->out.len, 4 * next);
    while (next-- > 0)
        assert_memory_equal(publishers[0]->out.data + 4 * next, ":2\r\n", 4);
    assert_in_range(frames_in(2) - before, 2, 10);
    end_all();
}

static void test_paused_member(void **state)
{
    char line[64];
    start_as_one_redis(40);
    process_pause(rig.p[3], 4000000);
    assert_in_range(expect_ms("PUBLISH a x", ":1\r\n"), 1000, 1200);
    assert_in_range(expect_ms("PUBLISH a x", ":1\r\n"), 0, 20);
    assert_in_range(expect_ms("CLIENT KILL TYPE master", UNCERTAIN_OF_N3), 1000, 1200);
    snprintf(line, sizeof(line), "CLIENT KILL ID %" PRIu64, client_id_first(2, 5));
    assert_in_range(expect_ms(line, ":0\r\n"), 0, 20);
    rig_run(&rig, 3000000);
    for (unsigned n = 0; n < 10; n++)
        client_expect(publishers[0], "PUBLISH a x", ":2\r\n");
    client_send(publishers[0], "PUBLISH a x\r\n", 13); /* both disconnect before their replies */
    client_send(publishers[1], "CLIENT LIST\r\n", 13);
    rig_run(&rig, 10);
    end_all();
}

static void test_busy_member(void **state)
{
    uint8_t signal[BUSY_SIGNAL_BYTES] = {1, 0, 1}; /* its only shard is busy */
    bytes_put_u32(signal + 10, 10000);
    start_as_one_redis(44);
    const struct front *f = host_of(&rig, 1)->front;
    process_pause(rig.p[3], 2000000);
    client_send(publishers[0], "PUBLISH a x\r\n", 13);
    for (unsigned n = 0; n < 50; n++) {
        assert_int_equal(
            busy_heard(f->node, 3, slice_make(signal, sizeof(signal)), front_now_us(f)), 0);
        rig_run(&rig, BUSY_LOOK_US);
    }
    assert_true(slice_equal(buffer_slice(&publishers[0]->out), slice_str(":2\r\n")));
    end_all();
}

static void test_too_many_channels(void **state)
{
    start_as_one_redis(43);
    for (uint32_t name = 0; name < 50000; name++)
        pubsub_subscribe(subscribers[1]->session, TOPIC_CHANNEL, slice_make(&name, sizeof(name)));
    client_expect(publishers[0], "PUBSUB CHANNELS\r\nPUBSUB CHANNELS a",
                  "-" CENSUS_TOO_LARGE_TEXT "\r\n*1\r\n$1\r\na\r\n");
    end_all();
}

/* A node runs no command that is cut off, or is not one of the census. */
static void test_bad_questions(void **state)
{
#define HEAD   \
    "\2"       \
    "12345678" \
    "\0\0\21"  \
    "\6\0\0\0CLIENT"
    static const char pause[] = HEAD "\5\0\0\0PAUSE\5\0\0\00099999";
    static const char kill[] = HEAD "\4\0\0\0KILL\4\0\0\0TYPE\6\0\0\0pubsub";
    start_as_one_redis(42);
    struct front *f = host_of(&rig, 2)->front;
    census_message(f, 1, slice_make(pause, sizeof(pause) - 1));
    for (size_t len = 0; len < sizeof(kill) - 1; len++)
        census_message(f, 1, slice_make(kill, len));
    client_expect(publishers[1], "PUBLISH a x", ":2\r\n");
    census_message(f, 1, slice_make(kill, sizeof(kill) - 1));
    client_expect(publishers[1], "PING", "+PONG\r\n");
    client_expect(publishers[1], "PUBLISH a x", ":1\r\n");
    end_all();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_any_node),
        cmocka_unit_test(test_figures),
        cmocka_unit_test(test_in_transactions),
        cmocka_unit_test(test_in_scripts),
        cmocka_unit_test(test_leader_without_clients),
        cmocka_unit_test(test_idle_member),
        cmocka_unit_test(test_stream),
        cmocka_unit_test(test_stream_at_a_stop),
        cmocka_unit_test(test_pipeline_shares_a_question),
        cmocka_unit_test(test_paused_member),
        cmocka_unit_test(test_too_many_channels),
        cmocka_unit_test(test_busy_member),
        cmocka_unit_test(test_bad_questions),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
