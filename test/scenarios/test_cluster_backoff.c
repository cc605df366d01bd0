/* Leader balancing backs off from a node that loses its leaderships soon after they come back. */
#include "cluster_rig.h"

enum { NODE = 1, OUTAGE_MS = 2000, RETURN_MS = 3000 };

static unsigned share; /* of NODE */

static int start(void **state)
{
    rig_start(&rig, 7);
    for (unsigned node = 1; node <= 3; node++)
        node_start(&rig, node, 3, true);
    settle(&rig, 3, 20000);
    rig_run(&rig, 12000);
    share = leads(NODE);
    assert_true(share > 0);
    return 0;
}

static int end(void **state)
{
    rig_end(&rig);
    return 0;
}

/* Nothing that the node sends arrives for a while. */
static void lose_leaderships(void)
{
    assert_int_equal(leads(NODE), share);
    net_block(rig.net, NODE, 2);
    net_block(rig.net, NODE, 3);
    rig_run(&rig, OUTAGE_MS);
    assert_int_equal(leads(NODE), 0);
    net_heal(rig.net);
}

static void expect_back_off(unsigned ms)
{
    for (unsigned passed = OUTAGE_MS; passed < ms; passed += 100) {
        rig_run(&rig, 100);
        assert_int_equal(leads(NODE), 0);
    }
    rig_run(&rig, RETURN_MS);
    assert_int_equal(leads(NODE), share);
}

static void begin_back_off(void)
{
    lose_leaderships();
    expect_back_off(0);
    lose_leaderships();
    rig_run(&rig, RETURN_MS);
    assert_int_equal(leads(NODE), 0);
}

static void test_doubles_up_to_a_limit_and_is_forgotten(void **state)
{
    static const unsigned seconds[] = {0, 20, 40, 80, 160, 320, 320};
    for (size_t i = 0; i < ARRAY_SIZE(seconds); i++) {
        lose_leaderships();
        expect_back_off(seconds[i] * 1000);
    }
    rig_run(&rig, 600000);
    for (size_t i = 0; i < 2; i++) {
        lose_leaderships();
        expect_back_off(seconds[i] * 1000);
    }
}

static void test_a_leadership_that_lasted_does_not_count(void **state)
{
    for (int i = 0; i < 3; i++) {
        lose_leaderships();
        expect_back_off(0);
        rig_run(&rig, 31000);
    }
}

static void test_transfers_do_not_count(void **state)
{
    struct node *node = cluster_sim_host(&rig.sim, NODE)->node;
    uint64_t grow_bytes = node->grow_bytes;
    lose_leaderships();
    expect_back_off(0);
    for (int i = 0; i < 3; i++) {
        node->grow_bytes = 0; /* its disk is full */
        rig_run(&rig, RETURN_MS);
        assert_int_equal(leads(NODE), 0);
        node->grow_bytes = grow_bytes;
        expect_back_off(0);
    }
}

static void test_a_restart_ends_it(void **state)
{
    begin_back_off();
    for (int i = 0; i < 3; i++) {
        process_die(rig.sim.p[NODE], PROCESS_KILL);
        rig_run(&rig, OUTAGE_MS);
        node_start(&rig, NODE, 3, true);
        rig_run(&rig, 2 * RETURN_MS);
        assert_int_equal(leads(NODE), share);
    }
}

static void test_it_still_takes_over_from_unfit_leaders(void **state)
{
    begin_back_off();
    cluster_sim_host(&rig.sim, 2)->node->grow_bytes = 0;
    cluster_sim_host(&rig.sim, 3)->node->grow_bytes = 0;
    rig_run(&rig, RETURN_MS);
    assert_int_equal(leads(NODE), partitions);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_doubles_up_to_a_limit_and_is_forgotten),
        TEST(test_a_leadership_that_lasted_does_not_count),
        TEST(test_transfers_do_not_count),
        TEST(test_a_restart_ends_it),
        TEST(test_it_still_takes_over_from_unfit_leaders),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
