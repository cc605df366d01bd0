/* What follows once a node counts as slow. The simulator's workloads `starved` and `suspects` test
 * how it is found. */
#include "cluster_rig.h"
#include "store/tier_damage.h"

enum { STEP_MS = 10, SLOW_MS = 300000 };

static struct cluster_host *host(unsigned node)
{
    return cluster_sim_host(&rig.sim, node);
}

static bool is_slow(unsigned node)
{
    return cluster_view_slow(host(node % 3 + 1)->shard->view, node);
}

/* As if the other two had blamed it. Their next probes take that back, so it judges at once. */
static void blame(unsigned node)
{
    struct cluster *c = host(node)->cluster;
    for (unsigned i = 0; i < c->known_count; i++)
        c->known[i].probes.blames_until_us = c->shard->now_us + 1;
    c->probe_us = 0;
    cluster_slow_turn(c);
}

static void make_slow(unsigned node)
{
    assert_true(leads(node) > 0);
    blame(node);
    rig_run(&rig, 4000);
    assert_true(is_slow(node));
    assert_int_equal(leads(node), 0);
}

static int start(void **state)
{
    rig_start(&rig, 7);
    rig.sim.probes = rig.sim.heals = true;
    for (unsigned node = 1; node <= 3; node++)
        node_start(&rig, node, 3, true);
    settle(&rig, 3, 20000);
    rig_run(&rig, 12000);
    return 0;
}

static int end(void **state)
{
    rig_end(&rig);
    return 0;
}

static void expect_no_leaderships(unsigned node, unsigned for_ms)
{
    for (unsigned ms = 0; ms < for_ms; ms += STEP_MS) {
        rig_run(&rig, STEP_MS);
        assert_int_equal(leads(node), 0);
    }
}

static void test_yields_for_five_minutes(void **state)
{
    unsigned node = process_id(cluster_sim_leader(&rig.sim, partitions)->p), share = leads(node);
    make_slow(node);
    assert_ptr_not_equal(cluster_sim_leader(&rig.sim, partitions), host(node));
    rig_run(&rig, SLOW_MS - 10000);
    assert_int_equal(leads(node), 0);
    rig_run(&rig, 25000);
    assert_false(is_slow(node));
    assert_int_equal(leads(node), share);
}

static void test_setting_ends_the_verdict(void **state)
{
    const struct cluster_command off = {
        .code = CLUSTER_SET,
        .set = {.name = slice_str("slow-node-yields"), .present = true, .value = slice_str("no")}};
    make_slow(1);
    assert_int_equal(command(&rig, 2, &off).st, 0);
    rig_run(&rig, 3000);
    blame(1);
    rig_run(&rig, 12000);
    assert_false(is_slow(1));
    assert_true(leads(1) > 0);
}

static void test_lower_id_stays_slow(void **state)
{
    blame(2);
    blame(3);
    rig_run(&rig, 4000);
    blame(1);
    rig_run(&rig, 4000);
    assert_false(is_slow(1));
    assert_true(is_slow(2));
    assert_false(is_slow(3));
}

static void test_is_the_last_choice(void **state)
{
    make_slow(1);
    host(2)->node->grow_bytes = 0; /* its disk is full */
    expect_no_leaderships(1, 3000);
    assert_int_equal(leads(3), partitions);
    host(3)->node->grow_bytes = 0;
    rig_run(&rig, 3000);
    assert_int_equal(leads(1), partitions);
}

static void test_stopping_node_avoids_it(void **state)
{
    make_slow(1);
    host(2)->draining = true;
    expect_no_leaderships(1, 3000);
    assert_int_equal(leads(3), partitions);
}

static void test_wrong_clock_avoids_it(void **state)
{
    make_slow(1);
    sim_clock_set(process_clock(rig.sim.p[2]), world_now_us(rig.world), 60000000);
    expect_no_leaderships(1, 15000);
    assert_int_equal(leads(3), partitions);
}

static void damage_all(unsigned node)
{
    for (unsigned p = 0; p < partitions; p++)
        tier_damage_mark(host(node)->node->damage, p, TIER_DAMAGE_CURRENT);
}

static void expect_healed(unsigned node)
{
    for (unsigned p = 0; p < partitions; p++)
        assert_int_equal(host(node)->node->damage->parts[p].below, 0);
}

/* The second time, only the slow node has whole rows. */
static void test_others_heal_beside_it(void **state)
{
    rig.loading = true;
    make_slow(1);
    rig.loading = false;
    damage_all(2);
    expect_no_leaderships(1, 20000);
    expect_healed(2);
    damage_all(2);
    damage_all(3);
    rig_run(&rig, 30000);
    expect_healed(2);
    expect_healed(3);
    assert_int_equal(leads(1), 0);
    check_rows(&rig, 3);
}

static void test_still_votes(void **state)
{
    make_slow(1);
    process_die(rig.sim.p[2], PROCESS_KILL);
    rig_run(&rig, 5000);
    assert_int_equal(leads(3), partitions);
}

/* Returns the leader of a partition that is being copied, or 0. */
static unsigned leader_of_a_move(void)
{
    for (unsigned p = 0; p < partitions; p++) {
        const struct cluster_host *h = cluster_sim_leader(&rig.sim, p);
        if (h != NULL && cluster_view_row(h->shard->view, p)->stage == RING_LEARN)
            return process_id(h->p);
    }
    return 0;
}

static void test_yields_during_a_move(void **state)
{
    for (unsigned node = 1; node <= 3; node++)
        net_block(rig.net, node, 4);
    node_start(&rig, 4, 0, true);
    rig_run(&rig, 5000);
    assert_int_not_equal(leader_of_a_move(), 0);
    make_slow(leader_of_a_move());
    assert_int_not_equal(leader_of_a_move(), 0);
    net_heal(rig.net);
    settle(&rig, 4, 60000);
}

/* A change to two replicas is led by the one that goes. */
static void test_can_leave(void **state)
{
    rig.loading = true;
    make_slow(1);
    assert_int_equal(mark(&rig, 2, 1, RING_LEAVING).st, 0);
    settle(&rig, 2, 60000);
    check_rows(&rig, 2);
}

/* For 40 s all nodes are busy, and their hosts report stalls for these shares of the time. */
static void stall(unsigned first_percent, unsigned others_percent)
{
    for (unsigned ms = 0; ms < 40000; ms += 100) {
        for (unsigned node = 1; node <= 3; node++) {
            host(node)->cluster->busy_until_us = UINT64_MAX;
            host(node)->node->stalled_us +=
                UINT64_C(1000) * (node == 1 ? first_percent : others_percent);
        }
        rig_run(&rig, 100);
    }
}

static void test_busy_node_is_slow_if_it_alone_stalls(void **state)
{
    stall(10, 0);
    assert_false(is_slow(1));
    stall(30, 10);
    assert_false(is_slow(1));
    stall(30, 0);
    assert_true(is_slow(1));
    assert_int_equal(leads(1), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_yields_for_five_minutes),
        TEST(test_setting_ends_the_verdict),
        TEST(test_lower_id_stays_slow),
        TEST(test_is_the_last_choice),
        TEST(test_stopping_node_avoids_it),
        TEST(test_wrong_clock_avoids_it),
        TEST(test_others_heal_beside_it),
        TEST(test_still_votes),
        TEST(test_yields_during_a_move),
        TEST(test_can_leave),
        TEST(test_busy_node_is_slow_if_it_alone_stalls),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
