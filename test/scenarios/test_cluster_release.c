/* This release's bit: which clusters have it, and what a member without it is sent. */
#include "cluster_rig.h"

#include "cluster/view/cluster_gate.h"

#define RELEASE WIRE_BIT(WIRE_FEATURE_RELEASE)

static const struct cluster_command finish = {.code = CLUSTER_FEATURE,
                                              .feature = {.feature = WIRE_FEATURE_RELEASE}};

static void start(uint64_t seed, uint64_t third_lacks)
{
    rig_start(&rig, seed);
    rig.sim.unannounced[3] = third_lacks;
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    rig.loading = true;
    rig_run(&rig, 2000);
    check_rows(&rig, 3);
}

static void restart_third(uint64_t lacks)
{
    process_die(rig.sim.p[3], PROCESS_KILL);
    rig.sim.unannounced[3] = lacks;
    node_start(&rig, 3, 3, true);
    rig_run(&rig, 10000);
}

static void expect_finished(unsigned nodes, bool finished)
{
    const struct cluster_state *s = cluster_sim_newest(&rig.sim);
    assert_true(cluster_has_floor(s));
    assert_int_equal((cluster_state_features(s) & RELEASE) != 0, finished);
    for (unsigned i = 1; i <= nodes; i++) {
        assert_int_equal(node_upgrade_finished(cluster_sim_host(&rig.sim, i)->node), finished);
        assert_int_equal(process_identity(rig.sim.p[i])->unfinished, !finished);
    }
}

/* It grows with each write that the node applies. */
static uint64_t values_at(unsigned node)
{
    uint64_t sum = 0;
    uint16_t partition;
    for (unsigned key = 0; key < KEYS; key++)
        sum += value_at(cluster_sim_host(&rig.sim, node), key, &partition);
    return sum;
}

static void test_a_new_cluster_has_it(void **state)
{
    start(1, 0);
    expect_finished(3, true);
    rig_end(&rig);
}

/* The fourth node has a new directory, and must be able to roll back with the others. */
static void test_an_upgraded_cluster_gets_it_by_command(void **state)
{
    start(2, RELEASE);
    assert_int_equal(command(&rig, 1, &finish).st, ST_VERSION);
    restart_third(0);
    node_start(&rig, 4, 0, true);
    settle(&rig, 4, 60000);
    expect_finished(4, false);
    assert_int_equal(command(&rig, 1, &finish).st, 0);
    check_rows(&rig, 4);
    expect_finished(4, true);
    rig_end(&rig);
}

static void test_a_single_founder_keeps_what_its_directory_has(void **state)
{
    for (unsigned finished = 0; finished <= 1; finished++) {
        rig_start(&rig, 3);
        node_start(&rig, 1, 0, false);
        rig_run(&rig, 100);
        shard_finish_upgrade(cluster_sim_host(&rig.sim, 1)->shard, finished);
        write_plain(&rig, 1);
        rig.sim.in[1] = true;
        node_start(&rig, 2, 0, true);
        settle(&rig, 2, 60000);
        check_rows(&rig, 2);
        expect_finished(2, finished);
        rig_end(&rig);
    }
}

/* Node 1 has the longer logs, and leads with the vote of node 3 once the log has accepted the
 * rollback. */
static void test_two_nodes_serve_after_a_rollback(void **state)
{
    start(4, RELEASE);
    restart_third(0);
    process_die(rig.sim.p[2], PROCESS_KILL);
    restart_third(RELEASE);
    uint64_t before = values_at(3);
    rig.loading = true;
    rig_run(&rig, 5000);
    assert_true(values_at(3) > before);
    node_start(&rig, 2, 3, true);
    check_rows(&rig, 3);
    rig_end(&rig);
}

static void expect_no_entries(uint64_t lacks)
{
    start(5, 0);
    uint64_t before = values_at(3);
    restart_third(lacks);
    rig.loading = true;
    rig_run(&rig, 5000);
    assert_true(values_at(1) > before);
    assert_true(values_at(3) <= before);
    restart_third(0);
    check_rows(&rig, 3);
    rig_end(&rig);
}

static void test_an_older_process_gets_no_entries(void **state)
{
    expect_no_entries(RELEASE);
    expect_no_entries(RELEASE | WIRE_BIT(WIRE_FEATURE_FLOOR));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_new_cluster_has_it),
        cmocka_unit_test(test_an_upgraded_cluster_gets_it_by_command),
        cmocka_unit_test(test_a_single_founder_keeps_what_its_directory_has),
        cmocka_unit_test(test_two_nodes_serve_after_a_rollback),
        cmocka_unit_test(test_an_older_process_gets_no_entries),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
