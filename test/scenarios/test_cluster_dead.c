/* Whole nodes give nothing to a dead one: its moves go back, and so does a vote that it never took.
 */
#include "cluster_rig.h"

static unsigned moves_to(uint64_t node)
{
    const struct ring_map *map = cluster_state_map(cluster_sim_newest(&rig.sim));
    unsigned count = 0;
    for (unsigned i = 0; i < partitions; i++) {
        const struct ring_row *row = ring_map_row(map, 0, i);
        count += row->stage == RING_LEARN && ring_set_has_node(&row->other, node) &&
                 !ring_set_has_node(&row->owners, node);
    }
    return count;
}

static bool is_member(uint64_t node)
{
    return cluster_state_member(cluster_sim_newest(&rig.sim), node) != NULL;
}

static bool votes(uint64_t node)
{
    uint64_t epoch;
    return ring_set_has_node(cluster_state_voters(cluster_sim_newest(&rig.sim), &epoch), node);
}

static void start_cluster(uint64_t seed, unsigned nodes)
{
    rig_start(&rig, seed);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    for (unsigned i = 4; i <= nodes; i++)
        node_start(&rig, i, 0, true);
    settle(&rig, nodes, 120000);
    rig.loading = true;
}

/* The leave begins before gossip knows of the death. So the dead node, which has no vote, is at
 * first given moves, and the vote of the node that leaves. */
static void test_a_leave_ends_beside_a_node_that_has_just_died(void **state)
{
    partitions = 32;
    start_cluster(1, 6);
    unsigned dead = 1;
    while (votes(dead))
        dead++;
    unsigned leaves = dead == 6 ? 5 : 6;
    process_die(rig.sim.p[dead], PROCESS_KILL);
    assert_int_equal(mark(&rig, leaves, leaves, RING_LEAVING).st, 0);
    rig_run(&rig, 2000);
    assert_true(votes(dead));
    assert_true(moves_to(dead) > 0);
    for (unsigned s = 0; s < 60 && is_member(leaves); s++)
        rig_run(&rig, 1000);
    assert_false(is_member(leaves));
    assert_false(votes(dead));
    assert_int_equal(moves_to(dead), 0);
    node_start(&rig, dead, 0, true);
    rig_run(&rig, 3000);
    assert_true(votes(dead));
    check_rows(&rig, 5);
    rig_end(&rig);
}

/* The plan is made again when a node returns, although the cluster's state is the same. */
static void test_a_join_goes_on_when_its_node_returns(void **state)
{
    partitions = 8;
    for (uint64_t seed = 2; seed < 6; seed++) {
        start_cluster(seed, 3);
        node_start(&rig, 4, 0, true);
        for (unsigned ms = 0; ms < 20000 && moves_to(4) == 0; ms++)
            rig_run(&rig, 1);
        process_die(rig.sim.p[4], PROCESS_KILL);
        assert_true(moves_to(4) > 0);
        rig_run(&rig, 15000);
        assert_int_equal(moves_to(4), 0);
        uint64_t epoch = cluster_state_epoch(cluster_sim_newest(&rig.sim));
        rig_run(&rig, 15000);
        assert_int_equal(cluster_state_epoch(cluster_sim_newest(&rig.sim)), epoch);
        node_start(&rig, 4, 0, true);
        settle(&rig, 4, 60000);
        check_rows(&rig, 4);
        rig_end(&rig);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_leave_ends_beside_a_node_that_has_just_died),
        cmocka_unit_test(test_a_join_goes_on_when_its_node_returns),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
