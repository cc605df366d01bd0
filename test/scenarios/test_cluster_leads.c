/* In a settled cluster, each partition is led by the owner that ring_leaders() names, unless an
 * operator has chosen another (cluster/driver/cluster_lead.c). */
#include "cluster_rig.h"

#include "cluster/state/cluster_leader_zone.h"
#include "cluster/status/cluster_health.h"
#include "ring/leaders.h"

#define SIZES_US 5000000 /* as in torcd */

static struct cluster_host *host(unsigned node)
{
    return cluster_sim_host(&rig.sim, node);
}

static unsigned leader_of(unsigned partition)
{
    const struct cluster_host *h = cluster_sim_leader(&rig.sim, partition);
    return h != NULL ? process_id(h->p) : 0;
}

static unsigned planned_for(unsigned partition)
{
    const struct ring_map *map = cluster_state_map(cluster_sim_newest(&rig.sim));
    uint8_t owners[CLUSTER_SIM_PARTITIONS + 1];
    ring_leaders(map, 1, cluster_leader_zone(cluster_sim_newest(&rig.sim)), owners);
    return (unsigned)ring_map_row(map, 0, partition)->owners.list[owners[partition]].node;
}

static unsigned named_by(unsigned node, unsigned partition)
{
    const struct cluster_facts facts = {.view = host(node)->shard->view, .node = host(node)->node};
    return (unsigned)cluster_leader(&facts, partition, true);
}

/* Counts partitions that are not led as planned, and nodes that name a wrong leader. */
static unsigned faults(unsigned nodes, bool print)
{
    unsigned count = 0;
    for (unsigned p = 0; p < partitions; p++) {
        unsigned leader = leader_of(p), planned = planned_for(p);
        count += leader != planned;
        if (print && leader != planned)
            print_message("partition %u: node %u leads, not %u\n", p, leader, planned);
        for (unsigned i = 1; i <= nodes; i++) {
            count += named_by(i, p) != leader;
            if (print && named_by(i, p) != leader)
                print_message("partition %u: node %u leads, node %u names %u\n", p, leader, i,
                              named_by(i, p));
        }
    }
    return count;
}

/* Waits up to a minute for the planned leaders. Returns the number of remaining faults. */
static unsigned await_plan(unsigned nodes)
{
    for (unsigned s = 0, quiet = 0; s < 60 && quiet < 3; s++) {
        rig_run(&rig, 1000);
        quiet = faults(nodes, false) == 0 ? quiet + 1 : 0;
    }
    return faults(nodes, true);
}

static void start(unsigned node, unsigned expect)
{
    node_start(&rig, node, expect, true);
    host(node)->cluster->options.sizes_us = SIZES_US;
}

static void found(uint64_t seed, unsigned partition_count)
{
    partitions = partition_count;
    rig_start(&rig, seed);
    for (unsigned i = 1; i <= 3; i++)
        start(i, 3);
    settle(&rig, 3, 20000);
}

/* Grows three nodes to six as on a busy machine: nodes stall, and links delay messages. */
static unsigned grow(uint64_t seed)
{
    found(seed, 32);
    for (unsigned i = 4; i <= 6; i++)
        start(i, 0);
    for (unsigned n = 0; cluster_sim_unsettled(&rig.sim, 6) != NULL; n++) {
        unsigned i = 1 + (unsigned)prng_below(&rig.prng, 6);
        unsigned j = 1 + (unsigned)prng_below(&rig.prng, 6);
        uint64_t us = prng_below(&rig.prng, 400000);
        assert_true(n < 1000);
        if (i != j && prng_below(&rig.prng, 2) == 0)
            net_clog(rig.net, i, j, world_now_us(rig.world) + us);
        else if (process_state(rig.sim.p[i]) == PROCESS_UP)
            process_pause(rig.sim.p[i], us);
        rig_run(&rig, 300);
    }
    unsigned left = await_plan(6);
    if (left > 0)
        print_message("the nodes lead %u %u %u %u %u %u\n", leads(1), leads(2), leads(3), leads(4),
                      leads(5), leads(6));
    rig_end(&rig);
    return left;
}

/* Nodes with an older plan hand leaderships over while the last moves end. */
static void test_grown(void **state)
{
    for (uint64_t seed = 1; seed <= 10; seed++)
        if (grow(seed) != 0)
            fail_msg("seed %" PRIu64, seed);
}

/* Transfers the leadership of partition 0 to the next node, and returns that node. */
static unsigned hand_over(int (*transfer)(struct group *g, uint64_t to))
{
    unsigned from = leader_of(0), to = from % 3 + 1;
    struct group *g = groups_find(host(from)->groups, 0);
    const struct raft_config *config = group_config(g);
    for (unsigned i = 0; i < config->count; i++)
        if (config->members[i].node == to)
            assert_int_equal(transfer(g, config->members[i].id), 0);
    /* A refused transfer does not change whether the pending one is pinned. */
    assert_int_equal(group_transfer(g, 0), ST_AGAIN);
    assert_int_equal(group_transfer_pinned(g, 0), ST_AGAIN);
    process_ready(rig.sim.p[from]);
    for (unsigned ms = 0; leader_of(0) != to; ms += 10) {
        assert_true(ms < 5000);
        rig_run(&rig, 10);
    }
    return to;
}

static void assert_stays(unsigned node, unsigned seconds)
{
    for (unsigned ms = 0; ms < seconds * 1000; ms += 100) {
        rig_run(&rig, 100);
        assert_int_equal(leader_of(0), node);
    }
}

/* After an unpinned transfer, the leadership returns to the planned node, but not at once. A leader
 * makes such a transfer if its plan is outdated or its rows differ. */
static void test_unpinned_returns(void **state)
{
    found(1, 8);
    assert_int_equal(await_plan(3), 0);
    assert_stays(hand_over(group_transfer), 5);
    assert_int_equal(await_plan(3), 0);
    rig_end(&rig);
}

static void test_pinned_stays(void **state)
{
    found(2, 8);
    for (unsigned ms = 0; leader_of(0) != planned_for(0); ms += 10) {
        assert_true(ms < 5000);
        rig_run(&rig, 10);
    }
    assert_stays(hand_over(group_transfer_pinned), 30);
    rig_end(&rig);
}

/* The zone gets all leaderships, and gets them back after a failure, unless a member is older. */
static void test_leader_zone(void **state)
{
    const struct cluster_command zone = {.code = CLUSTER_ZONE,
                                         .zone = {.node = 2, .zone = slice_str("near")}};
    const struct cluster_command set = {
        .code = CLUSTER_SET,
        .set = {.name = slice_str("leader-zone"), .present = 1, .value = slice_str("near")}};
    found(4, 8);
    assert_int_equal(command(&rig, 1, &zone).st, 0);
    assert_int_equal(command(&rig, 1, &set).st, 0);
    assert_int_equal(await_plan(3), 0);
    assert_int_equal(leads(2), 8);

    process_die(rig.sim.p[2], PROCESS_KILL);
    rig_run(&rig, 3000);
    assert_int_equal(leads(1) + leads(3), 8);
    start(2, 3);
    assert_int_equal(await_plan(3), 0);
    assert_int_equal(leads(2), 8);

    process_die(rig.sim.p[3], PROCESS_KILL);
    start(3, 3);
    host(3)->cluster->options.features &= ~(UINT64_C(1) << WIRE_FEATURE_HOME_SCANS);
    rig_run(&rig, 10000);
    assert_int_equal(await_plan(3), 0);
    assert_in_range(leads(2), 2, 3);
    rig_end(&rig);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_grown),
        cmocka_unit_test(test_unpinned_returns),
        cmocka_unit_test(test_pinned_stays),
        cmocka_unit_test(test_leader_zone),
    };
    if (argc == 3) { /* test_cluster_leads FROM SEEDS */
        uint64_t from = strtoull(argv[1], NULL, 10), seeds = strtoull(argv[2], NULL, 10);
        unsigned failed = 0;
        for (uint64_t seed = from; seed < from + seeds; seed++) {
            if (grow(seed) == 0)
                continue;
            print_message("seed %" PRIu64 " failed\n", seed);
            failed++;
        }
        print_message("%u of %" PRIu64 " seeds failed\n", failed, seeds);
        return failed > 0;
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
