/* What Raft groups of real shards do while little goes wrong: sessions, reads, holds, and disks
 * that fail or fill up. */
#include "group/group_backlog.h"
#include "group/group_barrier.h"
#include "group/group_private.h"
#include "group_rig.h"
#include "node/shares.h"

static void test_quiet(void **state)
{
    rig_start(&rig, 1, 3);
    rig_run(&rig, 10000000);
    rig_settle(&rig);
    rig_check(&rig);
    verdict(&rig, 1);
    assert_true(rig.plain_done > 500);
    assert_true(rig.session_done > 100);
    assert_true(rig.reads > 200);
    rig_end(&rig);
}

static void test_one_voter(void **state)
{
    rig_start(&rig, 2, 1);
    rig_run(&rig, 5000000);
    process_die(rig.p[1], PROCESS_KILL);
    assert_int_equal(process_start(rig.p[1]), 0);
    for (uint16_t g = 0; g < GROUPS; g++) { /* further entries of that millisecond may follow */
        const struct engine_partition *p = engine_partition(host_of(&rig, 1)->on.engine, g);
        assert_true(p->stamp != 0);
        assert_true(p->judge_ms == hlc_wall_ms(p->stamp));
    }
    rig_run(&rig, 3000000);
    rig_settle(&rig);
    rig_check(&rig);
    verdict(&rig, 2);
    assert_true(rig.plain_done > 300);
    rig_end(&rig);
}

/* What a leader proposed and lost is answered as such when it leads again, and does not stand in
 * the way of what it proposes then, which has lower indexes. */
static void test_lost_and_won(void **state)
{
    rig_start(&rig, 7, 3);
    rig_run(&rig, 2000000);
    unsigned leader = leader_of(&rig, 0);
    for (unsigned i = 1; i <= 3; i++)
        if (i != leader) {
            net_block(rig.net, leader, i);
            net_block(rig.net, i, leader);
        }
    rig_run(&rig, 200000); /* it still leads, and nobody hears of it */
    rig.loading = false;
    rig_run(&rig, 1500000);
    uint64_t lost = rig.uncertain + rig.closed;
    net_heal(rig.net);
    rig_run(&rig, 500000); /* they lead, its log is cut */
    assert_true(rig.closed > lost + 20);
    for (unsigned g = 0; g < GROUPS; g++)
        if (leader_of(&rig, g) != leader)
            group_transfer(group_of(&rig, leader_of(&rig, g), g), leader * 100 + g);
    rig_run(&rig, 300000);
    assert_int_equal(leader_of(&rig, 0), leader);
    uint64_t done = rig.plain_done;
    rig.loading = true;
    rig_run(&rig, 500000);
    assert_int_equal(rig.uncertain, 0);
    assert_true(rig.plain_done > done + 20);
    rig_settle(&rig);
    rig_check(&rig);
    verdict(&rig, 7);
    rig_end(&rig);
}

/* The others may be given up as soon as the group of one is committed: a power cut does not bring
 * back the configuration that needs them. */
static void test_shrunk(void **state)
{
    for (uint64_t seed = 1; seed <= 8; seed++) {
        rig_start(&rig, seed, 3);
        rig_run(&rig, 2000000);
        rig.loading = false;
        rig_run(&rig, 1000000);
        unsigned leader = leader_of(&rig, 0);
        struct group_status status = {0};
        struct raft_config one = {0};
        raft_config_set(&one, leader * 100, leader, RAFT_VOTER);
        assert_int_equal(group_change(group_of(&rig, leader, 0), &one), 0);
        process_ready(rig.p[leader]);
        for (unsigned i = 0; i < 5000; i++) {
            group_status(group_of(&rig, leader, 0), &status);
            if (group_config(group_of(&rig, leader, 0))->count == 1 && status.raft.config_committed)
                break;
            rig_run(&rig, 100);
        }
        assert_true(status.raft.config_committed);
        process_die(rig.p[leader], PROCESS_POWERCUT);
        assert_int_equal(process_start(rig.p[leader]), 0);
        assert_int_equal(group_config(group_of(&rig, leader, 0))->count, 1);
        rig_end(&rig);
    }
}

/* A tail that can't be committed does not keep the node's log from being cut: it is written
 * forward, and found again. */
static void test_rewritten(void **state)
{
    struct group_status before, after;
    struct groups_counters counters;
    rig_start(&rig, 8, 3);
    rig_run(&rig, 2000000);
    unsigned leader = leader_of(&rig, 0);
    for (unsigned i = 1; i <= 3; i++) {
        net_block(rig.net, leader, i);
        net_block(rig.net, i, leader);
    }
    rig_run(&rig, 200000);
    rig.loading = false;
    rig_run(&rig, 1500000);
    group_status(group_of(&rig, leader, 0), &before);
    assert_true(before.raft.last_index > before.raft.commit);
    struct groups *gs = host_of(&rig, leader)->on.groups;
    struct env *env = process_env(rig.p[leader]);
    uint64_t lsn = env->ops->log_end_lsn(env);
    struct raft_config alone = {0};
    raft_config_set(&alone, 7001, leader, RAFT_VOTER);
    assert_int_equal(groups_destroy(gs, 1), 0);
    for (unsigned i = 0; i < 100 && groups_add(gs, 1, 7001, &alone) != 0; i++) {
        process_ready(rig.p[leader]);
        rig_run(&rig, 50000);
    }
    rig.loading = true; /* only there the log grows */
    for (unsigned i = 0; i < 60 && env->ops->log_end_lsn(env) < lsn + 1000000; i++)
        rig_run(&rig, 1000000);
    rig_run(&rig, 5000000);
    groups_counters(gs, &counters);
    assert_true(counters.copied >= before.raft.last_index - before.raft.commit);
    assert_true(groups_retain_lsn(gs) > lsn);
    process_die(rig.p[leader], PROCESS_POWERCUT);
    assert_int_equal(process_start(rig.p[leader]), 0);
    group_status(group_of(&rig, leader, 0), &after);
    assert_int_equal(after.state, GROUP_RUNNING);
    assert_int_equal(after.raft.last_index, before.raft.last_index);
    assert_int_equal(after.raft.last_term, before.raft.last_term);
    rig_end(&rig);
}

static unsigned reads_served, reads_failed;

static void on_counted(struct group_read *read, int st)
{
    reads_served += st == 0;
    reads_failed += st != 0;
}

/* Reads that were confirmed and wait to be served are bounded as well; who leads no more fails
 * them. */
static void test_many_reads(void **state)
{
    static struct group_read reads[1100];
    unsigned taken = 0;
    rig_start(&rig, 15, 3);
    rig_run(&rig, 2000000);
    rig.loading = false;
    rig_run(&rig, 1000000);
    struct group *g = group_of(&rig, leader_of(&rig, 0), 0);
    reads_served = reads_failed = 0;
    for (unsigned i = 0; i < 1100; i++) {
        reads[i].done = on_counted;
        list_node_init(&reads[i].link);
        taken += group_read(g, &reads[i]) == 0;
    }
    assert_int_equal(taken, limits.reads_max);
    for (unsigned i = 0; i < 100; i++)
        group_read_cancel(&reads[i]);
    assert_int_equal(group_read(g, &reads[1050]), 0);
    rig_run(&rig, 500000);
    assert_int_equal(reads_served, taken - 100 + 1);
    assert_int_equal(g->work->reads_count, 0);
    g->clock_index = UINT64_MAX; /* none can be served */
    assert_int_equal(group_read(g, &reads[0]), 0);
    rig_run(&rig, 200000);
    assert_int_equal(group_transfer(g, 0), 0);
    rig_run(&rig, 1000000);
    assert_int_equal(reads_failed, 1);
    rig_end(&rig);
}

static int get_fails(struct tier *tier, struct slice key, bool fill, struct buffer *out)
{
    return ST_IO;
}

static int iter_fails(struct tier *tier, struct tier_snapshot *snapshot, struct slice start,
                      struct slice end, unsigned flags, struct tier_iter **ret_iter)
{
    return ST_IO;
}

/* A disk that fails to read: for a moment, or for good. */
static void test_unreadable(void **state)
{
    for (unsigned good_again = 0; good_again < 2; good_again++) {
        struct group_status status;
        rig_start(&rig, 9, 3);
        rig.small_cache = rig.often_flush = true;
        rig_run(&rig, 2000000);
        process_die(rig.p[3], PROCESS_KILL); /* nothing is in memory */
        assert_int_equal(process_start(rig.p[3]), 0);
        struct tier *tier = process_tier(rig.p[3]);
        const struct tier_ops *ops = tier->ops;
        struct tier_ops failing = *ops;
        failing.get = get_fails;
        failing.iter = iter_fails;
        tier->ops = &failing;
        uint64_t works = process_stats(rig.p[3])->works;
        rig_run(&rig, 3000000);
        assert_true(process_stats(rig.p[3])->works - works <
                    500); /* it does not ask all the time */
        group_status(group_of(&rig, 3, 0), &status);
        assert_int_equal(status.state, GROUP_RUNNING);
        if (good_again)
            tier->ops = ops;
        rig_run(&rig, 7000000);
        tier->ops = ops;
        group_status(group_of(&rig, 3, 0), &status);
        assert_int_equal(status.state, good_again ? GROUP_RUNNING : GROUP_STOPPED);
        if (!good_again)
            assert_int_equal(status.error, ST_IO);
        rig.damaged = good_again ? 0 : 3;
        rig_settle(&rig);
        rig_check(&rig);
        verdict(&rig, 9);
        rig_end(&rig);
    }
}

static int bulk_fails(struct tier *tier, struct tier_bulk **ret_bulk)
{
    return ST_NOSPACE;
}

/* The node can't apply. Its followers keep their entries until together they exceed the share. */
static void check_sheds(unsigned process)
{
    struct groups *gs = host_of(&rig, process)->on.groups;
    struct node *node = gs->shard->node;
    uint64_t held = gs->backlog_bytes;
    assert_true(held > 0);
    node->large.memory_bytes = held;
    while (shares_limit(node, SHARE_UNAPPLIED) < held)
        node->large.memory_bytes += held;
    for (unsigned g = 0; g < GROUPS; g++)
        group_backlog_shed(group_of(&rig, process, g));
    assert_int_equal(gs->backlog_bytes, held);
    node->large.memory_bytes /= 2;
    rig_run(&rig, 1000000);
    assert_in_range(gs->backlog_bytes, 0, held / 2);
}

/* Where nothing can be flushed the table and what waits to be applied are bounded, too. */
static void test_full_table(void **state)
{
    rig_start(&rig, 10, 3);
    rig.value_bytes = VALUE_BYTES_MAX_HERE;
    rig.table_bytes = 2 << 20;
    rig.small_cache = true;
    for (unsigned i = 1; i <= 3; i++) {
        process_die(rig.p[i], PROCESS_KILL);
        assert_int_equal(process_start(rig.p[i]), 0);
    }
    rig_run(&rig, 3000000);
    struct tier *tier = process_tier(rig.p[3]);
    const struct tier_ops *ops = tier->ops;
    struct tier_ops failing = *ops;
    failing.bulk = bulk_fails;
    tier->ops = &failing;
    rig_run(&rig, 20000000);
    struct engine_stats stats;
    engine_stats(host_of(&rig, 3)->on.engine, &stats);
    assert_int_equal(engine_pressure(host_of(&rig, 3)->on.engine), 1000);
    assert_true(stats.table_bytes + stats.frozen_bytes < rig.table_bytes + (1 << 20));
    for (unsigned g = 0; g < GROUPS; g++) {
        struct group_status status;
        group_status(group_of(&rig, 3, g), &status);
        if (status.raft.role != RAFT_LEADER) /* who leads takes nothing more, and may be level */
            assert_true(status.raft.applied < status.raft.commit);
    }
    check_sheds(3);
    tier->ops = ops;
    rig.loading = false;
    rig_run(&rig, 60000000);
    rig_settle(&rig);
    rig_check(&rig);
    verdict(&rig, 10);
    assert_int_equal(engine_pressure(host_of(&rig, 3)->on.engine) < 1000, true);
    rig_end(&rig);
}

static int still_st;

static void on_still(struct group_hold *h, int st)
{
    still_st = st;
}

/* A leader that is held applies what is an entry, and nothing follows until it is released: then
 * all that waited is done, once. */
static void test_hold(void **state)
{
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct group_hold hold = {.still = on_still};
        rig_start(&rig, seed, 3);
        rig_run(&rig, 2000000);
        unsigned leader = leader_of(&rig, 0);
        struct group *g = group_of(&rig, leader, 0);
        list_node_init(&hold.link);
        still_st = 1;
        assert_int_equal(group_hold(g, &hold), 0);
        process_ready(rig.p[leader]);
        rig_run(&rig, 100000);
        assert_int_equal(still_st, 0);
        assert_int_equal(hold.index, group_applied(g));
        assert_int_equal(group_change(g, group_config(g)), ST_AGAIN);
        assert_int_equal(group_transfer(g, (leader % 3 + 1) * 100), ST_AGAIN);
        rig_run(&rig, 150000);
        assert_int_equal(group_applied(g), hold.index);
        still_st = 1;
        assert_int_equal(group_hold(g, &hold), 0); /* asked again */
        process_ready(rig.p[leader]);
        rig_run(&rig, 1000);
        assert_int_equal(still_st, 0);
        group_release(g, &hold);
        process_ready(rig.p[leader]);
        rig_run(&rig, 100000);
        assert_true(group_applied(g) > hold.index);
        rig_settle(&rig);
        rig_check(&rig);
        verdict(&rig, seed);
        rig_end(&rig);
    }
}

struct barrier {
    struct group_proposal proposal;
    struct group *group;
    int st; /* 1: it still waits */
};

static void on_barrier(struct group_proposal *p, int st, struct slice result)
{
    struct barrier *b = container_of(p, struct barrier, proposal);
    struct raft_status status;
    raft_status(group_raft(b->group), &status);
    assert_true(st != 0 || group_applied(b->group) == status.last_index);
    b->st = st;
}

/* A barrier outlasts an entry that brings the time and a hold, but not the leadership. */
static void test_barrier(void **state)
{
    enum { CLOCK, HOLD, CUT_OFF, CASES };
    for (unsigned kind = 0; kind < CASES; kind++) {
        struct group_hold hold = {.still = on_still};
        list_node_init(&hold.link);
        rig_start(&rig, 1, 3);
        rig_run(&rig, 2000000);
        unsigned leader = leader_of(&rig, 0);
        struct group *g = group_of(&rig, leader, 0);
        struct barrier b = {.proposal.done = on_barrier, .group = g, .st = 1};
        for (unsigned i = 1; kind == CUT_OFF && i <= 3; i++)
            if (i != leader)
                net_block(rig.net, leader, i);
        if (kind == HOLD) {
            assert_int_equal(group_hold(g, &hold), 0);
        } else {
            g->clock_wanted = true; /* as after a read of a key that has just expired */
            group_flush_entry(g);
            assert_false(group_settled(g));
        }
        assert_int_equal(group_barrier(g, &b.proposal), 0);
        process_ready(rig.p[leader]);
        rig_run(&rig, 100000);
        assert_int_equal(b.st, kind == CLOCK ? 0 : 1);
        group_release(g, &hold);
        process_ready(rig.p[leader]);
        rig_run(&rig, 3000000);
        assert_int_equal(b.st, kind == CUT_OFF ? ST_CLOSED : 0);
        net_heal(rig.net);
        rig_settle(&rig);
        rig_check(&rig);
        verdict(&rig, 1);
        rig_end(&rig);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_quiet),        cmocka_unit_test(test_one_voter),
        cmocka_unit_test(test_lost_and_won), cmocka_unit_test(test_shrunk),
        cmocka_unit_test(test_rewritten),    cmocka_unit_test(test_many_reads),
        cmocka_unit_test(test_unreadable),   cmocka_unit_test(test_full_table),
        cmocka_unit_test(test_hold),         cmocka_unit_test(test_barrier),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
