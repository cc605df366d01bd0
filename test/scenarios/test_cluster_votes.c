/* Votes in the cluster log that do not work are reported, and soon work again
 * (cluster/driver/cluster_votes.c). */
#include "cluster/driver/cluster_inner.h"
#include "cluster/status/cluster_health.h"
#include "cluster_rig.h"

static struct cluster_host *host(unsigned node)
{
    return cluster_sim_host(&rig.sim, node);
}

/* Returns the node that leads the cluster log. */
static unsigned three_start(uint64_t seed)
{
    rig_start(&rig, seed);
    rig.sim.probes = true; /* they use the same message as the reports */
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    rig_run(&rig, 5000);
    return (unsigned)cluster_log_leader(host(1)->cluster);
}

static uint64_t named_replica(unsigned node)
{
    uint64_t epoch;
    return ring_set_replica(cluster_state_voters(cluster_sim_newest(&rig.sim), &epoch), node);
}

static bool log_survives(unsigned asked, unsigned without)
{
    const struct cluster_host *h = host(asked);
    const struct cluster_facts f = {.view = h->shard->view, .node = h->node};
    return cluster_log_acks(&f, without);
}

static bool is_stuck(unsigned asked, unsigned node)
{
    return cluster_view_peer(host(asked)->shard->view, node)->vote_stuck;
}

/* Gossip still shows the node as alive. */
static void cut_off(unsigned node)
{
    for (unsigned i = 1; i <= 3; i++) {
        if (i == node)
            continue;
        net_block(rig.net, i, node);
        net_block(rig.net, node, i);
    }
}

/* The node never hears that its first replica is out. */
static void test_vote_is_regained(void **state)
{
    unsigned leader = three_start(1), other = leader % 3 + 1, node = other % 3 + 1;
    struct cluster_command c = {.code = CLUSTER_VOTERS,
                                .voters = {.voters = {.count = 2, .list = {leader, other}}}};
    uint64_t first = named_replica(node);
    cluster_state_voters(cluster_sim_newest(&rig.sim), &c.voters.epoch);
    cut_off(node);
    assert_int_equal(command(&rig, leader, &c).st, 0);
    rig_run(&rig, 1500);
    assert_true(named_replica(node) > first);
    assert_false(log_survives(leader, other));
    assert_false(log_survives(other, leader));
    assert_true(log_survives(other, node));
    net_heal(rig.net);
    rig_run(&rig, 4000);
    assert_true(
        raft_config_votes(group_config(cluster_group(host(leader)->cluster)), named_replica(node)));
    assert_true(log_survives(leader, other));
    assert_true(log_survives(other, leader));
    rig_end(&rig);
}

static void test_silent_voter(void **state)
{
    unsigned leader = three_start(2), other = leader % 3 + 1, node = other % 3 + 1;
    cut_off(node);
    rig_run(&rig, 4000);
    assert_false(log_survives(other, leader));
    assert_true(log_survives(other, 0));
    assert_false(is_stuck(other, node));
    rig_run(&rig, 5000);
    assert_true(is_stuck(other, node));
    net_heal(rig.net);
    rig_run(&rig, 4000);
    assert_true(log_survives(other, leader));
    assert_false(is_stuck(other, node));
    rig_end(&rig);
}

static void test_probe_is_no_report(void **state)
{
    unsigned leader = three_start(4), other = leader % 3 + 1;
    uint64_t reported_us = host(other)->cluster->votes.reported_us;
    rig_run(&rig, 5000);
    assert_int_equal(host(other)->cluster->votes.reported_us, reported_us);
    rig_end(&rig);
}

/* The report that takes an earlier one back may be lost. */
static void test_report_expires(void **state)
{
    unsigned leader = three_start(3), other = leader % 3 + 1, node = other % 3 + 1;
    uint8_t body[1 + 6 * 9] = {32};
    bytes_put_u64(body + 1, named_replica(node));
    static const size_t malformed[] = {0, 9, 11, sizeof(body)};
    for (unsigned i = 0; i < ARRAY_SIZE(malformed); i++) {
        cluster_sizes_heard(host(other)->cluster, leader, slice_make(body, malformed[i]));
        rig_run(&rig, 200);
        assert_true(log_survives(other, leader));
    }
    cluster_sizes_heard(host(other)->cluster, leader, slice_make(body, 1 + 9));
    rig_run(&rig, 200);
    assert_false(log_survives(other, leader));
    rig_run(&rig, 3200);
    assert_true(log_survives(other, leader));
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_vote_is_regained),
        cmocka_unit_test(test_silent_voter),
        cmocka_unit_test(test_probe_is_no_report),
        cmocka_unit_test(test_report_expires),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
