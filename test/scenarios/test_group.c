/* What Raft groups of real shards do while little goes wrong: sessions, reads,
 * clocks, snapshots, and disks that fail or fill up. */
#include "group/group_backlog.h"
#include "group/group_barrier.h"
#include "group/group_pins.h"
#include "group/group_private.h"
#include "group/group_repair.h"
#include "group/groups_messages.h"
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

/* The time of entries is the leader's wall clock, however far ahead the clock that orders events
 * is: after a crash it resumes at its reservation. */
static void test_entry_time(void **state)
{
    rig_start(&rig, 6, 3);
    rig_run(&rig, 3000000);
    for (unsigned i = 1; i <= 3; i++) {
        struct shard *s = host_of(&rig, i)->on.shard;
        s->hlc.last = hlc_stamp(s->now_ms + 15000, 0);
    }
    uint64_t done = rig.plain_done;
    rig_run(&rig, 3000000);
    assert_true(rig.plain_done > done + 100);
    for (unsigned g = 0; g < GROUPS; g++) {
        struct group_status status;
        group_status(group_of(&rig, leader_of(&rig, g), g), &status);
        uint64_t stamp_ms = hlc_wall_ms(status.applied_stamp);
        assert_in_range(stamp_ms, 1, process_wall_ms(rig.p[leader_of(&rig, g)]) + 1000);
    }
    rig_settle(&rig);
    rig_check(&rig);
    verdict(&rig, 6);
    rig_end(&rig);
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

/* --- one command or read, by hand --- */

struct hand {
    struct group_proposal proposal;
    struct group_read read;
    struct group *group;
    bool ended;
    int st, looks;
    uint64_t value;
};

static void hand_done(struct group_proposal *p, int st, struct slice result)
{
    struct hand *h = container_of(p, struct hand, proposal);
    h->ended = true;
    h->st = st;
    h->value = st == 0 ? bytes_get_u64(result.data) : 0;
}

static void hand_looks(struct group_read *read, int st)
{
    struct hand *h = container_of(read, struct hand, read);
    char name[24];
    struct record record;
    struct key key = counter_key(h->group, KEY_FADING, name);
    if (st == 0) {
        h->looks++;
        st = group_look(h->group, &key, &record);
    }
    if (st == ST_AGAIN && group_read(h->group, &h->read) == 0)
        return;
    h->ended = true;
    h->st = st;
    h->value = st == 0 ? counter_value(&record) : 0;
}

static int by_hand(struct rig *r, unsigned node, struct hand *h, bool reads)
{
    static const uint8_t command = KEY_FADING;
    *h = (struct hand){.group = group_of(r, node, 0)};
    h->proposal.done = hand_done;
    h->read.done = hand_looks;
    int st = reads ? group_read(h->group, &h->read)
                   : group_propose(h->group, &h->proposal, slice_make(&command, 1));
    process_ready(r->p[node]);
    for (unsigned i = 0; st == 0 && i < 100 && !h->ended; i++)
        rig_run(r, 10000);
    return st != 0 ? st : h->ended ? h->st : ST_TIMEOUT;
}

/* Nothing is written, and yet a row is gone when its time is over; once is enough for all. */
static void test_idle_expiry(void **state)
{
    struct hand hand;
    rig_start(&rig, 11, 3);
    rig_run(&rig, 2000000);
    rig.loading = false;
    rig_run(&rig, 1000000);
    unsigned leader = leader_of(&rig, 0);
    assert_int_equal(by_hand(&rig, leader, &hand, false), 0);
    assert_int_equal(by_hand(&rig, leader, &hand, true), 0);
    assert_int_equal(hand.value, 1);
    rig_run(&rig, FADE_MS * 1000);
    assert_int_equal(by_hand(&rig, leader, &hand, true), ST_NOTFOUND);
    assert_int_equal(hand.looks, 2);
    assert_int_equal(by_hand(&rig, leader, &hand, true), ST_NOTFOUND);
    assert_int_equal(hand.looks, 1);
    for (unsigned i = 1; i <= 3; i++) /* and it stays so, whoever leads */
        group_transfer(group_of(&rig, leader_of(&rig, 0), 0), i * 100), rig_run(&rig, 700000);
    assert_int_equal(by_hand(&rig, leader_of(&rig, 0), &hand, true), ST_NOTFOUND);
    rig_end(&rig);
}

static void clock_follow(unsigned node, unsigned other, int64_t ahead_ms)
{
    int64_t apart_ms = (int64_t)(process_wall_ms(rig.p[other]) - process_wall_ms(rig.p[node]));
    sim_clock_step(process_clock(rig.p[node]), world_now_us(rig.world),
                   (apart_ms + ahead_ms) * 1000);
}

/* A wall clock that is set an hour ahead moves nobody's time: its node leads no more. */
static void test_clock_ahead(void **state)
{
    rig_start(&rig, 12, 3);
    rig_run(&rig, 3000000);
    unsigned leader = leader_of(&rig, 0), other = leader % 3 + 1;
    uint64_t done = rig.plain_done;
    sim_clock_step(process_clock(rig.p[leader]), world_now_us(rig.world), 3600 * INT64_C(1000000));
    rig_run(&rig, 5000000);
    assert_true(leader_of(&rig, 0) != leader);
    assert_true(rig.plain_done > done + 200);
    group_transfer(group_of(&rig, leader_of(&rig, 0), 0), leader * 100); /* nor when it is asked */
    rig_run(&rig, 5000000);
    process_die(rig.p[leader], PROCESS_KILL); /* nor after a restart */
    assert_int_equal(process_start(rig.p[leader]), 0);
    rig_run(&rig, 5000000);
    struct group_status status;
    for (unsigned g = 0; g < GROUPS; g++) {
        group_status(group_of(&rig, other, g), &status);
        assert_true(hlc_wall_ms(status.applied_stamp) < process_wall_ms(rig.p[other]) + 5000);
    }
    rig_settle(&rig);
    rig_check(&rig);
    verdict(&rig, 12);
    rig_end(&rig);
}

/* ... and it stays so when one of those goes away by whom that was seen. */
static void test_clock_ahead_witness_gone(void **state)
{
    rig_start(&rig, 13, 3);
    rig_run(&rig, 3000000);
    unsigned bad = leader_of(&rig, 0), gone = bad % 3 + 1, other = gone % 3 + 1;
    sim_clock_step(process_clock(rig.p[bad]), world_now_us(rig.world), 8 * 3600 * INT64_C(1000000));
    rig_run(&rig, 3000000);
    process_die(rig.p[gone], PROCESS_KILL);
    rig_run(&rig, 30000000);
    for (unsigned g = 0; g < GROUPS; g++) /* it is asked to lead, and hands that on */
        group_transfer(group_of(&rig, other, g), rig.id[bad][g]);
    uint64_t done = rig.plain_done;
    rig_run(&rig, 5000000);
    assert_true(rig.plain_done > done + 100);
    for (unsigned g = 0; g < GROUPS; g++) {
        struct group_status status;
        assert_int_equal(leader_of(&rig, g), other);
        group_status(group_of(&rig, other, g), &status);
        assert_true(hlc_wall_ms(status.applied_stamp) < process_wall_ms(rig.p[other]) + 1000);
    }
    assert_int_equal(process_start(rig.p[gone]), 0);
    rig_settle(&rig);
    rig_check(&rig);
    rig_end(&rig);
}

/* ... and who has no replica any more, though its clock is the best, is no heir. */
static void test_clock_ahead_lost_heir(void **state)
{
    rig_start(&rig, 12, 3);
    rig_run(&rig, 3000000);
    unsigned leader = leader_of(&rig, 0), lost = leader % 3 + 1, heir = lost % 3 + 1;
    for (unsigned g = 1; g < GROUPS; g++) /* it is heard of, by other groups */
        group_transfer(group_of(&rig, leader_of(&rig, g), g), lost * 100 + g);
    assert_int_equal(groups_destroy(host_of(&rig, lost)->on.groups, 0), 0);
    clock_follow(lost, leader, 0);
    clock_follow(heir, leader, -300);
    rig_run(&rig, 12000000); /* until what was heard of its clock before is forgotten */
    leader = leader_of(&rig, 0);
    heir = 6 - lost - leader;
    sim_clock_step(process_clock(rig.p[leader]), world_now_us(rig.world), 3600 * INT64_C(1000000));
    rig_run(&rig, 5000000);
    assert_int_equal(leader_of(&rig, 0), heir);
    rig_end(&rig);
}

/* For six seconds the node takes only frames that are three seconds old, and have spent `queued_us`
 * of that in its own queue. Returns whether it then finds its clock wrong. */
static bool old_frames_alarm(uint64_t queued_us)
{
    rig_start(&rig, 12, 3);
    rig_run(&rig, 5000000);
    unsigned node = leader_of(&rig, 0), others[] = {node % 3 + 1, (node + 1) % 3 + 1};
    struct groups *gs = host_of(&rig, node)->on.groups;
    for (unsigned i = 0; i < 2; i++)
        process_die(rig.p[others[i]], PROCESS_KILL);
    for (unsigned i = 0; i < 60; i++) {
        const struct frame_head head = {.version = wire_versions.own,
                                        .cluster = gs->options.cluster,
                                        .from = others[i % 2],
                                        .to = node,
                                        .stamp = hlc_stamp(gs->shard->wall_ms - 3000, 0)};
        struct frame_writer frame = {0};
        groups_message_queued(gs, frame_finish(&frame, &head), gs->shard->now_us - queued_us);
        frame_writer_free(&frame);
        rig_run(&rig, 100000);
    }
    bool alarm = groups_clock_bad(gs);
    rig_end(&rig);
    return alarm;
}

/* Frames that wait for a busy shard are no sign of a wrong clock. */
static void test_clock_of_queued_frames(void **state)
{
    assert_true(old_frames_alarm(0));
    assert_false(old_frames_alarm(3000000));
}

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

/* Returns the most snapshots that a returning node with that memory has received at a time. */
static unsigned snapshots_at_a_time(uint64_t memory_bytes)
{
    struct groups_counters c = {0};
    unsigned most = 0;
    rig_start(&rig, 14, 3);
    rig.often_flush = true;
    rig.keep_bytes = 500;
    rig_run(&rig, 3000000);
    process_die(rig.p[3], PROCESS_KILL);
    rig_run(&rig, 20000000);
    rig.loading = false;
    rig_run(&rig, 10000000); /* all is flushed */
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
    rig_start(&rig, 14, 3);
    rig.often_flush = true;
    rig.keep_bytes = 500;
    rig_run(&rig, 3000000);
    process_die(rig.p[3], PROCESS_KILL);
    rig_run(&rig, 20000000);
    rig.loading = false;
    rig_run(&rig, 10000000); /* all is flushed */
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
        cmocka_unit_test(test_quiet),
        cmocka_unit_test(test_one_voter),
        cmocka_unit_test(test_slow_snapshot),
        cmocka_unit_test(test_snapshots_wait_for_memory),
        cmocka_unit_test(test_paced_snapshot),
        cmocka_unit_test(test_two_hold_the_same_entries),
        cmocka_unit_test(test_spill_leaves_half),
        cmocka_unit_test(test_queued_chunk_keeps_its_export),
        cmocka_unit_test(test_outage_ends_the_rates),
        cmocka_unit_test(test_repair_on_a_narrow_link),
        cmocka_unit_test(test_entry_time),
        cmocka_unit_test(test_lost_and_won),
        cmocka_unit_test(test_shrunk),
        cmocka_unit_test(test_rewritten),
        cmocka_unit_test(test_many_reads),
        cmocka_unit_test(test_hold),
        cmocka_unit_test(test_barrier),
        cmocka_unit_test(test_busy_snapshot),
        cmocka_unit_test(test_idle_expiry),
        cmocka_unit_test(test_clock_ahead),
        cmocka_unit_test(test_clock_ahead_witness_gone),
        cmocka_unit_test(test_clock_ahead_lost_heir),
        cmocka_unit_test(test_clock_of_queued_frames),
        cmocka_unit_test(test_unreadable),
        cmocka_unit_test(test_full_table),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
