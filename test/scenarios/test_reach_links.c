/* Commands in a cluster while a link between two nodes is broken or delays messages. */
#include "reach_rig.h"

#include "route/reach.h"
#include "route/rpc_deadline.h"

#define KEYS 16

static void expect_all(struct client *c, const char *verb, const char *rest, const char *reply)
{
    for (unsigned k = 0; k < KEYS; k++) {
        char line[64];
        snprintf(line, sizeof(line), "%s k%u%s", verb, k, rest);
        client_expect(c, line, reply);
    }
}

/* Two nodes can't reach each other, but a third reaches both. Each of them still serves all
 * keys. */
static void test_one_link_broken(void **state)
{
    rig_start(&rig, 31, 4, 3);
    rig_leaders(&rig);
    for (unsigned a = 1; a <= 3; a++) {
        unsigned b = a % 3 + 1;
        struct client *c[] = {client_connect(&rig, a), client_connect(&rig, b)};
        expect_all(c[0], "SET", " 1", "+OK\r\n");
        net_block(rig.net, a, b);
        net_block(rig.net, b, a);
        for (unsigned i = 0; i < 2; i++) {
            expect_all(c[i], "GET", "", "$1\r\n1\r\n"); /* also detects the broken link */
            expect_all(c[i], "SET", " 1", "+OK\r\n");
            client_expect(c[i], "MSET k0 1 k1 1 k2 1 k3 1 k4 1 k5 1", "+OK\r\n");
            client_expect(c[i], "DBSIZE", ":16\r\n");
            client_free(c[i]);
        }
        net_heal(rig.net);
        rig_run(&rig, 2000000);
    }
    rig_end(&rig);
}

/* --- delayed writes --- */

#define HELD_US 7000000 /* longer than cluster-timeout plus one second */

/* Node 4 has no replica, so it forwards all writes. */
static void start_with_outsider(uint64_t seed)
{
    rig_start(&rig, seed, 4, 3);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 4);
    client_expect(c, "SET k first", "+OK\r\n");
    client_free(c);
}

static unsigned leader_of_k(void)
{
    return leader_of(&rig, front_key(host_of(&rig, 1)->front, 0, slice_str("k")).partition);
}

static void clog_from(unsigned node, uint64_t us)
{
    for (unsigned i = 1; i <= rig.count; i++)
        if (i != node)
            net_clog(rig.net, node, i, world_now_us(rig.world) + us);
}

/* Node 4 gives up on `write`. When it finally arrives, it must not overwrite a later write. */
static void expect_later_stays(const char *write)
{
    struct client *asker = client_connect(&rig, 4), *other = client_connect(&rig, leader_of_k());
    uint64_t sent_us = world_now_us(rig.world);
    struct slice got = client_ask(asker, write, 10);
    assert_memory_equal(got.data, "-UNCERTAIN", 10);
    world_run_until(rig.world, sent_us + 6000000);
    client_expect(other, "SET k new", "+OK\r\n");
    rig_run(&rig, 4000000);
    client_expect(other, "GET k", "$3\r\nnew\r\n");
    client_free(asker);
    client_free(other);
}

static void test_late_after_clock_step(void **state)
{
    static const char *const writes[] = {"SET k old",
                                         "EVAL \"return redis.call('SET', KEYS[1], 'old')\" 1 k"};
    start_with_outsider(32);
    for (unsigned i = 0; i < ARRAY_SIZE(writes); i++) {
        sim_clock_step(process_clock(rig.p[4]), world_now_us(rig.world), -200000);
        clog_from(4, HELD_US);
        expect_later_stays(writes[i]);
    }
    rig_end(&rig);
}

/* The third node gets the write in time, and has less than a whole cluster-timeout left for it. */
static void test_late_through_third_node(void **state)
{
    start_with_outsider(34);
    unsigned leader = leader_of_k(), third = leader % 3 + 1, other = third % 3 + 1;
    net_block(rig.net, 4, leader);
    net_block(rig.net, 4, other);
    struct client *c = client_connect(&rig, 4);
    client_expect(c, "GET k", "$5\r\nfirst\r\n"); /* finds the route via the third node */
    rig_run(&rig, 1000000);
    client_expect(c, "GET k", "$5\r\nfirst\r\n");
    client_expect(c, "SET k second", "+OK\r\n");
    client_free(c);
    net_clog(rig.net, 4, third, world_now_us(rig.world) + 4000000);
    net_clog(rig.net, third, leader, world_now_us(rig.world) + HELD_US);
    expect_later_stays("SET k old");
    rig_end(&rig);
}

/* The sender's reading of the leader's clock predates the leader's reboot. The write is sent again,
 * and applied once. */
static void test_reading_of_earlier_boot(void **state)
{
    rig_start(&rig, 35, 2, 1);
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, 2);
    client_expect(c, "INCR k", ":1\r\n");
    process_die(rig.p[1], PROCESS_STOP);
    sim_clock_boot(process_clock(rig.p[1]), world_now_us(rig.world));
    assert_int_equal(process_start(rig.p[1]), 0);
    rig_run(&rig, 500000);
    client_expect(c, "INCR k", ":2\r\n");
    client_free(c);
    rig_end(&rig);
}

/* Readings of the peers' clocks are refreshed, so a write after a long idle time is not sent
 * twice. */
static void test_idle_asker(void **state)
{
    start_with_outsider(36);
    struct client *c = client_connect(&rig, 4);
    rig_run(&rig, 60000000);
    uint64_t sent_us = world_now_us(rig.world);
    client_expect(c, "SET k v", "+OK\r\n");
    assert_in_range(world_now_us(rig.world) - sent_us, 0, REACH_TICK_US);
    client_free(c);
    rig_end(&rig);
}

/* Slow answers must not cause more pings, which would slow them further. */
static void test_refresh_is_paced(void **state)
{
    start_with_outsider(38);
    for (unsigned node = 1; node <= 3; node++)
        net_clog(rig.net, node, 4, world_now_us(rig.world) + 10000000);
    rig_run(&rig, 3000000); /* all clock readings are old now */
    const struct reach *asker = host_of(&rig, 4)->front->reach;
    uint64_t before = asker->rpc_last;
    rig_run(&rig, UINT64_C(20) * REACH_TXN_SWEEP_US);
    assert_in_range(asker->rpc_last - before, 19, 21);
    rig_end(&rig);
}

/* At some ages of a clock reading, the allowance for drift would leave time to begin a write, but
 * not to commit it. */
static void test_old_readings(void **state)
{
    start_with_outsider(39);
    struct client *c = client_connect(&rig, 4);
    struct reach_peer *leader = reach_peer(host_of(&rig, 4)->front->reach, leader_of_k());
    rig_run(&rig, 100000000);
    for (uint64_t age_us = 0; age_us < 100000000; age_us += 1000000) {
        client_expect(c, "SET k v", "+OK\r\n");
        leader->clock -= age_us;
        leader->clock_heard_us -= age_us;
        net_clog(rig.net, leader_of_k(), leader_of_k() % 3 + 1, world_now_us(rig.world) + 120000);
        net_clog(rig.net, leader_of_k(), (leader_of_k() + 1) % 3 + 1,
                 world_now_us(rig.world) + 120000);
        client_expect(c, "SET k w", "+OK\r\n");
    }
    client_free(c);
    rig_end(&rig);
}

static void test_refresh_passes_a_silent_node(void **state)
{
    start_with_outsider(40);
    net_clog(rig.net, 1, 4, world_now_us(rig.world) + 10000000);
    rig_run(&rig, 8000000);
    const struct reach_peer *last = reach_peer(host_of(&rig, 4)->front->reach, 3);
    assert_in_range(process_mono_us(rig.p[4]) - last->clock_heard_us, 0, 2000000);
    rig_end(&rig);
}

/* 0.7.0 also puts a deadline by its wall clock into `until`. */
static void test_wall_deadline_is_ignored(void **state)
{
    start_with_outsider(37);
    struct reach *asked = host_of(&rig, 1)->front->reach;
    const struct raft_message ask = {.code = MESSAGE_ASK,
                                     .term = rpc_deadline_clock(asked) + 1000000,
                                     .ask.until = process_wall_ms(rig.p[1]) - 5000};
    assert_int_equal(rpc_deadline_take(asked, &ask).due_us, process_mono_us(rig.p[1]) + 1000000);
    rig_end(&rig);
}

/* --- a leader leaves --- */

static uint64_t member_at(const struct group *g, unsigned node)
{
    const struct raft_config *config = group_config(g);
    for (unsigned i = 0; i < config->count; i++)
        if (config->members[i].node == node)
            return config->members[i].id;
    return 0;
}

/* A leader hands over and announces that it has left while its answer to a write is in flight. The
 * client still gets that answer. */
static void test_goodbye(void **state)
{
    rig_start(&rig, 33, 3, 3);
    rig_leaders(&rig);
    unsigned tried = 0;
    for (unsigned partition = 0; partition < PARTITIONS; partition++) {
        unsigned leader = leader_of(&rig, partition), asked = leader % 3 + 1, next = asked % 3 + 1;
        struct group *g = groups_find(host_of(&rig, leader)->on.groups, partition);
        struct client *c = client_connect(&rig, asked);
        expect_all(c, "SET", " old", "+OK\r\n"); /* finds the leaders, too */
        net_clog(rig.net, leader, asked, world_now_us(rig.world) + 100000);
        for (unsigned k = 0; k < KEYS; k++) {
            char line[64];
            int len = snprintf(line, sizeof(line), "SET k%u new\r\n", k);
            client_send(c, line, (size_t)len);
        }
        buffer_clear(&c->out);
        rig_run(&rig, 5000);
        assert_int_equal(group_transfer(g, member_at(g, next)), 0);
        process_ready(rig.p[leader]);
        rig_run(&rig, 20000);
        assert_int_equal(leader_of(&rig, partition), next);
        host_of(&rig, asked)->on.shard->view->peers[leader - 1].reach = CLUSTER_LEFT;
        tried += c->out.len < KEYS * 5;
        for (unsigned n = 0; n < 1000 && c->out.len < KEYS * 5; n++)
            rig_run(&rig, 1000);
        assert_int_equal(c->out.len, KEYS * 5);
        for (unsigned k = 0; k < KEYS; k++)
            assert_memory_equal(c->out.data + (size_t)k * 5, "+OK\r\n", 5);
        host_of(&rig, asked)->on.shard->view->peers[leader - 1].reach = CLUSTER_ALIVE;
        client_free(c);
    }
    assert_true(tried > 0);
    rig_end(&rig);
}

/* The leader may be outdated, and has no link back yet, as after a start. Its refusal must arrive
 * all the same: other answers would hide the loss from the asker. */
static void test_refusal_waits_for_its_link(void **state)
{
    start_with_outsider(47);
    unsigned leader = leader_of_k();
    struct client *c = client_connect(&rig, 4);
    net_block(rig.net, leader, 4);
    net_reset(rig.net, leader, 4);
    host_of(&rig, leader)->on.shard->view->gate = GROUPS_GATE_SHUT;
    client_send(c, "SET k new\r\n", 11);
    rig_run(&rig, 20000);
    assert_int_equal(c->out.len, 0);
    host_view(host_of(&rig, leader));
    net_unblock(rig.net, leader, 4);
    rig_run(&rig, 100000);
    assert_true(slice_equal(buffer_slice(&c->out), slice_str("+OK\r\n")));
    client_free(c);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_one_link_broken),
        cmocka_unit_test(test_late_after_clock_step),
        cmocka_unit_test(test_late_through_third_node),
        cmocka_unit_test(test_reading_of_earlier_boot),
        cmocka_unit_test(test_idle_asker),
        cmocka_unit_test(test_refresh_is_paced),
        cmocka_unit_test(test_old_readings),
        cmocka_unit_test(test_refresh_passes_a_silent_node),
        cmocka_unit_test(test_wall_deadline_is_ignored),
        cmocka_unit_test(test_goodbye),
        cmocka_unit_test(test_refusal_waits_for_its_link),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
