/* Snapshots and repairs between Raft groups of real shards: under writes, on slow disks and narrow
 * links, and within their shares of memory. */
#include "group/group_pins.h"
#include "group/group_private.h"
#include "group/group_repair.h"
#include "group_rig.h"

/* The log moves on while snapshots are sent, further than it is kept otherwise: they arrive all the
 * same, each sent once. */
static void test_busy_snapshot(void **state)
{
    uint64_t sent = 0, before = 0;
    struct groups_counters c;
    rig_work_us = 50000;
    rig_start(&rig, 13, 3);
    rig_work_us = 0;
    rig.often_flush = true;
    rig.keep_bytes = 60000;
    rig.rewrite_bytes = 3000000;
    for (unsigned i = 1; i <= 3; i++) {
        process_die(rig.p[i], PROCESS_KILL);
        assert_int_equal(process_start(rig.p[i]), 0);
    }
    rig_run(&rig, 3000000);
    process_die(rig.p[3], PROCESS_KILL);
    rig_run(&rig, 10000000);
    for (unsigned i = 1; i <= 2; i++) {
        groups_counters(host_of(&rig, i)->on.groups, &c);
        before += c.snapshots_sent;
    }
    assert_int_equal(process_start(rig.p[3]), 0);
    rig_run(&rig, 30000000);
    for (unsigned i = 1; i <= 3; i++) {
        groups_counters(host_of(&rig, i)->on.groups, &c);
        sent += c.snapshots_sent;
    }
    groups_counters(host_of(&rig, 3)->on.groups, &c);
    assert_int_equal(c.snapshots_installed, GROUPS);
    assert_int_equal(sent - before, GROUPS);
    rig_settle(&rig);
    rig_check(&rig);
    verdict(&rig, 13);
    rig_end(&rig);
}

static bool leaders_compacted(void)
{
    for (unsigned g = 0; g < GROUPS; g++) {
        struct group_status s;
        group_status(group_of(&rig, leader_of(&rig, g), g), &s);
        if (s.log_bytes > rig.keep_bytes || s.flushed_index < s.raft.last_index)
            return false;
    }
    return true;
}

/* A disk that takes far longer than an election's timeout for each chunk: one stream is enough, and
 * nothing is kept for it when it has arrived. */
static void test_slow_snapshot(void **state)
{
    uint64_t sent = 0, installed = 0;
    rig_work_us = 2000000;
    rig_start(&rig, 4, 3);
    rig_work_us = 0;
    rig.often_flush = true;
    rig.keep_bytes = 500;
    for (unsigned i = 1; i <= 3; i++) /* they have started with the default */
        host_of(&rig, i)->on.groups->options.log_keep_bytes = rig.keep_bytes;
    rig_run(&rig, 3000000);
    process_die(rig.p[3], PROCESS_KILL);
    rig_run(&rig, 20000000);
    rig.loading = false;
    for (unsigned i = 0; i < 1000 && !leaders_compacted(); i++)
        rig_run(&rig, 1000000);
    assert_true(leaders_compacted());
    assert_int_equal(process_start(rig.p[3]), 0);
    for (unsigned i = 0; i < 300 && installed < GROUPS; i++) {
        struct groups_counters c;
        rig_run(&rig, 1000000);
        groups_counters(host_of(&rig, 3)->on.groups, &c);
        installed = c.snapshots_installed;
    }
    rig_run(&rig, 2000000);
    rig_check(&rig);
    verdict(&rig, 4);
    for (unsigned i = 1; i <= 3; i++) {
        struct groups_counters c;
        groups_counters(host_of(&rig, i)->on.groups, &c);
        sent += c.snapshots_sent;
        for (unsigned g = 0; g < GROUPS; g++)
            assert_true(group_pins_held(group_of(&rig, i, g)) == UINT64_MAX);
    }
    assert_int_equal(installed, GROUPS);
    assert_int_equal(sent, GROUPS);
    rig_end(&rig);
}

/* Starts three nodes, and keeps the third down until it needs snapshots. */
static void leave_node_behind(void)
{
    rig_start(&rig, 14, 3);
    rig.often_flush = true;
    rig.keep_bytes = 500;
    rig_run(&rig, 3000000);
    process_die(rig.p[3], PROCESS_KILL);
    rig_run(&rig, 20000000);
    rig.loading = false;
    rig_run(&rig, 10000000); /* all is flushed */
}

/* Returns the most snapshots that a returning node with that memory has received at a time. */
static unsigned snapshots_at_a_time(uint64_t memory_bytes)
{
    struct groups_counters c = {0};
    unsigned most = 0;
    leave_node_behind();
    for (unsigned i = 1; i <= 2; i++)
        pace_set(&host_of(&rig, i)->on.node->moves, 10000, process_mono_us(rig.p[i]));
    assert_int_equal(process_start(rig.p[3]), 0);
    host_of(&rig, 3)->on.node->large.memory_bytes = memory_bytes;
    for (unsigned i = 0; i < 6000 && c.snapshots_installed < GROUPS; i++) {
        rig_run(&rig, 20000);
        groups_counters(host_of(&rig, 3)->on.groups, &c);
        unsigned begun = 0;
        for (unsigned n = 1; n <= 2; n++)
            for (unsigned g = 0; g < GROUPS; g++) {
                struct group_sending s;
                begun += group_sending(group_of(&rig, n, g), rig.id[3][g], &s) && s.sent > 0;
            }
        most = c.snapshots_installed == 0 && begun > most ? begun : most;
    }
    assert_int_equal(c.snapshots_installed, GROUPS);
    rig_run(&rig, 2000000);
    rig_check(&rig);
    verdict(&rig, 14);
    rig_end(&rig);
    return most;
}

static void test_snapshots_wait_for_memory(void **state)
{
    assert_int_equal(snapshots_at_a_time(1u << 30), GROUPS);
    assert_int_equal(snapshots_at_a_time(1u << 20), 1);
}

static uint64_t rows_of(struct process *p)
{
    struct tier *tier = process_tier(p);
    const struct tier_range all = {slice_str(""), slice_str("\xff\xff\xff\xff")};
    uint64_t bytes;
    tier->ops->sizes(tier, &all, 1, &bytes);
    return bytes;
}

/* Rows that are sent keep to the node's rate, which may change meanwhile: each stream comes to its
 * end, sent once. */
static void test_paced_snapshot(void **state)
{
    uint64_t sent = 0, installed = 0, begin_us, rate;
    struct groups_counters c;
    struct group_sending sending;
    bool seen = false;
    leave_node_behind();
    rate = rows_of(rig.p[1]) / 40;
    print_message("%llu bytes a second\n", (unsigned long long)rate);
    begin_us = world_now_us(rig.world);
    for (unsigned i = 1; i <= 2; i++)
        pace_set(&host_of(&rig, i)->on.node->moves, rate, process_mono_us(rig.p[i]));
    assert_int_equal(process_start(rig.p[3]), 0);
    for (unsigned i = 0; i < 300 && installed < GROUPS; i++) {
        rig_run(&rig, 250000);
        groups_counters(host_of(&rig, 3)->on.groups, &c);
        installed = c.snapshots_installed;
        for (unsigned n = 1; n <= 2; n++)
            for (unsigned g = 0; g < GROUPS; g++)
                if (group_sending(group_of(&rig, n, g), rig.id[3][g], &sending)) {
                    seen |= sending.sent > 0 && sending.sent < sending.total;
                    assert_true(sending.sent <= sending.total);
                    assert_true(sending.bytes_per_s < 4 * rate + 4000);
                }
    }
    uint64_t took_us = world_now_us(rig.world) - begin_us;
    print_message("%llu ms\n", (unsigned long long)took_us / 1000);
    assert_int_equal(installed, GROUPS);
    assert_true(seen);
    assert_true(took_us > 15000000); /* both lead one group or one leads both */
    assert_true(took_us < 60000000);
    rig_run(&rig, 2000000);
    rig_check(&rig);
    verdict(&rig, 14);
    for (unsigned i = 1; i <= 3; i++) {
        groups_counters(host_of(&rig, i)->on.groups, &c);
        sent += c.snapshots_sent;
    }
    assert_int_equal(sent, GROUPS);
    rig_end(&rig);
}

/* Nodes from `first` on begin slow snapshots of one index. Returns the leader of group 0. */
static unsigned begin_slow_copies(unsigned nodes, unsigned first)
{
    rig_start(&rig, 14, nodes);
    rig.often_flush = true;
    rig.value_bytes = 5000;
    rig_run(&rig, 1000000);
    for (unsigned i = first; i <= nodes; i++)
        process_die(rig.p[i], PROCESS_KILL);
    for (unsigned i = 1; i < first; i++)
        host_of(&rig, i)->on.groups->options.log_keep_bytes = 500;
    rig_run(&rig, 5000000);
    rig.loading = false;
    rig_run(&rig, 10000000); /* all is flushed */
    for (unsigned i = 1; i < first; i++) {
        host_of(&rig, i)->on.groups->options.log_pool_bytes = 64 << 20;
        host_of(&rig, i)->on.node->moves_given = true;
        pace_set(&host_of(&rig, i)->on.node->moves, 1000, process_mono_us(rig.p[i]));
    }
    for (unsigned i = first; i <= nodes; i++)
        assert_int_equal(process_start(rig.p[i]), 0);
    rig_run(&rig, 5000000);
    return leader_of(&rig, 0);
}

static void test_two_hold_the_same_entries(void **state)
{
    struct node *node = host_of(&rig, begin_slow_copies(5, 4))->on.node;
    rig.loading = true;
    rig_run(&rig, 5000000);
    rig.loading = false;
    rig_run(&rig, 3000000);
    uint64_t kept = node->log_kept;
    assert_true(kept > 0);
    assert_int_equal(log_holds_sum(node->log_holds, 4).weight, kept);
    assert_int_equal(log_holds_sum(node->log_holds, 5).weight, kept);
    node->grow_bytes = kept / 2 / NODE_GROW_PART;
    rig_run(&rig, 3000000);
    assert_in_range(node->log_kept, 0, kept / 4);
    rig_end(&rig);
}

static void test_spill_leaves_half(void **state)
{
    struct group *g = group_of(&rig, begin_slow_copies(3, 3), 0);
    struct node *node = g->shard->node;
    struct group_spilled s = {0};
    rig.loading = true;
    rig_run(&rig, 1000000);
    group_pins_end(g);
    group_pins_end(groups_find(g->of, 1));
    assert_true(group_pins_spill(g, &s, 10, UINT32_MAX));
    node->grow_bytes = 2 * s.kept.weight / NODE_GROW_PART; /* the limit is ten entries */
    assert_true(group_pins_spill(g, &s, 4, UINT32_MAX));
    assert_false(group_pins_spill(g, &s, 7, UINT32_MAX));
    node->grow_bytes = UINT64_MAX;
    node->large.memory_bytes = sizeof(struct group_log_entry) * 10 * 8;
    assert_true(group_pins_spill(g, &s, 4, UINT32_MAX));
    assert_false(group_pins_spill(g, &s, 7, UINT32_MAX));
    group_pins_spill(g, &s, 0, 0);
    rig_end(&rig);
}

static void assert_spill_weighs(struct group *g, struct group_spilled *s, uint64_t entries)
{
    uint64_t last = group_log_last(&g->log), weight = 0;
    for (uint64_t i = last - entries + 1; i <= last; i++)
        weight += group_log_entry(&g->log, i)->bytes + LOG_RECORD_HEADER_BYTES;
    group_pins_spill(g, s, entries, UINT32_MAX);
    assert_int_equal(s->kept.weight, weight);
}

/* The entries that wait count with their own sizes, whatever else is in the log. */
static void test_spill_counts_what_waits(void **state)
{
    struct group_spilled s = {0};
    rig_start(&rig, 14, 3);
    rig.often_flush = true;
    struct group *g = group_of(&rig, 1, 0);
    unsigned bases = 0;
    for (unsigned round = 0; round < 50; round++) {
        uint64_t base = g->log.state.base_index;
        rig_run(&rig, 100000);
        bases += g->log.state.base_index != base;
        uint64_t count = group_log_last(&g->log) - g->log.state.base_index;
        for (uint64_t entries = count / 2; entries <= count; entries++)
            assert_spill_weighs(g, &s, entries);
        for (uint64_t entries = count; entries > 0; entries--)
            assert_spill_weighs(g, &s, entries);
        group_pins_spill(g, &s, 0, 0);
    }
    assert_true(bases > 1);
    rig_end(&rig);
}

/* Heartbeats alone overfill the link, so a chunk is queued for minutes while answers arrive. */
static void test_queued_chunk_keeps_its_export(void **state)
{
    unsigned leader = begin_slow_copies(3, 3);
    struct group_sending sending;
    net_narrow(rig.net, leader, 3, 200);
    for (unsigned i = 0; i < 200; i++) {
        rig_run(&rig, 1000000);
        assert_true(group_sending(group_of(&rig, leader, 0), rig.id[3][0], &sending));
    }
    rig_end(&rig);
}

static void test_outage_ends_the_rates(void **state)
{
    const struct group *g = group_of(&rig, begin_slow_copies(3, 3), 0);
    struct group_copy copy;
    rig_run(&rig, 12000000);
    assert_true(group_copy(g, rig.id[3][0], &copy) && copy.copied_per_s > 0);
    process_die(rig.p[3], PROCESS_KILL);
    rig_run(&rig, 12000000);
    assert_true(group_copy(g, rig.id[3][0], &copy));
    assert_int_equal(copy.copied_per_s, 0);
    rig_end(&rig);
}

/* A chunk takes 1.5 s. The link between the two followers carries nothing else. */
static void test_repair_on_a_narrow_link(void **state)
{
    const uint64_t bytes_per_s = 700;
    rig_start(&rig, 14, 3);
    rig.often_flush = true;
    rig.value_bytes = 5000;
    rig_run(&rig, 3000000);
    rig.loading = false;
    rig_run(&rig, 10000000);
    unsigned leader = leader_of(&rig, 0), donor = leader % 3 + 1, receiver = donor % 3 + 1;
    if (leader_of(&rig, 1) != leader)
        group_transfer(group_of(&rig, leader_of(&rig, 1), 1), rig.id[leader][1]);
    rig_run(&rig, 1000000);
    struct group *g = group_of(&rig, receiver, 0);
    uint32_t generation = group_engine_partition(g)->generation;
    struct group_sending sending;
    net_narrow(rig.net, donor, receiver, bytes_per_s);
    group_repair_begin(g, rig.id[donor][0], donor);
    rig_run(&rig, 2000000);
    assert_true(group_sending(group_of(&rig, donor, 0), rig.id[receiver][0], &sending));
    rig_run(&rig, 2 * sending.total * 1000000 / bytes_per_s);
    assert_int_not_equal(group_engine_partition(g)->generation, generation);
    rig_end(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_busy_snapshot),
        cmocka_unit_test(test_slow_snapshot),
        cmocka_unit_test(test_snapshots_wait_for_memory),
        cmocka_unit_test(test_paced_snapshot),
        cmocka_unit_test(test_two_hold_the_same_entries),
        cmocka_unit_test(test_spill_leaves_half),
        cmocka_unit_test(test_spill_counts_what_waits),
        cmocka_unit_test(test_queued_chunk_keeps_its_export),
        cmocka_unit_test(test_outage_ends_the_rates),
        cmocka_unit_test(test_repair_on_a_narrow_link),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
