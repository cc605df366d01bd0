/* Replicas compared on simulated nodes: rows that were altered or lost behind their backs. */
#include "cluster_rig.h"

struct scrubs {
    unsigned whole; /* partitions */
    uint64_t rows, wrong, differences;
};

/* Each counts once: a leader that finds itself wrong hands on, and the next one compares, too. */
static bool compared(struct rig *r, unsigned partition)
{
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        const struct cluster_host *h = cluster_sim_host(&r->sim, i);
        if (h != NULL && h->node->parts[partition].scrub_here != 0)
            return true;
    }
    return false;
}

static struct scrubs scrubs(struct rig *r)
{
    struct scrubs all = {0};
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        struct cluster_host *h = cluster_sim_host(&r->sim, i);
        struct groups_counters c;
        if (h == NULL)
            continue;
        groups_counters(h->groups, &c);
        all.differences += c.scrub_differences;
        for (unsigned p = 0; p < partitions; p++) {
            all.rows += h->node->parts[p].scrub_rows;
            all.wrong += h->node->parts[p].scrub_wrong;
        }
    }
    for (unsigned p = 0; p < partitions; p++)
        all.whole += compared(r, p);
    return all;
}

/* As if CLUSTER SCRUB ALL were given; until each partition was compared once more. */
static struct scrubs scrub(struct rig *r, uint64_t ms_max)
{
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        struct cluster_host *h = cluster_sim_host(&r->sim, i);
        for (unsigned p = 0; h != NULL && p < partitions; p++) {
            h->node->parts[p].scrub_wanted = 5;
            h->node->parts[p].scrub_here = 0;
            h->node->parts[p].scrub_rows = 0;
        }
    }
    uint64_t begin_us = world_now_us(r->world);
    while (scrubs(r).whole < partitions && world_now_us(r->world) - begin_us < ms_max * 1000)
        rig_run(r, 100);
    print_message("compared in %" PRIu64 " ms\n", (world_now_us(r->world) - begin_us) / 1000);
    return scrubs(r);
}

/* The cold row of a key is altered, or lost, behind the back of one of its replicas. */
static uint16_t spoil(struct rig *r, unsigned key, bool leader, bool lose)
{
    uint16_t partition;
    char name[16];
    BUFFER_AUTO struct buffer row = {0}, value = {0};
    struct tier_bulk *bulk;
    struct record record = {.value = slice_str("other"), .flags = lose ? RECORD_TOMBSTONE : 0};
    struct cluster_host *h = cluster_sim_host(&r->sim, 1);
    value_at(h, key, &partition);
    struct cluster_host *leads = cluster_sim_leader(&r->sim, partition);
    for (unsigned i = 1; i <= 3 && (h == leads) != leader; i++)
        h = cluster_sim_host(&r->sim, i);
    struct tier *tier = process_tier(h->p);
    row_key_encode(&row, partition, engine_partition(h->shard->engine, partition)->generation,
                   node_keyspace(h->node, 0), key_name(key, name));
    assert_int_equal(tier->ops->get(tier, buffer_slice(&row), false, &value), 0);
    buffer_clear(&value);
    record_encode(&value, &record);
    assert_int_equal(tier->ops->bulk(tier, &bulk), 0);
    assert_int_equal(tier->ops->bulk_add(bulk, buffer_slice(&row), buffer_slice(&value)), 0);
    assert_int_equal(tier->ops->bulk_finish(bulk), 0);
    return partition;
}

/* No difference is found while rows are written; then one that was altered at a follower, and one
 * that a leader lost. Both replicas are rebuilt. */
static void test_scrub(void **state)
{
    rig_start(&rig, 17);
    for (unsigned i = 1; i <= 3; i++)
        node_start(&rig, i, 3, true);
    settle(&rig, 3, 20000);
    rig.loading = true;
    rig_run(&rig, 5000);
    struct scrubs s = scrub(&rig, 30000);
    assert_int_equal(s.whole, partitions);
    assert_int_equal(s.rows, KEYS);
    assert_int_equal(s.wrong + s.differences, 0);
    rig.loading = false;
    rig_run(&rig, 1000);
    scrub(&rig, 30000); /* all is in the cold tier */
    uint16_t altered = spoil(&rig, 0, false, false), other;
    unsigned key = 1;
    while (value_at(cluster_sim_host(&rig.sim, 1), key, &other), other == altered)
        key++;
    spoil(&rig, key, true, true);
    s = scrub(&rig, 30000);
    assert_int_equal(s.whole, partitions);
    assert_int_equal(s.differences, 2);
    settle(&rig, 3, 30000);
    s = scrub(&rig, 30000);
    assert_int_equal(s.rows, KEYS);
    assert_int_equal(s.wrong, 0);
    assert_int_equal(s.differences, 2);
    check_rows(&rig, 3);
    rig_end(&rig);
}

/* Of two replicas nobody says which is right: it is reported, and both go on. */
static void test_scrub_unjudged(void **state)
{
    rig_start(&rig, 18);
    for (unsigned i = 1; i <= 2; i++)
        node_start(&rig, i, 2, true);
    settle(&rig, 2, 20000);
    rig.loading = true;
    rig_run(&rig, 3000);
    rig.loading = false;
    rig_run(&rig, 1000);
    scrub(&rig, 30000);
    uint16_t partition = spoil(&rig, 0, false, true);
    struct scrubs s = scrub(&rig, 30000);
    assert_int_equal(s.whole, partitions);
    assert_int_equal(s.differences, 1);
    const struct node_part *part = &cluster_sim_leader(&rig.sim, partition)->node->parts[partition];
    assert_int_equal(part->scrub_wrong, 1);
    assert_int_equal(part->scrub_node, 0);
    rig_run(&rig, 10000);
    assert_int_equal(scrubs(&rig).differences, 1); /* told once */
    assert_null(cluster_sim_unsettled(&rig.sim, 2));
    rig_end(&rig);
}

static uint64_t elections_of(const struct cluster_host *h)
{
    struct groups_counters c;
    groups_counters(h->groups, &c);
    return c.elections;
}

/* A leader that finds itself wrong hands over to the follower that is not slow. */
static void test_scrub_avoids_slow_node(void **state)
{
    for (unsigned node = 1; node <= 3; node++) {
        rig_start(&rig, 19);
        for (unsigned i = 1; i <= 3; i++)
            node_start(&rig, i, 3, true);
        settle(&rig, 3, 20000);
        struct cluster_host *slow = cluster_sim_host(&rig.sim, node);
        slow->cluster->slow = slow->cluster->peer_news = true; /* lasts, since no node probes */
        rig.loading = true;
        rig_run(&rig, 5000);
        rig.loading = false;
        rig_run(&rig, 1000);
        scrub(&rig, 30000);
        uint64_t elections = elections_of(slow);
        spoil(&rig, 0, true, true);
        assert_int_equal(scrub(&rig, 30000).differences, 1);
        settle(&rig, 3, 30000);
        assert_int_equal(elections_of(slow), elections);
        check_rows(&rig, 3);
        rig_end(&rig);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_scrub),
        cmocka_unit_test(test_scrub_unjudged),
        cmocka_unit_test(test_scrub_avoids_slow_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
