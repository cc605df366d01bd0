/* Node 3 is permanently lost, and a replica on node 2 has stopped. The partition is rebuilt from
 * node 1. */
#include "cluster/status/cluster_outlook.h"
#include "group/group_private.h"

#include "cluster_rig.h"

#define PARTITION 5

static struct cluster_stalls stalls_at(unsigned node)
{
    struct cluster_host *h = cluster_sim_host(&rig.sim, node);
    struct cluster_facts facts = {
        .view = h->shard->view, .node = h->node, .now_us = h->shard->now_us};
    return cluster_outlook_stalls(&facts, 3);
}

static void stop_replica(void)
{
    group_stop(groups_find(cluster_sim_host(&rig.sim, 2)->groups, PARTITION), ST_CORRUPT, "test");
    process_ready(rig.sim.p[2]);
}

static void rebuild_stalled(uint64_t seed, bool removed)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_command rebuild = {.code = CLUSTER_REBUILD, .rebuild = {.lost = {1, {3}}}};
    rig_start(&rig, seed);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    for (unsigned i = 1; i <= 3; i++) /* nodes tell each other which partitions have no leader */
        cluster_sim_host(&rig.sim, i)->cluster->options.sizes_us = 1000000;
    struct net_rates rates = *net_rates(rig.net);
    rates.loss_permille = 0; /* a command whose frame is lost ends as uncertain */
    net_set_rates(rig.net, &rates);
    rig.loading = true;
    rig_run(&rig, 1000);
    process_die(rig.sim.p[3], PROCESS_KILL);
    rig_run(&rig, 8000); /* node 1 has every acknowledged write from here on */
    assert_int_equal(stalls_at(1).count, 0);
    stop_replica();
    if (removed)
        assert_int_equal(mark(&rig, 1, 3, RING_REMOVING).st, 0);
    rig_run(&rig, 10000);
    for (unsigned i = 1; i <= 2; i++) {
        assert_int_equal(stalls_at(i).count, 1);
        assert_int_equal(stalls_at(i).first, PARTITION);
    }
    if (removed) /* judging by the cluster log alone, the partition still has a majority */
        assert_int_equal(command(&rig, 1, &rebuild).value, 0);
    cluster_places_add(&bytes, &rebuild.rebuild.stalled, PARTITION, &(struct cluster_nodes){0});
    assert_int_equal(command(&rig, 1, &rebuild).value, 1);
    settle(&rig, 2, 60000);
    check_rows(&rig, 2);
    rig_end(&rig);
}

static void test_rebuild(void **state)
{
    for (uint64_t seed = 1; seed <= 4; seed++)
        rebuild_stalled(seed, seed % 2 == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_rebuild)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
