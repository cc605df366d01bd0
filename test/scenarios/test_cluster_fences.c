/* What a fenced node sends to a build without the features above 31, while its own view of the
 * cluster log shows no such feature as switched on. */
#include "cluster_rig.h"

static bool writes_fence;

static bool fences(struct slice command)
{
    return writes_fence;
}

static void start(uint64_t seed, uint64_t third_lacks)
{
    machine.fences = fences;
    writes_fence = false;
    rig_start(&rig, seed);
    rig.sim.unannounced[3] = third_lacks;
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    for (unsigned i = 1; i <= 2; i++)
        shard_fence_directory(cluster_sim_host(&rig.sim, i)->shard);
    rig.loading = true;
    rig_run(&rig, 2000);
    check_rows(&rig, 3);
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

/* Node 1 has the longer logs, and would lead with the vote of node 3. */
static void test_rollback_waits_for_the_cluster_log(void **state)
{
    start(1, 0);
    uint64_t before = values_at(3);
    process_die(rig.sim.p[3], PROCESS_KILL);
    rig.loading = true;
    rig_run(&rig, 5000);
    assert_true(values_at(1) > before);
    /* Simulated links don't tell processes apart, so node 1 must forget the gossip of node 3. */
    process_die(rig.sim.p[1], PROCESS_KILL);
    process_die(rig.sim.p[2], PROCESS_KILL);
    rig.sim.unannounced[3] = WIRE_FEATURES_FENCED;
    node_start(&rig, 3, 3, true);
    rig_run(&rig, 2000);
    node_start(&rig, 1, 3, true);
    rig_run(&rig, 10000);
    assert_true(values_at(3) <= before);
    node_start(&rig, 2, 3, true); /* no feature is on, so the log accepts the older build */
    rig_run(&rig, 10000);
    check_rows(&rig, 3);
    rig_end(&rig);
}

/* The view is even older than the upgrade of node 3 that the switch has needed. */
static void test_older_member_gets_no_fenced_entry(void **state)
{
    start(2, WIRE_FEATURES_FENCED);
    uint64_t before = values_at(3);
    process_die(rig.sim.p[3], PROCESS_KILL);
    rig_run(&rig, 3000);
    writes_fence = rig.loading = true;
    rig_run(&rig, 300);
    rig.loading = false;
    node_start(&rig, 3, 3, true);
    rig_run(&rig, 10000);
    assert_true(values_at(1) > before);
    assert_true(values_at(3) <= before);
    process_die(rig.sim.p[3], PROCESS_KILL);
    rig.sim.unannounced[3] = 0;
    node_start(&rig, 3, 3, true);
    rig_run(&rig, 10000);
    check_rows(&rig, 3);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rollback_waits_for_the_cluster_log),
        cmocka_unit_test(test_older_member_gets_no_fenced_entry),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
