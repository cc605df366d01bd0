/* Idle groups: pulses replace their heartbeats (raft/bond.h), and leases and failover stay as they
 * are with heartbeats. */
#include "group_rig.h"

#define NODES       3
#define SEEDS       10
#define STEP_US     5000
#define SECOND_US   UINT64_C(1000000)
#define ELECTION_US UINT64_C(300000)

static bool all_idle(void)
{
    for (unsigned i = 1; i <= NODES; i++)
        for (unsigned g = 0; g < GROUPS; g++)
            if (raft_due_us(group_raft(group_of(&rig, i, g))) != UINT64_MAX)
                return false;
    return true;
}

static void write_and_rest(void)
{
    rig.loading = true;
    rig_run(&rig, 2 * SECOND_US);
    rig.loading = false;
    rig_run(&rig, 2 * SECOND_US);
    assert_true(all_idle());
}

static void start_idle(uint64_t seed)
{
    rig_start(&rig, seed, NODES);
    net_set_rates(rig.net, &(struct net_rates){.delay_min_us = 200, .delay_mean_us = 500});
    write_and_rest();
    world_cancel(rig.world, &rig.load); /* from here on only timers and messages cause turns */
}

static bool leased(unsigned node)
{
    const struct group *g = group_of(&rig, node, 0);
    return g != NULL && group_read_now(g, process_mono_us(rig.p[node]));
}

static uint64_t messages_out(unsigned node)
{
    struct groups_counters c;
    groups_counters(host_of(&rig, node)->on.groups, &c);
    return c.messages_out;
}

/* Returns how long it takes until another node leads group 0. The old lease is over by then. */
static uint64_t failover_us(unsigned old)
{
    for (uint64_t us = 0; us < 10 * SECOND_US; us += STEP_US) {
        for (unsigned i = 1; i <= NODES; i++) {
            if (i == old || !group_leads(group_of(&rig, i, 0)))
                continue;
            assert_false(leased(old));
            return us;
        }
        rig_run(&rig, STEP_US);
    }
    return UINT64_MAX;
}

static void test_only_pulses_keep_the_lease(void **state)
{
    start_idle(1);
    unsigned leader = leader_of(&rig, 0), follower = leader % NODES + 1;
    uint64_t before = messages_out(leader), stale_us;
    for (uint64_t us = 0; us < 10 * SECOND_US; us += STEP_US) {
        rig_run(&rig, STEP_US);
        assert_true(leased(leader));
        uint64_t now_us = process_mono_us(rig.p[follower]);
        assert_int_equal(group_staleness(group_of(&rig, follower, 0), now_us, &stale_us), 0);
        assert_in_range(stale_us, 0, ELECTION_US / 2);
    }
    assert_in_range(messages_out(leader) - before, 180, 220); /* ten a second per follower */
    rig_end(&rig);
}

static void test_followers_apply_later_writes(void **state)
{
    start_idle(2);
    uint64_t before = rig.plain_done;
    write_and_rest();
    assert_true(rig.plain_done > before);
    rig_settle(&rig);
    rig_check(&rig);
    verdict(&rig, 2);
    rig_end(&rig);
}

/* The follower receives heartbeats but no entries, since its answers are lost. */
static void test_a_follower_that_missed_writes_is_stale(void **state)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        start_idle(seed);
        unsigned leader = leader_of(&rig, 0), follower = leader % NODES + 1;
        uint64_t stale_us = UINT64_MAX;
        net_block(rig.net, follower, leader);
        net_block(rig.net, leader, follower);
        world_after(rig.world, &rig.load, 1);
        rig.loading = true;
        rig_run(&rig, 2 * SECOND_US);
        rig.loading = false;
        rig_run(&rig, SECOND_US);
        net_unblock(rig.net, leader, follower);
        rig_run(&rig, SECOND_US);
        const struct group *g = group_of(&rig, follower, 0);
        assert_int_equal(group_staleness(g, process_mono_us(rig.p[follower]), &stale_us), 0);
        assert_true(stale_us > 3 * SECOND_US);
        net_heal(rig.net);
        rig_run(&rig, 3 * SECOND_US);
        assert_int_equal(group_staleness(g, process_mono_us(rig.p[follower]), &stale_us), 0);
        assert_in_range(stale_us, 0, ELECTION_US / 2);
        rig_end(&rig);
    }
}

static void kill_node(unsigned node)
{
    process_die(rig.p[node], PROCESS_KILL);
}

static void mute(unsigned node)
{
    for (unsigned i = 1; i <= NODES; i++)
        if (i != node)
            net_block(rig.net, node, i);
}

static void deafen(unsigned node)
{
    for (unsigned i = 1; i <= NODES; i++)
        if (i != node)
            net_block(rig.net, i, node);
}

/* Stops the node's replica of group 0. The shard keeps sending pulses. */
static void stop_replica(unsigned node)
{
    group_damaged(group_of(&rig, node, 0), ST_CORRUPT);
}

/* The limit applies to the mean, since a split vote costs another timeout. */
static void check_failover(void (*fault)(unsigned node), uint64_t mean_us_max)
{
    uint64_t sum_us = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        start_idle(seed);
        unsigned leader = leader_of(&rig, 0);
        fault(leader);
        uint64_t us = failover_us(leader);
        assert_in_range(us, 1, mean_us_max + 3 * ELECTION_US);
        sum_us += us;
        rig_end(&rig);
    }
    assert_in_range(sum_us / SEEDS, 1, mean_us_max);
}

static void test_failover(void **state)
{
    check_failover(kill_node, ELECTION_US * 3 / 2);
    check_failover(mute, ELECTION_US * 3 / 2);
    check_failover(stop_replica, ELECTION_US * 3 / 2);
    check_failover(deafen, ELECTION_US * 7 / 2); /* the leader steps down after two timeouts */
}

/* The followers can't reach each other, so no later term ends the leadership. */
static void check_step_down(void (*fault)(unsigned node))
{
    uint64_t sum_us = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        start_idle(seed);
        unsigned leader = leader_of(&rig, 0), follower = leader % NODES + 1;
        net_block(rig.net, follower, follower % NODES + 1);
        fault(leader);
        uint64_t us = 0;
        for (; us < 2 * SECOND_US && group_leads(group_of(&rig, leader, 0)); us += STEP_US)
            rig_run(&rig, STEP_US);
        assert_in_range(us, ELECTION_US * 3 / 2, ELECTION_US * 5 / 2);
        sum_us += us;
        rig_end(&rig);
    }
    assert_in_range(sum_us / SEEDS, 1, ELECTION_US * 7 / 3);
}

static void test_unanswered_leader_steps_down(void **state)
{
    check_step_down(deafen);
    check_step_down(mute); /* pulses still arrive, but acknowledge nothing new */
}

static void test_stopped_followers_support_no_lease(void **state)
{
    start_idle(3);
    unsigned leader = leader_of(&rig, 0);
    for (unsigned i = 1; i <= NODES; i++)
        if (i != leader)
            stop_replica(i);
    rig_run(&rig, ELECTION_US);
    assert_false(leased(leader));
    rig_end(&rig);
}

static void set_timeout(uint32_t election_ms)
{
    for (unsigned i = 1; i <= NODES; i++)
        groups_set_timeout(host_of(&rig, i)->on.groups, election_ms);
}

static void test_long_promise_outlasts_lowering(void **state)
{
    start_idle(4);
    set_timeout(2000);
    rig_run(&rig, 5 * SECOND_US);
    assert_true(all_idle());
    unsigned leader = leader_of(&rig, 0);
    mute(leader);
    deafen(leader);
    set_timeout(limits.election_ms);
    rig_run(&rig, ELECTION_US);
    assert_true(leased(leader));
    assert_in_range(failover_us(leader), 2 * ELECTION_US - STEP_US, 2 * SECOND_US);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_pulses_keep_the_lease),
        cmocka_unit_test(test_followers_apply_later_writes),
        cmocka_unit_test(test_a_follower_that_missed_writes_is_stale),
        cmocka_unit_test(test_failover),
        cmocka_unit_test(test_unanswered_leader_steps_down),
        cmocka_unit_test(test_stopped_followers_support_no_lease),
        cmocka_unit_test(test_long_promise_outlasts_lowering),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
