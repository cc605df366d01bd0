/* A node of three dies: how soon the others lead its partitions (raft/election.c), and that they
 * hand none back to it (cluster/driver/cluster_lead.c). */
#include "cluster_rig.h"

#define PARTITIONS    32
#define SEEDS         3
#define STEP_MS       5
#define SHORT_ENTRIES 64  /* a transfer's target may lag by this many */
#define LEASE_MS      264 /* the election timeout, less the clocks' drift */
#define PULSE_MS      100
#define UNWANTED_MS   1000 /* after which nodes without idle groups stop their pulses */
#define FAILOVER_MS   400  /* the timeout, two ranks, and an election */

static struct raft_status leader_status(unsigned partition)
{
    const struct cluster_host *h = cluster_sim_leader(&rig.sim, partition);
    struct group_status status = {0};
    if (h != NULL)
        group_status(groups_find(h->groups, partition), &status);
    return status.raft;
}

enum load { IDLE, WRITES, WRITES_WITHOUT_PULSES };

/* Three nodes that lead their shares, on a network that loses nothing. */
static void found(uint64_t seed, enum load load)
{
    partitions = PARTITIONS;
    rig_start(&rig, seed);
    net_set_rates(rig.net, &(struct net_rates){.delay_min_us = 200, .delay_mean_us = 500});
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    rig_run(&rig, 15000 + prng_below(&rig.prng, PULSE_MS));
    rig.loading = load != IDLE;
    for (unsigned ms = 0; ms < 2 * UNWANTED_MS; ms += STEP_MS) {
        for (unsigned key = 0; load == WRITES_WITHOUT_PULSES && key < KEYS; key++)
            write_key(&rig, key); /* no group becomes idle */
        rig_run(&rig, STEP_MS);
    }
    assert_in_range(leads(3), PARTITIONS / 3, PARTITIONS / 3 + 1);
    assert_true(load != IDLE || groups_idle(cluster_sim_host(&rig.sim, 1)->groups));
}

/* Milliseconds until nodes 1 and 2 lead that many partitions. */
static unsigned until_led_ms(unsigned count)
{
    unsigned ms = 0;
    for (; leads(1) + leads(2) < count; ms += STEP_MS) {
        assert_true(ms < 5000);
        rig_run(&rig, STEP_MS);
    }
    return ms;
}

/* For two seconds, no leader begins a transfer. */
static void assert_no_transfer_begins(void)
{
    bool was[PARTITIONS];
    for (unsigned ms = 0; ms < 2000; ms += STEP_MS) {
        for (unsigned p = 0; p < PARTITIONS; p++) {
            bool is = leader_status(p).transferring;
            if (ms > 0 && is && !was[p])
                fail_msg("partition %u is handed over after %u ms", p, ms);
            was[p] = is;
        }
        rig_run(&rig, STEP_MS);
    }
}

static void kill_one(enum load load)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        found(seed, load);
        unsigned first = leads(1), second = leads(2);
        process_die(rig.sim.p[3], PROCESS_KILL);
        assert_in_range(until_led_ms(PARTITIONS), LEASE_MS - PULSE_MS, FAILOVER_MS);
        assert_true(leads(1) > first && leads(2) > second);
        assert_no_transfer_begins();
        rig_end(&rig);
    }
}

static void test_killed_while_idle(void **state)
{
    kill_one(IDLE);
}

static void test_killed_under_writes(void **state)
{
    kill_one(WRITES);
    kill_one(WRITES_WITHOUT_PULSES);
}

/* After a power cut the links seem to be up, and a short log makes any replica seem caught up. */
static void test_nothing_goes_to_a_node_that_never_answered(void **state)
{
    found(1, IDLE);
    process_die(rig.sim.p[3], PROCESS_POWERCUT);
    assert_no_transfer_begins();
    assert_int_equal(leads(1) + leads(2), PARTITIONS);
    for (unsigned p = 0; p < PARTITIONS; p++)
        assert_in_range(leader_status(p).last_index, 1, SHORT_ENTRIES - 1);
    rig_end(&rig);
}

/* The node has answered all leaders, and is killed again while it gets its partitions back. */
static void test_nothing_goes_to_a_node_without_a_link(void **state)
{
    found(1, IDLE);
    process_die(rig.sim.p[3], PROCESS_KILL);
    until_led_ms(PARTITIONS);
    node_start(&rig, 3, 3, true);
    for (unsigned ms = 0; leads(3) == 0; ms++) {
        assert_true(ms < 30000);
        rig_run(&rig, 1);
    }
    process_die(rig.sim.p[3], PROCESS_KILL);
    assert_no_transfer_begins();
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_killed_while_idle),
        cmocka_unit_test(test_killed_under_writes),
        cmocka_unit_test(test_nothing_goes_to_a_node_that_never_answered),
        cmocka_unit_test(test_nothing_goes_to_a_node_without_a_link),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
