/* Entries of commands: made by a leader from what was proposed in a turn, applied by every replica.
 *
 * Data of a RAFT_COMMAND entry (little endian):
 *
 *   u8 format | u64 stamp | u32 count
 *   | count x (16 bytes reserved, zero | u32 length | command)
 *
 * The cluster log's entries have format 1, and those of partitions 2, as do stored ones that may
 * hold collections. The layout is the same.
 *
 * The stamp is the time of these commands, for expiry too: the leader's wall clock unless that is
 * known to be off (groups_clock.c), and above all stamps before it in the log. It never comes from
 * the shard's hybrid logical clock, which resumes at its reservation after a crash and may be ahead
 * by that. An entry without commands only brings a time; a leader's first one is such, and reads
 * wait until it is applied, so that what one leader showed as expired the next one does not show
 * again.
 *
 * An entry is applied when every row that its commands need is in memory, found so in one pass
 * without a gap: nothing is evicted within a turn. The rows of a pass that found some missing are
 * fetched, then the next pass looks at all again. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/hlc.h"
#include "base/planted.h"
#include "base/status.h"
#include "group/group_backlog.h"
#include "group/group_barrier.h"
#include "group/group_pins.h"
#include "group/group_repair.h"
#include "node/node.h"
#include "store/engine_limit.h"

#define ENTRY_FORMAT       1
#define ENTRY_FORMAT_NEWER 2

/* --- proposing --- */

static void entry_begin(struct group *g)
{
    struct buffer *entry = &group_awake(g)->entry;
    g->work->entry_weight = g->work->entry_edits = 0;
    buffer_clear(entry);
    buffer_append_u8(entry,
                     g->id == g->shard->node->partitions ? ENTRY_FORMAT : ENTRY_FORMAT_NEWER);
    buffer_append_u64(entry, 0); /* the stamp */
    buffer_append_u32(entry, 0); /* the count */
}

/* Whether deleted directories leave no majority that takes commands (groups_messages.c). An entry
 * that can't commit would hold up the entries behind it, which reads may need.
 *
 * A leader whose own directory is deleted refuses clients' writes by shard_may_write(). In a
 * partition its other commands go on, since scans advance the time with one. */
static bool lacks_directories(const struct group *g)
{
    const struct groups_cluster *of = g->of->options.of;
    const struct raft_config *config = group_config(g);
    if (unlikely(node_deleted(g->shard->node)))
        return g->partition == g->shard->node->partitions; /* the cluster log */
    bool deleted = false;
    for (unsigned i = 0; of != NULL && i < config->count; i++)
        deleted |= of->deleted(g->shard, config->members[i].node);
    if (likely(!deleted))
        return false;
    unsigned there = 0;
    for (const struct raft_member *m = config->members; m < config->members + config->count; m++)
        there += raft_config_votes(config, m->id) && of->there(g->shard, m->node);
    return 2 * there <= raft_config_voters(config);
}

int group_propose(struct group *g, struct group_proposal *p, struct slice command)
{
    if (!g->leads || g->state != GROUP_RUNNING || g->doomed)
        return ST_CLOSED;
    if (command.len > GROUP_COMMAND_BYTES_MAX)
        return ST_LIMIT;
    if (shard_pressure_status(g->shard) != 0)
        return ST_AGAIN;
    if (g->work->entry_count == 0 && lacks_directories(g))
        return ST_AGAIN;
    if (unlikely(g->rare != NULL) && group_repair_pauses(g))
        return ST_AGAIN; /* it is about to hand over, and would not learn the result */
    if ((PLANTED(pin_paces_for_slow) && group_copies(g)) ||
        (PLANTED(pin_paces_for_still) && g->rare != NULL && g->rare->pins != NULL))
        return ST_AGAIN;
    struct group_work *w = group_awake(g);
    if (w->entry_count == GROUP_COMMANDS_MAX ||
        (w->entry_count > 0 && w->entry.len + command.len > GROUP_ENTRY_BYTES_SOFT))
        group_flush_entry(g);
    if (unlikely(g->held) && w->entry_count > 0 &&
        (w->entry_count == GROUP_COMMANDS_MAX ||
         w->entry.len + command.len > GROUP_ENTRY_BYTES_SOFT))
        return ST_AGAIN;
    if (unlikely(g->rare != NULL))
        group_pins_wrote(g, GROUP_COMMAND_HEAD_BYTES + command.len);
    if (w->entry_count == 0)
        entry_begin(g);
    buffer_append_u64(&w->entry, 0); /* reserved */
    buffer_append_u64(&w->entry, 0);
    buffer_append_u32(&w->entry, (uint32_t)command.len);
    buffer_append_slice(&w->entry, command);
    p->position = w->entry_count++;
    list_node_init(&p->link);
    list_push_back(&w->queued, &p->link);
    groups_busy(g->of, g);
    return 0;
}

void group_cancel(struct group_proposal *p)
{
    list_remove(&p->link); /* its place in the entry stays */
}

void group_finish(struct group *g, struct group_proposal *p, int st)
{
    list_remove(&p->link);
    p->st = st;
    p->result_len = 0;
    list_push_back(&g->of->finished, &p->link);
}

static void finish_all(struct group *g, struct list_head *list, int st)
{
    while (!list_empty(list))
        group_finish(g, list_entry(list_first(list), struct group_proposal, link), st);
}

void group_proposals_end(struct group *g, int queued_st, int waiting_st)
{
    finish_all(g, &g->work->barriers, queued_st);
    finish_all(g, &g->work->queued, queued_st);
    finish_all(g, &g->work->waiting, waiting_st);
    if (g->work->entry_count > 0)
        g->work->entry_count = 0;
}

/* The core gave the entry just proposed its index. */
void group_proposed(struct group *g, uint64_t index)
{
    uint64_t term = raft_term(g->raft);
    list_foreach (node, &g->work->queued) {
        struct group_proposal *p = list_entry(node, struct group_proposal, link);
        p->index = index;
        p->term = term;
    }
    list_splice_back(&g->work->waiting, &g->work->queued);
    if (g->clock_index == 0 || g->clock_wanted)
        g->clock_index = index;
    g->clock_wanted = false;
    group_scrub_proposed(g, index);
    g->of->counters.commands += g->work->entry_count;
    g->work->entry_count = 0;
}

/* Nothing is proposed now. */
static void entry_refused(struct group *g, int st)
{
    finish_all(g, &g->work->queued, st);
    g->work->entry_count = 0;
    g->clock_wanted = false;
    g->work->clock_refused_us = g->shard->now_us;
}

static uint64_t entry_stamp(struct group *g)
{
    uint64_t stamp = hlc_stamp(group_now_ms(g), 0);
    if (PLANTED(entry_time_reserved) && shard_has_stamps(g->shard))
        stamp = hlc_now(&g->shard->hlc, g->shard->now_ms);
    if (stamp < g->work->stamp_min)
        stamp = g->work->stamp_min;
    return stamp > g->log_stamp ? stamp : g->log_stamp + 1;
}

void group_reach_time(struct group *g, uint64_t stamp)
{
    uint64_t most_ms = group_now_ms(g) + GROUP_REACH_MS_MAX;
    if (g->leads && stamp > g->work->stamp_min && hlc_wall_ms(stamp) <= most_ms)
        group_awake(g)->stamp_min = stamp;
}

static int entry_propose(struct group *g)
{
    if (!g->leads)
        return ST_CLOSED;
    if (!groups_room(g->of, g->work->entry.len))
        return shard_room_lack(g->shard) == ST_NOSPACE ? ST_NOSPACE : ST_AGAIN;
    if (g->log_stamp >= GROUP_STAMP_MAX)
        return ST_NOSPACE;
    group_clock_hand_on(g); /* then the core refuses what is proposed meanwhile */
    bytes_put_u64(g->work->entry.data + 1, entry_stamp(g));
    bytes_put_u32(g->work->entry.data + 9, g->work->entry_count);
    struct slice data = buffer_slice(&g->work->entry);
    struct raft_event event = {.type = RAFT_PROPOSE, .propose = {.data = &data, .count = 1}};
    return group_step(g, &event);
}

int group_barrier(struct group *g, struct group_proposal *p)
{
    if (!g->leads || g->state != GROUP_RUNNING || g->doomed)
        return ST_CLOSED;
    CHECK(list_empty(&g->work->barriers));
    list_node_init(&p->link);
    list_push_back(&group_awake(g)->barriers, &p->link);
    groups_busy(g->of, g);
    return 0;
}

bool group_barrier_waits(const struct group *g)
{
    struct raft_status status;
    if (likely(list_empty(&g->work->barriers)) || !g->leads)
        return false;
    raft_status(g->raft, &status);
    return g->applied < status.last_index;
}

/* Sets the queued proposals aside while the barrier's owner makes an entry of its own. */
static void barrier_pass(struct group *g)
{
    struct group_work *w = g->work;
    struct group_proposal *p =
        list_entry(list_pop_front(&w->barriers), struct group_proposal, link);
    const struct buffer entry = w->entry;
    const unsigned count = w->entry_count;
    const uint64_t weight = w->entry_weight;
    struct list_head queued;
    list_init(&queued);
    list_splice_back(&queued, &w->queued);
    w->entry = (struct buffer){0};
    w->entry_count = 0;
    p->done(p, group_settled(g) ? 0 : ST_CLOSED, slice_make(NULL, 0));
    group_flush_entry(g);
    CHECK(w->entry_count == 0);
    buffer_free(&w->entry);
    w->entry = entry;
    w->entry_count = count;
    w->entry_weight = weight;
    w->entry_edits = 0;
    list_splice_back(&w->queued, &queued);
}

void group_flush_entry(struct group *g)
{
    if (unlikely(g->held) && g->leads)
        return;
    if (unlikely(!list_empty(&g->work->barriers)))
        barrier_pass(g);
    if (g->work->entry_count == 0) {
        bool wanted = g->clock_index == 0 || g->clock_wanted || group_scrub_wants_entry(g);
        if (!g->leads || !wanted)
            return;
        entry_begin(g);
    }
    int st = entry_propose(g);
    if (st != 0)
        entry_refused(g, st);
    if (g->work->entry.cap > GROUP_ENTRY_BYTES_SOFT)
        buffer_free(&g->work->entry);
}

/* --- rows --- */

/* All that the entry waits for has come, or has failed. */
static void on_rows(struct cold_rows *rows, int st)
{
    struct group *g = container_of(rows, struct group_work, rows)->group;
    if (group_heals(g, st)) {
        group_repair_block(g);
    } else if (st != 0) {
        g->row_failures += !g->resting;
        if (st == ST_CORRUPT || g->row_failures >= GROUP_READ_FAILURES_MAX)
            group_stop(g, st, "a row can't be read");
        else
            group_rest(g, st, "rows"); /* fetched again behind it */
    }
    groups_busy(g->of, g);
}

struct key group_key(const struct group *g, uint32_t keyspace, struct slice bytes)
{
    return (struct key){
        .bytes = bytes,
        .hash = key_hash(g->shard->node->hash_seed, keyspace, bytes),
        .keyspace = keyspace,
        .partition = g->partition,
    };
}

void group_need(struct group_apply *apply, const struct key *key)
{
    struct group *g = apply->group;
    struct cold_rows *rows = &group_awake(g)->rows;
    CHECK(key->partition == g->partition);
    if (unlikely(g->of->keeper != NULL) && g->of->keeper != g) {
        struct record record;
        apply->missing += engine_peek(g->shard->engine, key, &record) == ST_COLD;
        return;
    }
    rows->done = on_rows;
    apply->missing += group_applies_own(apply) ? cold_rows_ask(rows, g->shard->engine, key)
                                               : group_backlog_ask(g, key);
    if (unlikely(g->of->keeper == g) && !g->work->large.yields_rows)
        engine_fetch_urge(g->shard->engine, key);
}

static inline int get(struct group_apply *apply, const struct key *key, bool reads,
                      struct record *ret_record)
{
    struct engine *e = apply->group->shard->engine;
    struct record record;
    CHECK(key->partition == apply->group->partition);
    int st = reads ? engine_get(e, key, &record) : engine_look(e, key, &record);
    CHECK(st != ST_COLD); /* prepare() must have asked for it */
    if (st != 0 || !record_live(&record, apply->now_ms))
        return ST_NOTFOUND;
    *ret_record = record;
    return 0;
}

int group_get(struct group_apply *apply, const struct key *key, struct record *ret_record)
{
    return get(apply, key, false, ret_record);
}

int group_get_read(struct group_apply *apply, const struct key *key, struct record *ret_record)
{
    return get(apply, key, true, ret_record);
}

/* Every replica writes the same record: actor, counter and stamp come from the log alone. The
 * counter is the entry's index, and no count of what was written: a command for a keyspace that was
 * dropped meanwhile may find its rows here, and not there (machine/machine.h), and replicas are
 * compared with their counters. */
static inline void stamp_record(struct group_apply *apply, const struct key *key,
                                struct record *put)
{
    struct group *g = apply->group;
    CHECK(key->partition == g->partition);
    put->actor = NODE_ACTOR_GROUP;
    put->counter = apply->index;
    put->stamp = apply->stamp;
    engine_partition(g->shard->engine, g->partition)->counter = apply->index;
    g->rows_used++;
    metrics_add(&g->shard->writes, 1);
}

void group_write(struct group_apply *apply, const struct key *key, const struct record *record)
{
    struct group *g = apply->group;
    if (unlikely(record->flags & RECORD_TYPED))
        shard_mark_row(g->shard, record);
    if (record->flags & RECORD_TOMBSTONE)
        node_ask_reserve(g->shard->node);
    struct record put = *record;
    stamp_record(apply, key, &put);
    engine_put(g->shard->engine, key, &put);
    shard_tell_watchers(g->shard, key);
}

void group_edit(struct group_apply *apply, const struct key *key, const struct record *base,
                const struct edit *edit)
{
    struct record put = *base;
    stamp_record(apply, key, &put);
    engine_edit(apply->group->shard->engine, key, &put, edit);
    shard_tell_watchers(apply->group->shard, key);
}

void group_put(struct group_apply *apply, const struct key *key, struct slice value,
               uint64_t expire_ms)
{
    const struct record record = record_make(value, expire_ms, false);
    group_write(apply, key, &record);
}

void group_delete(struct group_apply *apply, const struct key *key)
{
    group_write(apply, key, &(struct record){.flags = RECORD_TOMBSTONE});
}

bool group_applies_own(const struct group_apply *apply)
{
    const struct group *g = apply->group;
    return g->leads && apply->term == raft_term(g->raft);
}

uint64_t group_applying_writer(const struct group *g)
{
    const struct group_apply *apply = g->of->applying;
    if (apply == NULL || apply->group != g || list_empty(&g->work->waiting))
        return 0;
    const struct group_proposal *p =
        list_entry(list_first(&g->work->waiting), struct group_proposal, link);
    bool same =
        p->index == apply->index && p->term == apply->term && p->position == apply->position;
    return same ? p->writer : 0;
}

/* Leaders before it applied no entry of a time behind term_after_ms while they led. */
bool group_led_at(const struct group *g, uint64_t ms)
{
    return g->leads && g->applied_term == raft_term(g->raft) && ms > g->term_after_ms;
}

/* --- applying --- */

static int entry_open(struct slice *data, struct group_apply *apply, uint32_t *ret_count)
{
    if (data->len < GROUP_ENTRY_HEAD_BYTES)
        return ST_CORRUPT;
    if (data->data[0] != ENTRY_FORMAT && data->data[0] != ENTRY_FORMAT_NEWER)
        return ST_VERSION;
    apply->stamp = bytes_get_u64(data->data + 1);
    apply->now_ms = hlc_wall_ms(apply->stamp);
    *ret_count = bytes_get_u32(data->data + 9);
    *data = slice_make(data->data + GROUP_ENTRY_HEAD_BYTES, data->len - GROUP_ENTRY_HEAD_BYTES);
    return *ret_count <= GROUP_COMMANDS_MAX ? 0 : ST_CORRUPT;
}

static int command_next(struct slice *data, struct slice *ret_command)
{
    if (data->len < GROUP_COMMAND_HEAD_BYTES)
        return ST_CORRUPT;
    uint32_t len = bytes_get_u32(data->data + 16);
    if (data->len - GROUP_COMMAND_HEAD_BYTES < len)
        return ST_CORRUPT;
    if (bytes_get_u64(data->data) != 0) /* reserved */
        return ST_VERSION;
    *ret_command = slice_make(data->data + GROUP_COMMAND_HEAD_BYTES, len);
    size_t all = GROUP_COMMAND_HEAD_BYTES + len;
    *data = slice_make(data->data + all, data->len - all);
    return 0;
}

void group_mark_directory(struct group *g, struct slice entry)
{
    if (entry.len >= GROUP_ENTRY_HEAD_BYTES && entry.data[0] > GROUP_ENTRY_FORMAT_FIRST)
        shard_upgrade_directory(g->shard);
}

/* Whether it is all well formed, and all rows are in memory: 0, ST_COLD (they are being fetched),
 * ST_CORRUPT, ST_VERSION. */
static int prepare(struct group *g, struct group_apply *apply, struct slice data, uint32_t count)
{
    struct group_machine *machine = group_machine(g);
    for (uint32_t i = 0; i < count; i++) {
        struct slice command;
        int st = command_next(&data, &command);
        if (st != 0)
            return st;
        unsigned missing = apply->missing; /* NOLINT(clang-analyzer-deadcode.DeadStores): planted */
        apply->position = i;
        machine->prepare(machine, apply, command);
        if (PLANTED(entry_half_applied) && missing == 0 && apply->missing > 0 &&
            i > g->work->half) {
            group_awake(g)->half = i; /* what precedes it is all there: no need to wait */
            return ST_LIMIT;
        }
    }
    if (data.len != 0)
        return ST_CORRUPT;
    return apply->missing > 0 ? ST_COLD : 0;
}

/* The proposal made here that this command is, or NULL. */
static struct group_proposal *proposal_of(struct group *g, uint64_t index, uint64_t term,
                                          unsigned position)
{
    for (struct list_node *node; (node = list_first(&g->work->waiting)) != NULL;) {
        struct group_proposal *p = list_entry(node, struct group_proposal, link);
        if (p->index > index || (p->index == index && p->term == term && p->position > position))
            return NULL;
        if (p->index == index && p->term == term && p->position == position)
            return p;
        /* Another entry has its place (or a snapshot went past it). */
        group_finish(g, p, p->index < index ? ST_UNCERTAIN : ST_CLOSED);
    }
    return NULL;
}

void group_proposals_passed(struct group *g, uint64_t index)
{
    list_foreach_safe (node, spare, &g->work->waiting) {
        struct group_proposal *p = list_entry(node, struct group_proposal, link);
        if (p->index <= index)
            group_finish(g, p, ST_UNCERTAIN);
    }
}

/* The first entry of its term is committed: every leader from now on has it, and behind it no entry
 * of a term before. So what was proposed in those, and has not come yet, never will. */
static void term_begun(struct group *g, uint64_t index, uint64_t term)
{
    g->applied_term = term;
    g->term_after_ms = hlc_wall_ms(g->applied_stamp);
    list_foreach_safe (node, spare, &g->work->waiting) {
        struct group_proposal *p = list_entry(node, struct group_proposal, link);
        if (p->term < term)
            group_finish(g, p, p->index < index ? ST_UNCERTAIN : ST_CLOSED);
    }
}

static void apply_commands(struct group *g, struct group_apply *apply, struct slice data,
                           uint32_t first, uint32_t end)
{
    struct group_machine *machine = group_machine(g);
    struct buffer *result = &g->of->result;
    g->of->applying = apply;
    for (uint32_t i = 0; i < end; i++) {
        struct slice command;
        CHECK(command_next(&data, &command) == 0); /* prepare() has seen it */
        apply->position = i;
        if (i < first)
            continue;
        size_t at = result->len;
        machine->apply(machine, apply, command, result);
        if (unlikely(apply->damaged)) {
            result->len = at;
            break;
        }
        struct group_proposal *p = proposal_of(g, apply->index, apply->term, i);
        if (p == NULL) { /* it was not proposed here, so nobody needs the result */
            result->len = at;
            continue;
        }
        group_finish(g, p, 0);
        p->stamp = apply->stamp;
        p->result_at = at;
        p->result_len = result->len - at;
    }
    g->of->applying = NULL;
}

/* 0; ST_COLD: not yet, not at all. */
static int apply_entry(struct group *g, const struct raft_entry *entry)
{
    struct engine_partition *p = engine_partition(g->shard->engine, g->partition);
    struct group_apply apply = {.group = g, .index = entry->index, .term = entry->term};
    struct slice data = entry->data;
    uint32_t count = 0;
    uint32_t from = g->work->half; /* NOLINT(clang-analyzer-deadcode.DeadStores): planted */
    int st = entry->type == RAFT_COMMAND ? entry_open(&data, &apply, &count) : 0;
    if (st == 0 && entry->type == RAFT_COMMAND)
        st = prepare(g, &apply, data, count);
    if (st == ST_LIMIT && PLANTED(entry_half_applied)) {
        apply_commands(g, &apply, data, from, g->work->half);
        return ST_COLD;
    }
    if (st != 0)
        return st;
    if (entry->term > g->applied_term)
        term_begun(g, entry->index, entry->term);
    if (entry->type == RAFT_COMMAND) {
        apply_commands(g, &apply, data, g->work->half, count);
        if (unlikely(apply.damaged)) {
            group_stop(g, ST_CORRUPT, "a row differs from the leader's");
            return ST_CORRUPT;
        }
        if (g->work->half > 0)
            g->work->half = 0;
        g->applied_stamp = apply.stamp;
        p->judge_ms = group_judge_ms(apply.stamp);
        if (p->unflushed_stamp == 0)
            p->unflushed_stamp = apply.stamp;
    }
    proposal_of(g, entry->index, entry->term, GROUP_COMMANDS_MAX); /* those it took the place of */
    uint64_t index = entry->index;
    if (PLANTED(applied_index_apart))
        index++;
    /* With the puts, in one turn: a flush takes both or neither. */
    engine_partition_moved(g->shard->engine, g->partition, index, g->applied_stamp);
    g->applied = entry->index;
    g->row_failures = 0;
    g->of->counters.applied++;
    return 0;
}

/* The next committed entry: from the core's memory or read back from the log. */
static int next_entry(struct group *g, struct raft_entry *ret_entry)
{
    uint64_t index = g->applied + 1;
    unsigned count;
    int st = raft_entry(g->raft, index, ret_entry);
    if (st != ST_NOTFOUND)
        return st;
    return group_log_entries(&g->log, index, g->commit, GROUP_APPLY_BYTES_TURN, ret_entry, 1,
                             &count);
}

void group_apply_ready(struct group *g)
{
    uint64_t before = g->applied, bytes = 0;
    int st = 0;
    if (unlikely(g->rare != NULL) && (group_snapshot_installing(g) || group_repair_holds(g)))
        return;
    if (unlikely(g->pressed) && g->of->keeper != NULL && g->of->keeper != g)
        return;
    while (g->applied < g->commit && g->work->rows.left == 0 && st == 0 && !group_scrub_holds(g)) {
        struct raft_entry entry;
        if (shard_pressure_status(g->shard) != 0) { /* the table is full: once it is flushed */
            g->of->pressed = g->pressed = true;
            break;
        }
        if (g->applied - before >= GROUP_APPLY_ENTRIES_TURN || bytes >= GROUP_APPLY_BYTES_TURN) {
            groups_busy(g->of, g);
            break;
        }
        st = next_entry(g, &entry);
        if (st != 0)
            break;
        bytes += entry.data.len;
        st = apply_entry(g, &entry);
    }
    if (st != 0 && st != ST_AGAIN && st != ST_COLD) {
        group_stop(g, st, "an entry is not what this version can apply");
        return;
    }
    if (unlikely(st == ST_COLD))
        group_rows_awaited(g);
    group_scrub_applied(g);
    if (g->applied > before)
        group_step(g, &(struct raft_event){.type = RAFT_APPLIED, .applied = g->applied});
}

/* --- the callbacks --- */

void group_deliver(struct groups *gs)
{
    struct buffer results = gs->result; /* a callback may make new ones */
    gs->result = (struct buffer){0};
    struct list_head finished;
    list_init(&finished);
    list_splice_back(&finished, &gs->finished);
    for (struct list_node *node; (node = list_pop_front(&finished)) != NULL;) {
        struct group_proposal *p = list_entry(node, struct group_proposal, link);
        p->done(p, p->st, slice_make(results.data + p->result_at, p->result_len));
    }
    if (gs->result.cap == 0 && results.cap <= GROUP_ENTRY_BYTES_SOFT) {
        buffer_clear(&results);
        gs->result = results; /* its memory serves again */
        return;
    }
    buffer_free(&results);
}
