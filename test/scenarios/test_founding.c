/* Nodes that bootstrap a cluster of quorum keyspaces together first agree on its settings. */
#include "cluster_rig.h"

#include "cluster/state/cluster_numbers.h"

static const struct cluster_founding quorum = {RING_QUORUM, 3, 1, 3, 0};

static void start(struct rig *r, unsigned i, struct cluster_founding founding)
{
    r->sim.founding[i] = founding;
    node_start(r, i, 3, true);
}

static void check_founded(struct rig *r)
{
    for (unsigned i = 0; i < 300 && cluster_sim_newest(&r->sim) == NULL; i++)
        rig_run(r, 100);
    const struct cluster_state *s = cluster_sim_newest(&r->sim);
    assert_non_null(s);
    struct cluster_numbers n = cluster_numbers(s, cluster_state_keyspace(s, slice_str("1")));
    assert_int_equal(n.replicas, 3);
    assert_int_equal(n.read, 1);
    assert_int_equal(n.write, 3);
}

static void test_agreed(void **state)
{
    rig_start(&rig, 1);
    for (unsigned i = 1; i <= 3; i++)
        start(&rig, i, quorum);
    check_founded(&rig);
    rig_end(&rig);
}

/* Node 3 starts without the quorum settings. The bootstrap waits, and all nodes report why, until
 * node 3 restarts with matching settings. */
static void test_told_otherwise(void **state)
{
    rig_start(&rig, 2);
    start(&rig, 1, quorum);
    start(&rig, 2, quorum);
    start(&rig, 3, (struct cluster_founding){0});
    rig_run(&rig, 20000);
    assert_null(cluster_sim_newest(&rig.sim));
    for (unsigned i = 1; i <= 3; i++) {
        const char *trouble = cluster_sim_host(&rig.sim, i)->shard->view->trouble;
        assert_non_null(trouble);
        assert_non_null(strstr(trouble, "--mode, --replicas, --read-quorum and --write-quorum"));
    }
    process_die(rig.sim.p[3], PROCESS_KILL);
    start(&rig, 3, quorum);
    check_founded(&rig);
    rig_end(&rig);
}

/* A node keeps its bootstrap promise even if it restarts with different settings. */
static void test_promise_kept(void **state)
{
    for (uint64_t seed = 1; seed <= 10; seed++) {
        rig_start(&rig, seed);
        for (unsigned i = 1; i <= 3; i++)
            start(&rig, i, quorum);
        for (unsigned i = 0; i < 3000 && rig.sim.promised[2].len == 0; i++)
            rig_run(&rig, 10);
        assert_true(rig.sim.promised[2].len > 0);
        for (unsigned i = 1; i <= 3; i++)
            if (rig.sim.promised[i].len > 0) {
                process_die(rig.sim.p[i], PROCESS_KILL);
                start(&rig, i, (struct cluster_founding){0});
            }
        check_founded(&rig);
        rig_end(&rig);
    }
}

/* Until a node has stored the cluster id, the others see it as `entering` and send it no
 * requests. */
static void test_slow_founder_is_known(void **state)
{
    rig_start(&rig, 3);
    for (unsigned i = 1; i <= 3; i++)
        start(&rig, i, quorum);
    rig_run(&rig, 1);
    struct cluster_host *slow = NULL;
    for (unsigned i = 0; slow == NULL || slow->identify == 0; i++) {
        assert_true(i < 300000);
        world_run_until(rig.world, world_now_us(rig.world) + 100);
        slow = cluster_sim_host(&rig.sim, 3);
    }
    slow->identify_us += 10000000;
    rig_run(&rig, 5000);
    const struct shard *first = cluster_sim_host(&rig.sim, 1)->shard;
    assert_false(cluster_view_peer(first->view, 2)->entering);
    assert_true(cluster_view_peer(first->view, 3)->entering);
    rig_run(&rig, 10000);
    assert_false(cluster_view_peer(first->view, 3)->entering);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_agreed),
        cmocka_unit_test(test_told_otherwise),
        cmocka_unit_test(test_promise_kept),
        cmocka_unit_test(test_slow_founder_is_known),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
