/* Leadership and status reports while disks hang, clocks are wrong and links are cut. */
#include "cluster_rig.h"

/* Returns whether the node's disk hangs in the view of node `at`. */
static bool says_hung(unsigned at, unsigned node)
{
    return cluster_view_peer(cluster_sim_host(&rig.sim, at)->shard->view, node)->disk_hung;
}

/* A member reports a hung disk within seconds. It hands over its leaderships, or loses them if its
 * thread is blocked. It gets no leadership until the disk recovers, and then gets its share. */
static void disk_hangs(bool writes)
{
    rig_start(&rig, 6);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    for (unsigned ms = 0; leads(2) == 0; ms += 100) {
        assert_true(ms < 20000);
        rig_run(&rig, 100);
    }
    process_disk_hangs(rig.sim.p[2], 60000000, writes);
    for (unsigned ms = 0; !says_hung(3, 2) || leads(2) > 0; ms += 100) {
        assert_true(ms < 20000);
        rig_run(&rig, 100);
    }
    for (unsigned ms = 0; ms < 5000; ms += 100) {
        rig_run(&rig, 100);
        assert_int_equal(leads(2), 0);
        assert_true(says_hung(3, 2));
    }
    process_disk_hangs(rig.sim.p[2], 0, false);
    for (unsigned ms = 0; says_hung(3, 2) || leads(2) == 0; ms += 100) {
        assert_true(ms < 20000);
        rig_run(&rig, 100);
    }
    rig_end(&rig);
}

static void test_syncs_hang(void **state)
{
    disk_hangs(false);
}

static void test_writes_hang(void **state)
{
    disk_hangs(true);
}

/* Returns the node that leads the cluster log, or 0 if there is none. */
static unsigned log_leader(void)
{
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        struct cluster_host *h = cluster_sim_host(&rig.sim, i);
        struct group *g = h != NULL ? cluster_group(h->cluster) : NULL;
        if (g != NULL && group_leads(g))
            return i;
    }
    return 0;
}

/* The cluster log's leadership is not transferred to a dead voter, even if its log is complete. */
static void test_syncs_hang_where_the_log_is_led(void **state)
{
    rig_start(&rig, 10);
    for (unsigned i = 1; i <= 5; i++)
        node_start(&rig, i, 5, true);
    settle(&rig, 5, 30000);
    unsigned hung = log_leader(), dead = hung == 1 ? 2 : 1;
    assert_int_not_equal(hung, 0);
    process_die(rig.sim.p[dead], PROCESS_KILL);
    rig_run(&rig, 8000);
    assert_int_equal(log_leader(), hung);
    process_disk_hangs(rig.sim.p[hung], 60000000, false);
    for (unsigned ms = 0; log_leader() == hung || log_leader() == 0; ms += 100) {
        assert_true(ms < 12000);
        rig_run(&rig, 100);
    }
    rig_end(&rig);
}

static void step_clock(unsigned node, int64_t by_us)
{
    sim_clock_step(process_clock(rig.sim.p[node]), world_now_us(rig.world), by_us);
}

/* A node with a wrong clock gets no leadership, except from a node whose disk hangs. */
static void test_disk_hangs_while_clocks_are_off(void **state)
{
    rig_start(&rig, 8);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    step_clock(1, INT64_C(3600000000));
    step_clock(3, INT64_C(-3600000000));
    for (unsigned ms = 0; ms < 20000; ms += 100)
        rig_run(&rig, 100);
    assert_true(leads(2) > 0);
    process_disk_hangs(rig.sim.p[2], 60000000, false);
    for (unsigned ms = 0; leads(2) > 0; ms += 100) {
        assert_true(ms < 20000);
        rig_run(&rig, 100);
    }
    for (unsigned ms = 0; ms < 5000; ms += 100) {
        rig_run(&rig, 100);
        assert_int_equal(leads(2), 0);
    }
    rig_end(&rig);
}

/* A node with a wrong clock transfers no leadership to a node whose disk hangs, even if that node's
 * clock is right. */
static void test_clock_is_off_while_a_disk_hangs(void **state)
{
    rig_start(&rig, 9);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    process_disk_hangs(rig.sim.p[2], 60000000, false);
    for (unsigned ms = 0; !says_hung(1, 2) || leads(1) == 0 || leads(2) > 0; ms += 100) {
        assert_true(ms < 20000);
        rig_run(&rig, 100);
    }
    step_clock(1, INT64_C(3600000000));
    for (unsigned ms = 0; leads(1) > 0; ms += 5) {
        assert_true(ms < 1000); /* a failed transfer would take a second */
        rig_run(&rig, 5);
        assert_int_equal(leads(2), 0);
    }
    rig_end(&rig);
}

/* Returns a bit mask of the nodes that report a broken link, in node 3's view. */
static unsigned cut_nodes(void)
{
    unsigned cut = 0;
    const struct cluster_view *view = cluster_sim_host(&rig.sim, 3)->shard->view;
    for (unsigned i = 0; i < view->peer_count; i++)
        cut |= (unsigned)view->peers[i].cut << view->peers[i].node;
    return cut;
}

/* Two nodes that reach each other only indirectly report the broken link to the third node. */
static void test_link_broken(void **state)
{
    rig_start(&rig, 7);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    rig_run(&rig, 30000);
    assert_int_equal(cut_nodes(), 0);
    for (unsigned round = 0; round < 2; round++) {
        rig.sim.unheard[1][2] = rig.sim.unheard[2][1] = round == 0;
        for (unsigned ms = 0; cut_nodes() != (round == 0 ? 1 << 1 | 1 << 2 : 0); ms += 100) {
            assert_true(ms < 30000);
            rig_run(&rig, 100);
        }
    }
    rig_end(&rig);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_syncs_hang),
        cmocka_unit_test(test_writes_hang),
        cmocka_unit_test(test_syncs_hang_where_the_log_is_led),
        cmocka_unit_test(test_disk_hangs_while_clocks_are_off),
        cmocka_unit_test(test_clock_is_off_while_a_disk_hangs),
        cmocka_unit_test(test_link_broken),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
