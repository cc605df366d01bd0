/* The refusals of a rebuild of the cluster log that faults hardly ever reach
 * (cluster/driver/cluster_rebuild_log.h). The workload `survivors` has the rest. */
#include "cluster_rig.h"

static struct cluster_rebuild_log request;
static bool answered;

static const struct cluster_lost three = {.count = 3, .list = {3, 4, 5}};

static struct cluster_host *host(unsigned node)
{
    return cluster_sim_host(&rig.sim, node);
}

static void start_five(uint64_t seed)
{
    rig_start(&rig, seed);
    for (unsigned i = 1; i <= 5; i++)
        node_start(&rig, i, 5, true);
    settle(&rig, 5, 60000);
}

static void lose_three(void)
{
    for (unsigned i = 0; i < three.count; i++)
        process_die(rig.sim.p[three.list[i]], PROCESS_KILL);
    rig_run(&rig, 5000);
}

static void on_answer(struct cluster_rebuild_log *r)
{
    answered = true;
}

static int rebuild(unsigned node, const struct cluster_lost *lost)
{
    request = (struct cluster_rebuild_log){.lost = *lost, .force = true, .done = on_answer};
    answered = false;
    cluster_rebuild_log(host(node)->shard, &request);
    rig_run(&rig, 10000);
    assert_true(answered);
    return request.st;
}

/* Node 2 has acted on a state that it has forgotten since. */
static void test_a_replica_that_no_state_knows(void **state)
{
    start_five(1);
    lose_three();
    uint64_t epoch = cluster_state_epoch(cluster_sim_newest(&rig.sim));
    uint64_t id = cluster_state_replica_last(cluster_sim_newest(&rig.sim)) + 1;
    unsigned place = 0;
    while (groups_find(host(2)->groups, place) != NULL)
        place++;
    shard_turn_begin(host(2)->shard);
    assert_int_equal(groups_add(host(2)->groups, place, id, &(struct raft_config){0}), 0);
    shard_turn_end(host(2)->shard);
    rig_run(&rig, 2000);
    assert_int_equal(rebuild(1, &three), ST_DENIED);
    assert_non_null(strstr(request.why, "node n2 has a replica that no surviving state knows"));
    assert_int_equal(cluster_state_epoch(cluster_sim_newest(&rig.sim)), epoch);
    assert_non_null(groups_find(host(2)->groups, place));

    process_die(rig.sim.p[2], PROCESS_KILL);
    rig_run(&rig, 5000);
    assert_int_equal(rebuild(1, &(struct cluster_lost){.count = 4, .list = {2, 3, 4, 5}}), 0);
    rig_end(&rig);
}

/* The seed's voter was down while the lost nodes returned, and the former log went on. */
static void test_an_old_seed_takes_no_change_back(void **state)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct cluster_state *seed;
    start_five(2);
    assert_int_equal(cluster_state_decode(buffer_slice(&host(1)->cluster->newest), &seed), 0);
    assert_true(cluster_seed_make(seed, &three));
    assert_null(cluster_state_broken(seed));
    assert_false(cluster_reseed_refuses(host(2)->cluster, seed));
    cluster_state_encode(&bytes, seed);

    layers_on(&rig, 2);
    rig_run(&rig, 1000);
    uint64_t epoch = cluster_state_epoch(cluster_sim_state(&rig.sim, 2));
    const struct raft_message m = {
        .code = MESSAGE_CLUSTER_STATE,
        .cluster_state = {.epoch = cluster_state_epoch(seed), .state = buffer_slice(&bytes)}};
    cluster_message(host(2)->cluster, 1, &m);
    rig_run(&rig, 1000);
    assert_int_equal(cluster_state_epoch(cluster_sim_state(&rig.sim, 2)), epoch);
    cluster_state_free(seed);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_replica_that_no_state_knows),
        cmocka_unit_test(test_an_old_seed_takes_no_change_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
