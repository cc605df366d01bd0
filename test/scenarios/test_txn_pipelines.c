/* Pipelined transactions that share one (relay/relay_txns.h). The hash tags {a} to {d} map to four
 * different partitions. */
#include "command/session_state.h"
#include "reach_rig.h"
#include "route/lane/lane_txn.h"
#include "route/reach.h"

#define OUTSIDER  4 /* a node without groups */
#define SECOND_US UINT64_C(1000000)

/* The hash tag of the partition that is `n` after that of the keyspace's lane. */
static char tag(unsigned n)
{
    unsigned wanted = (lane_txn_place(host_of(&rig, OUTSIDER)->front->reach, 0) + n) % PARTITIONS;
    char name = 'a';
    while (key_make(slice_make(&name, 1), 0, PARTITIONS, 0).partition != wanted)
        name++;
    return name;
}

static void lose_partition(char name)
{
    unsigned partition = key_make(slice_make(&name, 1), 0, PARTITIONS, 0).partition;
    for (unsigned i = 1; i < OUTSIDER; i++)
        assert_int_equal(groups_destroy(host_of(&rig, i)->on.groups, partition), 0);
    rig_run(&rig, SECOND_US);
}

static struct client *start(uint64_t seed)
{
    rig_start(&rig, seed, OUTSIDER, 3);
    rig_leaders(&rig);
    const struct cluster_keyspace *k = cluster_state_place(rig.state, 0);
    rig_obey(&rig,
             &(struct cluster_command){.code = CLUSTER_ATOMIC,
                                       .atomic = {.keyspace = k->id, .epoch = k->epoch, .on = 1}});
    rig_views(&rig);
    struct client *c = client_connect(&rig, OUTSIDER);
    client_expect(c, "MSET a 0 b 0\r\nEXISTS a b\r\nDEL a b", "+OK\r\n:2\r\n:2\r\n");
    rig_run(&rig, SECOND_US);
    return c;
}

static void end(struct client *c)
{
    client_free(c);
    rig_end(&rig);
}

static struct client *contended(struct client *c)
{
    c->session->contended_until_us = UINT64_MAX;
    return c;
}

static __attribute__((format(printf, 2, 3))) void say(struct client *c, const char *format, ...)
{
    char line[256];
    va_list args;
    va_start(args, format);
    int len = vsnprintf(line, sizeof(line), format, args);
    va_end(args);
    buffer_clear(&c->out);
    client_send(c, line, (size_t)len);
    client_send(c, "\r\n", 2);
}

/* Waits for the next line of the replies, and checks how it begins. */
static void expect(struct client *c, const char *begin)
{
    for (unsigned n = 0; n < 20000 && c->out.len == 0; n++)
        rig_run(&rig, 1000);
    if (!reply_begins(buffer_slice(&c->out), begin))
        fail_msg("expected <%s>, got <%.*s>", begin, (int)c->out.len, (const char *)c->out.data);
    const uint8_t *next = (uint8_t *)memchr(c->out.data, '\n', c->out.len) + 1;
    c->out.len -= (size_t)(next - c->out.data);
    memmove(c->out.data, next, c->out.len);
}

/* The steps of transactions that were logged. */
static uint64_t steps(void)
{
    uint64_t sum = 0;
    rig_run(&rig, SECOND_US);
    for (unsigned i = 1; i < OUTSIDER; i++)
        for (unsigned p = 0; p < PARTITIONS; p++)
            sum += host_of(&rig, i)->front->reach->parts[p].steps;
    return sum;
}

static void writes_share(struct client *c)
{
    uint64_t before = steps();
    for (unsigned n = 0; n < 50; n++)
        say(c, "MSET {a}%u 1 {b}%u 1\r\nDEL {a}%u {b}%u", n, n, n, n + 1);
    for (unsigned n = 0; n < 50; n++) {
        expect(c, "+OK");
        expect(c, ":1");
    }
    assert_in_range(steps() - before, 1, 30); /* apart they take 550 */
    end(c);
}

static void test_writes_share(void **state)
{
    writes_share(start(1));
    writes_share(contended(start(1)));
}

static void test_reads_share_without_locks(void **state)
{
    struct client *c = contended(start(2));
    uint64_t before = steps(), begin_us = world_now_us(rig.world);
    net_set_rates(rig.net, &(struct net_rates){.delay_min_us = 5000, .delay_mean_us = 100});
    for (unsigned n = 0; n < 100; n++)
        say(c, "EXISTS {a}%u {b}%u", n, n);
    for (unsigned n = 0; n < 100; n++)
        expect(c, ":0");
    assert_true(world_now_us(rig.world) - begin_us < SECOND_US / 5); /* apart they take 2 s */
    assert_int_equal(steps(), before);
    end(c);
}

static void test_crowd_shares(void **state)
{
    struct client *c = start(3), *crowd[40];
    uint64_t before = steps();
    for (unsigned n = 0; n < ARRAY_SIZE(crowd); n++) {
        crowd[n] = client_connect(&rig, OUTSIDER);
        say(crowd[n], "MSET {a}%u 1 {b}%u 1", n, n);
    }
    for (unsigned n = 0; n < ARRAY_SIZE(crowd); n++) {
        expect(crowd[n], "+OK");
        client_free(crowd[n]);
    }
    assert_in_range(steps() - before, 1, 50); /* apart they take 200 */
    end(c);
}

static void fails_alone(struct client *c, unsigned lost)
{
    char x = tag(lost), y = tag(2), z = tag(3);
    lose_partition(x);
    say(c, "MSETNX {%c}1 1 {%c}1 1", y, z);
    say(c, "MSET {%c}2 1 {%c}2 1", y, x);
    say(c, "MSETNX {%c}2 1 {%c}2 1", y, z);
    say(c, "EXISTS {%c}1 {%c}1", y, z);
    say(c, "EXISTS {%c}1 {%c}1", y, x);
    say(c, "EXISTS {%c}2 {%c}2", y, z);
    static const char *const replies[] = {":1", "-CLUSTERDOWN", ":1", ":2", "-CLUSTERDOWN", ":2"};
    for (size_t n = 0; n < ARRAY_SIZE(replies); n++)
        expect(c, replies[n]);
    end(c);
}

static void test_lost_partition_fails_only_its_requests(void **state)
{
    fails_alone(start(4), 1);
    fails_alone(contended(start(4)), 1);
}

static void test_lost_lane_fails_only_its_partitions_requests(void **state)
{
    fails_alone(contended(start(5)), 0);
}

static void test_lost_partition_fails_no_other_client(void **state)
{
    struct client *c = contended(start(6));
    struct client *exec = contended(client_connect(&rig, OUTSIDER));
    struct client *script = contended(client_connect(&rig, OUTSIDER));
    lose_partition(tag(1));
    say(c, "MSET %c 1 {%c}own 1", tag(1), tag(2));
    say(exec, "MULTI\r\nINCR %c\r\nINCR %c\r\nEXEC", tag(2), tag(3));
    say(script, "EVAL \"return redis.call('INCR', KEYS[2])\" 2 {%c}s {%c}s", tag(2), tag(3));
    expect(c, "-CLUSTERDOWN");
    expect(script, ":1");
    static const char *const replies[] = {"+OK", "+QUEUED", "+QUEUED", "*2", ":1", ":1"};
    for (size_t n = 0; n < ARRAY_SIZE(replies); n++)
        expect(exec, replies[n]);
    client_free(exec);
    client_free(script);
    end(c);
}

static void test_undeclared_keys_stop_the_lane_once(void **state)
{
    struct client *c = contended(start(8));
    lose_partition(tag(1));
    uint64_t begin_us = world_now_us(rig.world);
    for (unsigned n = 0; n < 4; n++)
        say(c, "EVAL \"return redis.call('INCR', '%c')\" 2 %c %c", tag(n < 3 ? 1 : 2), tag(2),
            tag(3));
    for (unsigned n = 0; n < 4; n++)
        expect(c, n < 3 ? "-CLUSTERDOWN" : ":1");
    assert_true(world_now_us(rig.world) - begin_us < 7 * SECOND_US);
    end(c);
}

static void test_stuck_transactions_are_no_crowd(void **state)
{
    struct client *c = start(9), *stuck[4];
    lose_partition(tag(0));
    for (unsigned n = 0; n < ARRAY_SIZE(stuck); n++) {
        stuck[n] = client_connect(&rig, OUTSIDER);
        say(stuck[n], "MSET {%c}%u 1 {%c}%u 1", tag(0), n, tag(1), n);
    }
    rig_run(&rig, SECOND_US);
    uint64_t begin_us = world_now_us(rig.world);
    say(c, "MSET %c 1 %c 1", tag(2), tag(3));
    expect(c, "+OK");
    assert_true(world_now_us(rig.world) - begin_us < SECOND_US);
    for (unsigned n = 0; n < ARRAY_SIZE(stuck); n++)
        client_free(stuck[n]);
    end(c);
}

static void test_client_pause_holds_later_windows(void **state)
{
    struct client *c = start(10), *other = client_connect(&rig, OUTSIDER);
    for (unsigned n = 0; n < 20; n++)
        say(c, "MSET {a}%u 1 {b}%u 1", n, n);
    while (c->session->gather == NULL)
        rig_run(&rig, 10);
    client_expect(other, "CLIENT PAUSE 8000 WRITE", "+OK\r\n");
    rig_run(&rig, SECOND_US);
    client_expect(other, "EXISTS {a}19", ":0\r\n");
    for (unsigned n = 0; n < 20; n++)
        expect(c, "+OK");
    client_free(other);
    end(c);
}

static uint64_t left_long_ago(void *host)
{
    return 20 * SECOND_US;
}

/* The first window is under way when the node stalls, and its client gives up. */
static void test_abandoned_requests_do_not_begin(void **state)
{
    struct client *c = start(7), *other = client_connect(&rig, 1);
    struct session_host_ops ops = client_ops;
    for (unsigned n = 0; n < 20; n++)
        say(c, "MSET {a}%u 1 {b}%u 1", n, n);
    while (c->session->gather == NULL)
        rig_run(&rig, 10);
    ops.left_us = left_long_ago;
    c->session->ops = &ops;
    process_pause(rig.p[OUTSIDER], 20 * SECOND_US);
    rig_run(&rig, 30 * SECOND_US);
    for (unsigned n = 0; n < 20; n++)
        expect(c, "-TRYAGAIN this node was paused");
    client_expect(other, "DBSIZE", ":0\r\n");
    client_free(other);
    end(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_writes_share),
        cmocka_unit_test(test_reads_share_without_locks),
        cmocka_unit_test(test_crowd_shares),
        cmocka_unit_test(test_lost_partition_fails_only_its_requests),
        cmocka_unit_test(test_lost_lane_fails_only_its_partitions_requests),
        cmocka_unit_test(test_lost_partition_fails_no_other_client),
        cmocka_unit_test(test_undeclared_keys_stop_the_lane_once),
        cmocka_unit_test(test_stuck_transactions_are_no_crowd),
        cmocka_unit_test(test_client_pause_holds_later_windows),
        cmocka_unit_test(test_abandoned_requests_do_not_begin),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
