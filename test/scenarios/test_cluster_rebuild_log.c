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

    new_epoch(&rig, 2);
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

/* The leader that the node's replica of the log knows; 0: none. */
static uint64_t leader_at(unsigned node)
{
    const struct group *g = cluster_group(host(node)->cluster);
    return g != NULL ? group_leader_node(g) : 0;
}

/* Three of the state's five voters survive, but two of them have yet to get their votes. A learner
 * never stands for election, so it goes on naming the dead leader. */
static void test_voters_that_cannot_elect(void **state)
{
    rig_start(&rig, 3);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 60000);
    node_start(&rig, 4, 0, true);
    node_start(&rig, 5, 0, true);
    rig_run(&rig, 1);
    for (unsigned ms = 0; ms < 60000 && leader_at(4) == 0; ms++)
        rig_run(&rig, 1);
    unsigned leader = (unsigned)leader_at(4), kept = leader % 3 + 1;
    assert_in_range(leader, 1, 3);
    const struct cluster_lost lost = {.count = 2, .list = {leader, kept % 3 + 1}};
    for (unsigned i = 0; i < lost.count; i++)
        process_die(rig.sim.p[lost.list[i]], PROCESS_KILL);
    rig_run(&rig, 5000);
    assert_int_equal(rebuild(kept, &lost), ST_DENIED);
    assert_non_null(strstr(request.why, "the cluster log has a majority"));
    assert_int_equal(leader_at(4), leader);
    assert_int_equal(rebuild(kept, &lost), 0); /* ten seconds later */
    assert_int_equal(cluster_generation(host(4)->cluster->newest_epoch), 1);
    rig_end(&rig);
}

/* Gossip takes the leader for dead, but its link to the survivor works: the two are a majority. */
static void test_a_leader_that_only_gossip_misses(void **state)
{
    rig_start(&rig, 4);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 60000);
    unsigned leader = (unsigned)leader_at(1), kept = leader % 3 + 1, dead = kept % 3 + 1;
    process_die(rig.sim.p[dead], PROCESS_KILL);
    rig.sim.unseen = leader;
    rig_run(&rig, 15000);
    assert_true(group_leads(cluster_group(host(leader)->cluster)));
    assert_int_equal(rebuild(kept, &(struct cluster_lost){.count = 2, .list = {leader, dead}}),
                     ST_AGAIN);
    assert_non_null(strstr(request.why, "still hears from a leader"));
    assert_int_equal(cluster_generation(host(kept)->cluster->newest_epoch), 0);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_replica_that_no_state_knows),
        cmocka_unit_test(test_an_old_seed_takes_no_change_back),
        cmocka_unit_test(test_voters_that_cannot_elect),
        cmocka_unit_test(test_a_leader_that_only_gossip_misses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
