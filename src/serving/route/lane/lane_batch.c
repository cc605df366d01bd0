#include "route/lane/lane_batch.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/planted.h"
#include "call/call_collection.h"
#include "call/limits.h"
#include "call/weight.h"
#include "command/admit_size.h"
#include "command/atomic/eval.h"
#include "command/atomic/overlay_rows.h"
#include "machine/machine_history.h"
#include "machine/machine_writes.h"
#include "machine/requests.h"
#include "node/hits.h"
#include "route/item_script.h"
#include "route/lane/lane_floats.h"
#include "route/lane/lane_keys.h"
#include "route/reach.h"
#include "route/serve/serve.h"
#include "route/txn/txn.h"

/* A key's largest overhead in the command, beyond its name and value: in MACHINE_ROWS, and as SET.
 */
#define ROW_BYTES           40
#define SET_BYTES           80
#define WASTED_BYTES_MAX    (16u << 10) /* see patches_need_new_batch() */
#define TINY_CONDITIONS_MAX 4           /* replaces MACHINE_CONDITIONS_MAX with debug-tiny-nodes */

struct run { /* one run of one request */
    struct overlay_rows rows;
    struct lane_batch *batch;
    const struct lane_request *request;
    struct reruns *reruns;
    enum lane_outcome outcome;
    bool locks;            /* some keys of the partition are locked */
    bool remembers;        /* the request is numbered, and its reply is to be kept */
    bool broken;           /* a watched key has changed */
    bool sets_sums;        /* it is logged as commands: lane_floats.h */
    unsigned added;        /* rows added to batch->stamps */
    uint64_t loaded_bytes; /* of their values */
};

/* --- the group's rows --- */

static struct run *run_of(struct overlay_rows *rows)
{
    return container_of(rows, struct run, rows);
}

/* Only the first obstacle counts: after it, a script no longer sees the real rows. */
static void stop(struct run *run, enum lane_outcome outcome)
{
    if (!run->rows.missed)
        run->outcome = outcome;
    run->rows.missed = true;
}

static void stop_cold(struct run *run, const struct key *key)
{
    stop(run, LANE_COLD);
    cold_keys_add(&run->batch->cold, key);
}

/* Returns 0, or ST_NOTFOUND if the row is absent or unavailable. The latter stops the run. */
static int row_look(struct run *run, const struct key *key, bool reads, struct record *ret_record)
{
    struct lane_batch *b = run->batch;
    if (key->partition != group_id(b->group)) {
        stop(run, LANE_LEAVES);
        return ST_NOTFOUND;
    }
    int st = (reads ? group_look_read : group_look)(b->group, key, ret_record);
    if (st == ST_COLD)
        stop_cold(run, key);
    else if (st == ST_AGAIN || (st == 0 && !record_live(ret_record, b->now_ms)))
        stop(run, LANE_LATE); /* rows expire by the log's time, which is behind the clock */
    uint64_t due_ms = st == 0 ? record_fields_due_ms(ret_record) : 0;
    if (unlikely(due_ms != 0) && due_ms <= b->now_ms && !PLANTED(field_lane_unlogged))
        b->logged = true; /* the entry's time keeps the fields expired at later leaders */
    return st == 0 ? 0 : ST_NOTFOUND;
}

static void lock_look(struct run *run, const struct key *key)
{
    struct lane_batch *b = run->batch;
    uint8_t name[MACHINE_LOCK_NAME_BYTES];
    struct key lock = machine_lock_key(b->group, key, name);
    struct record row;
    int st = group_look(b->group, &lock, &row);
    if (st == ST_COLD)
        stop_cold(run, &lock);
    else if (st == 0 && !run->rows.missed && machine_txn_holder(row.value, &b->holder))
        stop(run, LANE_LOCKED);
}

static void below_reach(struct overlay_rows *rows, unsigned db, const struct key *key)
{
    struct run *run = run_of(rows);
    struct lane_batch *b = run->batch;
    struct record record;
    b->reached += !rows->missed;
    if (overlay_get(b->stamps, key, &record))
        return;
    int st = row_look(run, key, false, &record);
    const struct record stamp = {.stamp = machine_version_of(st, &record)};
    if (run->locks && key->partition == group_id(b->group) && !PLANTED(script_lock_ignored))
        lock_look(run, key);
    if (rows->missed)
        return;
    overlay_put(b->stamps, key, &stamp);
    run->added++;
    run->loaded_bytes += st == 0 && !key->header_only ? record.value.len : 0;
}

static int below_read(struct overlay_rows *rows, const struct key *key, struct record *ret_record)
{
    return row_look(run_of(rows), key, true, ret_record);
}

static int below_read_node(struct overlay_rows *rows, const struct key *key,
                           struct record *ret_record)
{
    struct run *run = run_of(rows);
    int st =
        call_node_look(run->batch->front->shard->engine, key, &rows->place.tier_reads, ret_record);
    if (st == ST_COLD)
        stop_cold(run, key);
    run->batch->reached += !rows->missed;
    return st;
}

static const char *below_key(struct overlay_rows *rows, unsigned db, struct slice bytes,
                             struct key *ret_key)
{
    struct run *run = run_of(rows);
    if (machine_key_in(run->batch->front->reach->machine, NULL, &run->request->opened, db, bytes,
                       ret_key))
        return NULL;
    stop(run, LANE_LEAVES);
    return "ERR the key is not of this lane"; /* no client gets the reply of a stopped run */
}

static int below_list(struct overlay_rows *rows, const struct key_query *query,
                      struct key_page *ret_page)
{
    struct run *run = run_of(rows);
    struct lane_batch *b = run->batch;
    if (query->partition < 0)
        stop(run, LANE_LEAVES);
    if (query->partition < 0 || run->outcome == LANE_LEAVES) /* the home may be another partition */
        return ST_AGAIN;
    int st = lane_keys_get(b->item, b->group, query, ret_page);
    if (st == ST_AGAIN || run->locks || (!b->drained && !PLANTED(home_list_undrained))) {
        stop(run, LANE_LISTS);
        return ST_AGAIN;
    }
    b->logged = true;
    return st;
}

/* An expired row is no reason to stop, as the batch is logged. In a cache there is always one. */
static int below_read_listed(struct overlay_rows *rows, const struct key *key,
                             struct record *ret_record)
{
    int st = group_look(run_of(rows)->batch->group, key, ret_record);
    if (st == ST_COLD)
        stop_cold(run_of(rows), key);
    return st == 0 ? 0 : ST_NOTFOUND;
}

static int below_census(struct overlay_rows *rows, const struct census_query *query,
                        struct slice *ret_answers)
{
    stop(run_of(rows), LANE_LEAVES);
    return ST_AGAIN;
}

static const struct overlay_below group_below = {.read = below_read,
                                                 .read_node = below_read_node,
                                                 .reach = below_reach,
                                                 .key = below_key,
                                                 .list = below_list,
                                                 .read_listed = below_read_listed,
                                                 .census = below_census};

static void gate_look(struct run *run)
{
    struct lane_batch *b = run->batch;
    struct machine_gate opened = {0};
    uint8_t name[2];
    struct key gate = machine_gate_key(b->group, name);
    enum machine_outcome outcome = machine_open(b->group, b->keyspace, b->incarnation);
    run->locks = outcome == MACHINE_LOCKED;
    if (!group_settled(b->group))
        stop(run, LANE_LATE);
    else if (outcome == MACHINE_COLD)
        stop_cold(run, &gate);
    else if (outcome == MACHINE_STALE || outcome == MACHINE_NEW)
        stop(run, outcome == MACHINE_STALE ? LANE_STALE : LANE_NEW);
    else if (machine_gate_look(b->group, &opened) == 0)
        b->history = machine_history_find(&opened, b->keyspace).id != 0;
    if (outcome == MACHINE_LOCKED && group_settled(b->group) && b->history && opened.drains) {
        b->holder = (struct machine_txn){0};
        stop(run, LANE_LOCKED);
    }
}

/* --- numbered requests --- */

static struct key session_key(const struct request_rows *rows, uint32_t keyspace,
                              struct slice bytes)
{
    const struct run *run = rows->ctx;
    return group_key(run->batch->group, keyspace, bytes);
}

static int session_get(const struct request_rows *rows, const struct key *key,
                       struct record *ret_record)
{
    struct run *run = rows->ctx;
    if (overlay_get(run->batch->sessions, key, ret_record))
        return 0;
    return row_look(run, key, false, ret_record);
}

static void session_put(const struct request_rows *rows, const struct key *key, struct slice value,
                        uint64_t expire_ms)
{
    const struct run *run = rows->ctx;
    const struct record record = record_make(value, expire_ms, false);
    overlay_put(run->batch->sessions, key, &record);
}

static struct request_rows sessions_of(struct run *run)
{
    return (struct request_rows){.key = session_key,
                                 .get = session_get,
                                 .put = session_put,
                                 .ctx = run,
                                 .now_ms = run->batch->now_ms,
                                 .partition = (uint16_t)group_id(run->batch->group)};
}

/* Returns false if the request must not run: the run was stopped, or its result has been
 * appended. */
static bool number_is_fresh(struct run *run, const struct machine_request *q, struct buffer *result)
{
    const struct request_rows rows = sessions_of(run);
    struct request_needs needs;
    struct record record;
    requests_need(&rows, q, &needs);
    for (size_t i = 0; i < ARRAY_SIZE(needs.keys); i++)
        session_get(&rows, &needs.keys[i], &record);
    return !run->rows.missed && requests_judge(&rows, q, q->hash, result) == MACHINE_FRESH;
}

static void number_keep(struct run *run, const struct machine_request *q)
{
    const struct request_rows rows = sessions_of(run);
    requests_keep(&rows, q, q->hash, q->result, false);
    machine_write_request(&run->batch->requests, q);
    run->batch->logged = true;
}

/* --- a request --- */

/* An EXEC continues after a cold row, so that one run finds those of all its commands. */
static bool goes_on(const struct run *run)
{
    return !run->rows.missed ||
           (run->outcome == LANE_COLD && run->request->opened.op == MACHINE_EXEC);
}

static void run_plain(struct run *run, const struct machine_item *item)
{
    struct machine *m = run->batch->front->reach->machine;
    const struct call_key *keys = (const struct call_key *)(const void *)m->keys.data;
    struct call call;
    bool headers = command_reads_headers(item->command, item->argv, item->argc);
    for (size_t k = 0; k < m->keys.len / sizeof(*keys); k++) {
        struct key key = keys[k].key;
        key.header_only = headers;
        below_reach(&run->rows, item->db, &key);
    }
    if (goes_on(run))
        machine_run_item(m, &run->rows.place, item, run->batch->now_ms, &call);
}

static void run_script(struct run *run, const struct machine_item *item)
{
    struct lane_batch *b = run->batch;
    struct caller caller;
    item_script_run(b->front, b->front->reach->machine, item,
                    lane_request_caller(b->front, run->request, &caller), b->now_ms, &run->rows,
                    &b->notices);
}

/* Runs one command and appends its reply to `result`. */
static void run_command(struct run *run, const struct machine_item *item, struct buffer *result)
{
    if (item->command->flags & CMD_SCRIPT)
        run_script(run, item);
    else
        run_plain(run, item);
    machine_reply_move(run->batch->front->reach->machine, result);
}

/* The version that WATCH would get now. */
static uint64_t version_of(struct run *run, const struct key *key)
{
    const struct lane_batch *b = run->batch;
    struct record record = {0};
    below_reach(&run->rows, b->db, key);
    if (overlay_get(b->writes, key, &record) && !PLANTED(lane_watch_overlooked))
        return record_live(&record, b->now_ms) ? UINT64_MAX - 1 : 0; /* no watch has that stamp */
    return overlay_get(b->stamps, key, &record) ? record.stamp : 0;
}

static bool watches_hold(struct run *run)
{
    const struct machine_opened *o = &run->request->opened;
    struct reader r = o->rest;
    bool hold = true;
    for (unsigned n = 0; n < o->conditions; n++) {
        struct machine_condition c;
        struct key key;
        CHECK(machine_next_condition(&r, &c)); /* validated by lane_request_open() */
        CHECK(below_key(&run->rows, c.db, c.key, &key) == NULL);
        key.header_only = true;
        hold &= version_of(run, &key) == c.stamp;
    }
    return hold;
}

/* Whether an EXEC stops for its weight so far (call/weight.h). Cold rows can only add to that,
 * unless a script has gone another way for lack of them. */
static bool stops_heavy(struct run *run, uint64_t written_before, size_t reply_bytes)
{
    struct lane_batch *b = run->batch;
    uint64_t bytes = run->loaded_bytes + overlay_bytes(b->writes) + 2 * reply_bytes;
    if (likely(bytes <= written_before) ||
        bytes - written_before <= weight_bytes_max(b->front->node))
        return false;
    if (goes_on(run) && !run->request->scripts)
        run->rows.missed = false;
    weight_refusal(b->front->node, weight_bytes_max(b->front->node), true, b->refusal);
    stop(run, LANE_REFUSED);
    return true;
}

/* Each command has its own limits. They also apply to the whole EXEC, unless an entry could hold
 * it, where it would run without them. */
static void run_exec(struct run *run, struct buffer *result)
{
    const struct lane_request *q = run->request;
    struct front *f = run->batch->front;
    struct run_clock clock = run_clock_make(f, false);
    struct reader r = lane_request_commands(q);
    struct machine_item item;
    uint64_t written = overlay_bytes(run->batch->writes);
    for (size_t begin = result->len; goes_on(run) && lane_request_next(f, q, &r, &item);) {
        size_t at = result->len;
        buffer_append_u32(result, 0);
        run_command(run, &item, result);
        bytes_put_u32(result->data + at, (uint32_t)(result->len - at - 4));
        run_clock_spend(&clock, &run->rows.place.spent_ns);
        bool timed = q->way == MACHINE_BY_LANE && r.left.len > 0;
        size_t reply_bytes = q->way != MACHINE_BY_ENTRY || q->scripts ? result->len - begin : 0;
        if (run_exec_aborts(&run->rows.refusal, timed ? &clock : NULL, reply_bytes,
                            run->batch->refusal)) {
            stop(run, LANE_REFUSED);
            return;
        }
        if (stops_heavy(run, written, result->len - begin))
            return;
    }
}

static bool logs_rows(const struct lane_batch *b)
{
    return !b->patches.as_commands;
}

/* An upper bound on the size of the batch's log command. */
static uint64_t command_bytes(const struct lane_batch *b, unsigned rows)
{
    return overlay_bytes(b->writes) - b->patches.whole_bytes + b->patches.logged_bytes +
           overlay_bytes(b->stamps) + b->requests.len + b->changes.len +
           (uint64_t)rows * (logs_rows(b) ? ROW_BYTES : SET_BYTES);
}

static bool is_large(const struct lane_batch *b)
{
    const struct settings *settings = __atomic_load_n(&b->front->node->settings, __ATOMIC_ACQUIRE);
    return b->rows > (settings->debug_tiny_nodes ? TINY_CONDITIONS_MAX : MACHINE_CONDITIONS_MAX);
}

struct typed_keys {
    struct group *group;
    bool found;
};

static void look_typed(void *ctx, const struct key *key)
{
    struct typed_keys *typed = ctx;
    struct record record;
    typed->found |= group_look(typed->group, key, &record) == 0 && record_typed(&record);
}

/* The sums hold only for the rows that the run saw, so the entry needs a condition for each. */
static bool may_set_sums(const struct run *run)
{
    const struct machine_opened *o = &run->request->opened;
    return o->op == MACHINE_EXEC && o->request.number == 0 && !run->broken &&
           run->batch->rows + run->added + o->conditions <= MACHINE_CONDITIONS_MAX;
}

/* Whether the replicas can run the request's commands themselves: see enum machine_way. */
static bool may_be_entry(const struct run *run)
{
    const struct lane_request *q = run->request;
    struct typed_keys typed = {.group = run->batch->group};
    if (!q->opened.lane)
        return true;
    if (q->way == MACHINE_BY_LANE || q->scripts || (q->floats && !may_set_sums(run)))
        return false;
    if (q->way == MACHINE_BY_ENTRY)
        return true;
    machine_each_need(run->batch->front->reach->machine, NULL, &q->opened, look_typed, &typed);
    return !typed.found;
}

/* Whether the request may do better without the batch's earlier ones. If it makes a batch with
 * patches wasteful, or too large, it begins the next one. */
static bool patches_need_new_batch(const struct lane_batch *b, const struct lane_patches *before,
                                   bool fits)
{
    return unlikely((b->patches.whole_bytes | before->whole_bytes) != 0) && b->rows > 0 &&
           (!fits || (b->patches.wasted_bytes > WASTED_BYTES_MAX &&
                      before->wasted_bytes <= WASTED_BYTES_MAX));
}

/* A command with large writes, such as RENAME of a large value, is logged as a command instead of
 * as rows. `before`: the batch's patches without this request. */
static void check_size(struct run *run, uint64_t put_bytes, const struct lane_patches *before)
{
    const struct lane_batch *b = run->batch;
    unsigned rows = b->rows + run->added;
    bool fits = command_bytes(b, rows) <= txn_part_bytes_max(b->front);
    if (unlikely(b->patches.whole_bytes != 0))
        fits &= 2 * b->patches.whole_bytes <= weight_bytes_max(b->front->node);
    if (unlikely(b->patches.logged_bytes > before->logged_bytes))
        put_bytes += b->patches.logged_bytes - before->logged_bytes;
    bool as_entry = (!fits || put_bytes > LANE_BATCH_BYTES) && may_be_entry(run);
    run->sets_sums =
        as_entry && run->request->floats && run->request->opened.lane && b->reply_bytes == 0;
    if (patches_need_new_batch(b, before, fits) || (as_entry && !run->sets_sums))
        stop(run, LANE_AS_ENTRY);
    else if (!fits && !as_entry)
        stop(run, LANE_LEAVES);
    else if (reserve_need(&run->rows.weight) > b->allowed)
        stop(run, LANE_NO_ROOM);
}

/* Records each key's state after this request, since later requests may overwrite it. */
static void changes_add(struct run *run)
{
    struct lane_batch *b = run->batch;
    const struct record *before;
    struct history_change c;
    struct record old;
    size_t begin = b->changes.len;
    for (size_t at = 0; overlay_next_saved(b->writes, &at, &c.key, &c.record, &before);) {
        if (c.key.keyspace != b->incarnation || (PLANTED(history_batch_merged) && before != NULL))
            continue;
        const struct key header = key_for_header(&c.key);
        if (before == NULL && row_look(run, &header, false, &old) == 0)
            before = &old;
        c.existed = before != NULL && record_live(before, b->now_ms);
        c.old_expire_ms = c.existed ? record_expiry(before) : 0;
        machine_write_change(&b->changes, &c, b->changes.len == begin);
    }
}

/* The writes of a restore. The client's node has judged their size, and only it knows whether their
 * session overfills (command/admit_size.h). */
static bool may_overfill(const struct lane_request *q)
{
    if (q->opened.op != MACHINE_RUN || q->opened.request.number > 0)
        return false;
    const struct command *cmd = q->item.command;
    return cmd->does == DO_set || cmd->does == DO_append || cmd->does == DO_restorerows;
}

/* Appends the request's result. A stopped run leaves the batch unchanged. */
static void run_request(struct run *run, struct buffer *result)
{
    struct lane_batch *b = run->batch;
    struct shard_metrics *metrics = &b->front->node->metrics[b->front->shard->id];
    const struct hits counted = {metrics->keyspace_hits, metrics->keyspace_misses};
    uint64_t put_bytes = overlay_put_bytes(b->writes), puts = overlay_puts(b->writes);
    size_t noted = notices_mark(&b->notices), changed = b->changes.len;
    if (unlikely(run->reruns->runs > 0) && reruns_exhausted(run->reruns, b->front)) {
        snprintf(b->refusal, sizeof(b->refusal), "%s", RERUNS_TEXT);
        stop(run, LANE_REFUSED);
        return;
    }
    uint64_t begin_us = reruns_begin(run->reruns, b->front);
    overlay_save(b->writes);
    overlay_save(b->stamps);
    run->broken = !watches_hold(run);
    buffer_append_u8(result, run->broken ? MACHINE_BROKEN : MACHINE_DONE);
    if (run->request->opened.op == MACHINE_RUN)
        run_command(run, &run->request->item, result);
    else if (!run->broken)
        run_exec(run, result);
    eval_count_ns(b->front, run->rows.place.spent_ns);
    reruns_end(run->reruns, b->front, begin_us);
    if (!may_overfill(run->request) && admit_size_refuses(&run->rows, b->front->shard)) {
        snprintf(b->refusal, sizeof(b->refusal), "%s%s",
                 run->request->opened.op == MACHINE_EXEC ? REFUSAL_EXEC_TEXT "of: " : "",
                 run->rows.refusal.text);
        stop(run, LANE_REFUSED);
    }
    if (b->history && !run->rows.missed)
        changes_add(run);
    run->remembers = run->request->opened.request.number > 0 &&
                     (!run->request->opened.first_try || overlay_puts(b->writes) != puts);
    const struct lane_patches patches = b->patches;
    b->patches = lane_patches_measure(b, run->remembers);
    check_size(run, overlay_put_bytes(b->writes) - put_bytes, &patches);
    if (!run->rows.missed)
        return;
    if (!PLANTED(script_undo_forgotten) &&
        !(PLANTED(limits_lane_keeps_rows) && run->outcome == LANE_REFUSED))
        overlay_undo(b->writes);
    overlay_undo(b->stamps);
    b->patches = patches;
    if (!PLANTED(limits_lane_keeps_messages))
        notices_cut(&b->notices, noted);
    if (!PLANTED(limits_lane_keeps_events))
        b->changes.len = changed;
    /* The rerun will count these reads. */
    hits_undo(b->front->node, b->front->shard->id, counted);
}

static void run_numbered(struct run *run, struct buffer *result)
{
    struct machine_request q = run->request->opened.request;
    size_t at = result->len;
    q.hash = machine_request_hash(&run->request->opened);
    if (!number_is_fresh(run, &q, result))
        return;
    run_request(run, result);
    q.result = slice_make(result->data + at, result->len - at);
    if (!run->rows.missed && run->remembers)
        number_keep(run, &q);
}

static bool write_entry(struct lane_batch *b, const struct lane_request *q, struct slice body,
                        uint32_t commands, struct buffer *out);

static void set_sums(struct lane_batch *b, const struct lane_request *q, struct slice ran)
{
    BUFFER_AUTO struct buffer body = {0};
    uint32_t commands = lane_floats_write(b->front, q, ran, &b->sums, &body);
    CHECK(write_entry(b, q, buffer_slice(&body), commands, &b->entry));
}

enum lane_outcome lane_batch_run(struct lane_batch *b, const struct lane_request *q,
                                 struct prng random, struct reruns *reruns, struct buffer *result)
{
    struct machine *m = b->front->reach->machine;
    struct run run = {
        .rows = {.place = {.ops = &overlay_place_ops,
                           .group = b->group,
                           .value_bytes_max = q->opened.value_bytes_max,
                           .bulk_bytes_max = q->opened.bulk_bytes_max,
                           .spaces = &q->opened.spaces,
                           .scratch = &m->scratch,
                           .notices = b->notices.classes != 0 ? &b->notices : NULL,
                           .random = &random,
                           .no_touch = b->item->batch->no_touch,
                           .ahead = &run.rows.ahead},
                 .ahead = {.bytes = &reruns->ahead_bytes,
                           .bytes_max = engine_ahead_bytes_max(b->front->shard->engine)},
                 .below = &group_below,
                 .asker = b->item->batch->asker,
                 .weight.measures = b->allowed != RESERVE_ADDS || node_disk_tight(b->front->node),
                 .overlay = b->writes},
        .batch = b,
        .request = q,
        .reruns = reruns,
    };
    size_t at = result->len;
    CHECK(b->rows == 0 || b->incarnation == q->incarnation);
    b->db = q->db;
    b->keyspace = q->keyspace;
    b->incarnation = q->incarnation;
    b->home = q->opened.spaces.home[b->db];
    b->reached = 0;
    cold_keys_clear(&b->cold);
    m->reply.version = q->opened.version;
    gate_look(&run);
    run.rows.patches = !b->history; /* events have whole values */
    if (!run.rows.missed && q->opened.request.number > 0)
        run_numbered(&run, result);
    else if (!run.rows.missed)
        run_request(&run, result);
    if (run.rows.missed) {
        result->len = at;
        if (run.outcome != LANE_REFUSED)
            return run.outcome;
        /* A refusal depends on the rows that the run read, so it is answered with the batch. */
        buffer_append_u8(result, MACHINE_BAD);
        buffer_printf(result, "-%s\r\n", b->refusal);
        return LANE_RAN;
    }
    b->reply_bytes += result->len - at;
    b->rows += run.added;
    b->need = reserve_most(b->need, reserve_need(&run.rows.weight));
    reserve_charge(b->front->node, &run.rows.weight);
    if (unlikely(run.sets_sums))
        set_sums(b, q, slice_make(result->data + at, result->len - at));
    return LANE_RAN;
}

/* --- the batch --- */

void lane_batch_begin(struct lane_batch *b, struct front *f, struct group *g,
                      enum reserve_need allowed)
{
    buffer_free(&b->entry);
    buffer_free(&b->sums);
    *b = (struct lane_batch){
        .front = f,
        .group = g,
        .now_ms = group_now_ms(g),
        .begin_us = front_now_us(f),
        .allowed = allowed,
        .writes = b->writes != NULL ? b->writes : overlay_create(),
        .stamps = b->stamps != NULL ? b->stamps : overlay_create(),
        .sessions = b->sessions != NULL ? b->sessions : overlay_create(),
        .requests = b->requests,
        .changes = b->changes,
        .notices = b->notices,
        .cold = b->cold,
    };
    overlay_clear(b->writes);
    overlay_clear(b->stamps);
    overlay_clear(b->sessions);
    buffer_clear(&b->requests);
    buffer_clear(&b->changes);
    notices_clear(&b->notices);
    b->notices.classes = f->shard->notices != NULL ? f->shard->notices->classes : 0;
}

void lane_batch_free(struct lane_batch *b)
{
    overlay_free(b->writes);
    overlay_free(b->stamps);
    overlay_free(b->sessions);
    buffer_free(&b->requests);
    buffer_free(&b->changes);
    buffer_free(&b->entry);
    buffer_free(&b->sums);
    notices_free(&b->notices);
    cold_keys_clear(&b->cold);
}

bool lane_batch_closed(const struct lane_batch *b)
{
    return b->entry.len > 0 || command_bytes(b, b->rows) >= LANE_BATCH_BYTES ||
           b->reply_bytes >= LANE_BATCH_BYTES || b->notices.bytes.len >= LANE_BATCH_BYTES ||
           (unlikely(b->patches.whole_bytes != 0) && /* they count towards later scripts' limit */
            b->patches.whole_bytes > call_write_bytes_max(b->front->node) / 4) ||
           front_now_us(b->front) - b->begin_us >= LANE_BATCH_US || eval_rests(b->front);
}

bool lane_batch_needs_entry(const struct lane_batch *b)
{
    struct record record;
    struct key key;
    size_t at = 0;
    return b->logged || overlay_next(b->writes, &at, &key, &record);
}

static void write_as_command(struct buffer *out, unsigned db, struct slice key,
                             const struct record *record)
{
    if (record->flags & RECORD_TOMBSTONE) {
        machine_write_command(out, db, (const struct slice[]){slice_str("DEL"), key}, 2);
        return;
    }
    char at[24];
    snprintf(at, sizeof(at), "%" PRIu64, record_expiry(record));
    const struct slice argv[] = {slice_str("SET"), key, record->value, slice_str("PXAT"),
                                 slice_str(at)};
    machine_write_command(out, db, argv, record_expiry(record) != 0 ? 5 : 3);
}

/* Encodes the rows and requests of MACHINE_ROWS. Splices are based on the rows that the batch
 * read. */
static void write_rows(const struct lane_batch *b, struct buffer *out)
{
    struct record record, base;
    struct key key;
    unsigned splices = 0;
    size_t begin = out->len;
    buffer_append_u32(out, 0);
    if (b->history)
        machine_write_changes(out, buffer_slice(&b->changes));
    for (size_t at = 0; overlay_next(b->writes, &at, &key, &record);) {
        if (unlikely(record_is_header(&record))) {
            lane_patch_write_row(b, &key, out);
            continue;
        }
        bool node = key.keyspace != b->incarnation;
        bool based = splices < MACHINE_SPLICES_MAX && !(record.flags & RECORD_TOMBSTONE) &&
                     (node || record_typed(&record)) && group_look(b->group, &key, &base) == 0;
        splices += machine_write_row(out, key.bytes, node, &record, based ? &base : NULL);
    }
    bytes_put_u32(out->data + begin, (uint32_t)(out->len - begin - 4));
    buffer_append_u32(out, (uint32_t)b->requests.len);
    buffer_append_slice(out, buffer_slice(&b->requests));
}

void lane_batch_command(const struct lane_batch *b, struct buffer *out)
{
    struct machine_spaces spaces = {0}; /* no default TTL: the rows carry their own expiry */
    struct machine_head head = {
        .op = logs_rows(b) ? MACHINE_ROWS : MACHINE_EXEC,
        .version = 2,
        .value_bytes_max = MACHINE_VALUE_BYTES,
        .bulk_bytes_max = MACHINE_BULK_BYTES,
        .dbs = UINT64_C(1) << b->db,
        .spaces = &spaces,
        .conditions = PLANTED(script_rows_changed) ? 0 : b->rows,
        .large = is_large(b),
    };
    struct record record;
    struct key key;
    spaces.keyspace[b->db] = b->keyspace;
    spaces.incarnation[b->db] = b->incarnation;
    spaces.home[b->db] = b->home;
    BUFFER_AUTO struct buffer patches = {0};
    for (size_t at = 0; !logs_rows(b) && overlay_next(b->writes, &at, &key, &record);)
        head.commands +=
            record_is_header(&record) ? lane_patch_write_commands(b, &key, &patches) : 1;
    machine_write_head(out, &head);
    if (logs_rows(b))
        write_rows(b, out);
    for (size_t at = 0; head.conditions > 0 && overlay_next(b->stamps, &at, &key, &record);) {
        const struct machine_condition condition = {
            .db = b->db, .key = key.bytes, .counter = MACHINE_TOLD, .stamp = record.stamp};
        machine_write_condition(out, &condition);
    }
    for (size_t at = 0; !logs_rows(b) && overlay_next(b->writes, &at, &key, &record);)
        if (!record_is_header(&record))
            write_as_command(out, b->db, key.bytes, &record);
    buffer_append_slice(out, buffer_slice(&patches));
}

static void stamp_note(void *ctx, const struct key *key)
{
    struct lane_batch *b = ctx;
    struct record record;
    if (overlay_get(b->stamps, key, &record))
        return;
    int st = group_look(b->group, key, &record);
    overlay_put(b->stamps, key, &(struct record){.stamp = machine_version_of(st, &record)});
    b->rows++;
}

/* `body`: the request's conditions, and `commands` commands. With sums the lane sends the events of
 * its own run. Replicas refuse that in a keyspace with HISTORY, where the event is that of SET. */
static bool write_entry(struct lane_batch *b, const struct lane_request *q, struct slice body,
                        uint32_t commands, struct buffer *out)
{
    struct machine *m = b->front->reach->machine;
    const struct machine_opened *o = &q->opened;
    struct record record;
    struct key key;
    machine_each_need(m, NULL, o, stamp_note, b);
    /* Replicas would store a broken condition as the final result of a numbered request. */
    bool guarded = o->op == MACHINE_EXEC && o->request.number == 0 &&
                   b->rows + o->conditions <= MACHINE_CONDITIONS_MAX &&
                   !PLANTED(limits_entry_unguarded);
    const struct machine_head head = {
        .op = o->op,
        .version = o->version,
        .value_bytes_max = o->value_bytes_max,
        .bulk_bytes_max = o->bulk_bytes_max,
        .dbs = o->dbs,
        .spaces = &o->spaces,
        .request = o->request,
        .conditions = o->conditions + (guarded ? b->rows : 0),
        .commands = commands,
    };
    bool told = b->sums.len > 0 && guarded && !b->history;
    if (!told)
        notices_clear(&b->notices);
    machine_write_head(out, &head);
    for (size_t at = 0; guarded && overlay_next(b->stamps, &at, &key, &record);)
        machine_write_condition(out, &(struct machine_condition){.db = b->db,
                                                                 .key = key.bytes,
                                                                 .counter = told ? MACHINE_TOLD : 0,
                                                                 .stamp = record.stamp});
    buffer_append_slice(out, body);
    b->need = machine_frees(m, b->group, buffer_slice(out)) ? RESERVE_DELETES : RESERVE_ADDS;
    return guarded || PLANTED(limits_entry_unguarded) ||
           o->op == MACHINE_RUN; /* one command has nothing to undo */
}

bool lane_batch_entry(struct lane_batch *b, const struct lane_request *q, struct buffer *out)
{
    CHECK(!q->floats || !q->opened.lane);
    return write_entry(b, q, q->command, q->opened.commands, out);
}
