/* EXEC: finds the keys of the queued commands, and runs them.
 *
 * EXEC acts as one command with the keys of all queued commands. All keys are in memory, and their
 * shards held, before the first command runs. So nothing can fail halfway, and the writes form
 * one log record. A row that is on disk only is never treated as absent.
 *
 * Some commands learn only while they run which rows they need, or that they are refused
 * (refusal.h). With one of these, all commands run once on a write buffer, and each row is put
 * once. Commands without keys, such as FLUSHDB, can't run there. Then the others are rehearsed on a
 * write buffer, and all run on the rows afterwards. The same is done to measure the writes, if
 * their estimate is far above the size of the commands.
 *
 * Inside a transaction SELECT, SWAPDB and FLUSHDB change what later keys mean, so the keys are
 * worked out with a copy of the keyspace map that follows them. A keyspace emptied by the
 * transaction itself has nothing in the cold tier, so its keys are not fetched. */
#include <stdio.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "base/number.h"
#include "call/db_number.h"
#include "call/handlers.h"
#include "call/weight.h"
#include "command/access/permit.h"
#include "command/admit.h"
#include "command/admit_size.h"
#include "command/atomic/eval.h"
#include "command/atomic/multi.h"
#include "command/atomic/multi_private.h"
#include "command/atomic/overlay_rows.h"
#include "command/atomic/watch.h"
#include "command/dispatch.h"
#include "command/stats/limit_errors.h"
#include "command/stats/monitor.h"
#include "store/engine.h"

#define COUNT_ROUNDS_MAX     16 /* attempts to count keys for DBSIZE in one EXEC */
#define KEY_WEIGHT_MAX       4 /* in lengths of its value: loaded, written, and twice in the reply */
#define ESTIMATE_SLACK_BYTES (UINT64_C(4) << 20)

static void multi_key_add(struct multi *m, const struct call *c, const struct spaces *at,
                          unsigned db, struct slice bytes)
{
    if (m->key_count == m->key_cap) {
        m->key_cap = m->key_cap == 0 ? 32 : m->key_cap * 2;
        m->keys = mem_realloc(m->keys, (size_t)m->key_cap * sizeof(*m->keys));
    }
    m->keys[m->key_count++] = (struct call_key){
        .key =
            key_make_in(bytes, at->id[db], at->home[db], c->node->partitions, c->node->hash_seed),
        .arg = at->fresh[db] ? -1 : 0,
    };
}

static void spaces_begin(struct spaces *at, const struct node *node)
{
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        at->id[db] = node_keyspace(node, db);
        at->home[db] = node_home(node, db);
    }
}

void multi_spaces_follow(struct spaces *at, const struct queued *q)
{
    if (q->command->does == DO_select) {
        int db = db_by_argument(at->session->shard, q->argv[1]);
        at->db = db >= 0 ? (unsigned)db : at->db;
    } else if (q->command->does == DO_flushdb) {
        at->fresh[at->db] = true;
    } else if (q->command->does == DO_flushall) {
        uint64_t spared = permit_flushall_spares(at->session->front, at->db);
        for (unsigned i = 0; i < NODE_SPACES; i++)
            at->fresh[i] |= !(spared >> i & 1);
    } else if (q->command->does == DO_swapdb) {
        int a = db_by_argument(at->session->shard, q->argv[1]),
            b = db_by_argument(at->session->shard, q->argv[2]);
        if (a < 0 || b < 0 || !node_may_swap(at->session->shard->node, (unsigned)a, (unsigned)b))
            return; /* the SWAPDB will be refused */
        uint32_t id = at->id[a];
        uint16_t home = at->home[a];
        bool fresh = at->fresh[a];
        at->home[a] = at->home[b];
        at->home[b] = home;
        at->id[a] = at->id[b];
        at->fresh[a] = at->fresh[b];
        at->id[b] = id;
        at->fresh[b] = fresh;
    }
}

/* Adds the target key of a COPY or MOVE to another database. */
static void other_db_key(struct multi *m, const struct call *c, const struct spaces *at,
                         const struct queued *q)
{
    for (uint64_t dbs = db_targets(at->session->shard, q->command, q->argv, q->argc); dbs != 0;
         dbs &= dbs - 1)
        multi_key_add(m, c, at, (unsigned)__builtin_ctzll(dbs), db_target_key(q->command, q->argv));
}

static void multi_count_add(struct multi *m, const struct spaces *at)
{
    if (at->fresh[at->db])
        return; /* a newly flushed keyspace always has a known count */
    for (unsigned i = 0; i < m->counted_count; i++)
        if (m->counted[i] == at->id[at->db])
            return;
    m->counted[m->counted_count++] = at->id[at->db];
}

struct watched_keys {
    struct multi *multi;
    const struct call *call;
    const struct spaces *spaces;
};

static void watched_key_add(void *ctx, unsigned db, struct slice bytes)
{
    struct watched_keys *w = ctx;
    multi_key_add(w->multi, w->call, w->spaces, db, bytes);
}

void multi_keys(struct session *s, struct call *c, bool *ret_all)
{
    struct multi *m = s->multi;
    struct spaces at = {.db = s->db, .session = s};
    spaces_begin(&at, c->node);
    m->key_count = 0;
    m->counted_count = 0;
    watch_keys(s, watched_key_add, &(struct watched_keys){m, c, &at});
    for (int i = 0; i < m->key_count; i++) {
        m->keys[i].arg = -1; /* their shards are needed, their values are not */
        m->keys[i].key.header_only = true;
    }
    for (int i = 0; i < m->count && !m->spoiled; i++) {
        const struct queued *q = &m->queue[i];
        int first = m->key_count;
        command_foreach_key (k, q->command, q->argv, q->argc)
            multi_key_add(m, c, &at, at.db, q->argv[k.at]);
        if (command_reads_headers(q->command, q->argv, q->argc))
            for (int k = first; k < m->key_count; k++)
                m->keys[k].key.header_only = true;
        if (q->command->does == DO_dbsize)
            multi_count_add(m, &at);
        if (q->command->flags & CMD_OTHER_DB)
            other_db_key(m, c, &at, q);
        multi_spaces_follow(&at, q);
    }
    c->keys = m->keys;
    c->key_count = m->key_count;
    *ret_all = m->all;
}

/* Whether all keys are in memory, except those in keyspaces that the transaction itself flushes.
 * *ret_longest is the length of their longest value. */
static bool all_resident(struct call *c, uint64_t *ret_longest)
{
    uint64_t longest = 0;
    for (int i = 0; i < c->key_count; i++) {
        struct record r;
        if (c->keys[i].arg < 0)
            continue;
        int st = call_read_any(c, &c->keys[i].key, &r);
        if (st == ST_COLD)
            return false;
        if (st == 0 && r.value.len > longest)
            longest = r.value.len;
    }
    *ret_longest = longest;
    return true;
}

/* Whether all shards know the counts for DBSIZE. Gives up and returns true after COUNT_ROUNDS_MAX
 * tries, since concurrent writes may invalidate the counts before the shards are held. */
static bool all_counted(struct call *c, struct multi *m)
{
    for (unsigned i = 0; i < m->counted_count * c->node->shards; i++) {
        struct engine *e = node_shard(c->node, i % c->node->shards)->engine;
        uint64_t keys, expiring;
        c->count_keyspace = m->counted[i / c->node->shards];
        if (engine_count_known(e, c->count_keyspace, &keys, &expiring) == 0)
            continue;
        if (m->count_rounds == COUNT_ROUNDS_MAX)
            return true;
        m->count_rounds++;
        c->status = ST_AGAIN;
        return false;
    }
    return true;
}

static void abort_with(struct call *c, const char *error)
{
    multi_discard(c->session);
    reply_error(c, "%s", error);
}

/* Whether the queue is light enough to run (call/weight.h). If not, EXEC was aborted, or must run
 * again once the headers are loaded. */
static bool is_light(struct call *c, struct multi *m)
{
    BUFFER_AUTO struct buffer keys = {0};
    struct weight_alone a = weight_alone_begin(c);
    struct spaces at = {.db = c->session->db, .session = c->session};
    int status = c->status;
    c->status = 0;
    spaces_begin(&at, c->node);
    for (int i = 0; i < m->count && !weight_alone_exceeds(&a); i++) {
        const struct queued *q = &m->queue[i];
        buffer_clear(&keys);
        command_foreach_key (each, q->command, q->argv, q->argc) {
            const struct call_key k = {.key = key_make_in(q->argv[each.at], at.id[at.db],
                                                          at.home[at.db], c->node->partitions,
                                                          c->node->hash_seed),
                                       .arg = each.at};
            buffer_append(&keys, &k, sizeof(k));
        }
        if (!at.fresh[at.db])
            weight_add(&a.weight, q->command, q->argv, q->argc, (void *)keys.data,
                       keys.len / sizeof(struct call_key));
        multi_spaces_follow(&at, q);
    }
    weight_free(&a.weight);
    if (weight_alone_exceeds(&a)) {
        char text[REFUSAL_EXEC_BYTES];
        weight_refusal(c->node, weight_bytes_max(c->node), true, text);
        c->status = 0;
        abort_with(c, text);
        return false;
    }
    for (int i = 0; c->status == ST_COLD && i < c->key_count; i++)
        c->keys[i].key.header_only = true;
    c->status = c->status != 0 ? c->status : status;
    return c->status == 0;
}

static void abort_refused(struct call *c, const struct refusal *refusal)
{
    char text[REFUSAL_EXEC_BYTES] = REFUSAL_EXEC_TEXT "it ran for longer than script-time-max";
    if (refusal->kind != REFUSAL_TIME)
        refusal_exec_text(refusal, text);
    abort_with(c, text);
}

/* Runs all commands on a write buffer, to find the rows they need. Returns false if EXEC was
 * aborted, or must run again once rows are loaded. *ret_bytes: an upper bound on the bytes
 * logged. */
static bool rehearse(struct call *c, const struct multi *m, uint64_t *ret_bytes,
                     struct reserve_weight *ret_weight)
{
    struct spaces at = {.db = c->session->db, .session = c->session};
    uint32_t next_id = c->node->keyspaces.next_id;
    spaces_begin(&at, c->node);
    struct call_counts counts = call_counts(c);
    struct eval_rehearsal *r = eval_rehearse_begin(c, at.id, at.home);
    for (int i = 0; i < m->count && eval_rehearse_refusal(r) == NULL; i++) {
        struct queued *q = &m->queue[i];
        c->script->audited = &q->audited;
        eval_rehearse(r, q->command, q->argv, q->argc, at.db);
        multi_spaces_follow(&at, q);
        for (unsigned db = 0; db < NODE_SPACES; db++) {
            if (at.fresh[db])
                at.id[db] = next_id++; /* an unused id, which has no rows */
            at.fresh[db] = false;
        }
    }
    call_counts_undo(c, counts);
    if (eval_rehearse_refusal(r) != NULL || eval_rehearse_overfills(r))
        abort_refused(c, eval_rehearse_refusal(r));
    return eval_rehearse_end(r, ret_bytes, ret_weight);
}

static bool is_counter(const struct queued *q)
{
    enum command_does does = q->command->does;
    return does == DO_incr || does == DO_decr || does == DO_incrby || does == DO_decrby;
}

/* An upper bound on the bytes logged. A blind write logs its arguments. A read-modify-write may log
 * the longest value that can exist at that point. */
static uint64_t written_bytes_bound(const struct call *c, const struct multi *m, uint64_t longest)
{
    uint64_t values_max = call_value_bytes_max(c), total = 0;
    for (int i = 0; i < m->count && total <= ATOMIC_BYTES_MAX; i++) {
        const struct queued *q = &m->queue[i];
        if (!(q->command->flags & CMD_WRITE))
            continue;
        uint64_t arguments = 0;
        for (int a = 1; a < q->argc; a++)
            arguments += q->argv[a].len;
        total += arguments + ((uint64_t)q->argc + 1) * SHARD_WRITE_BYTES;
        if (is_counter(q)) /* writes only an integer, whatever the old value */
            continue;
        uint64_t made = refusal_extended_bytes(q->command, q->argv, q->argc);
        if (q->command->does == DO_append)
            made = longest + arguments;
        else if (q->command->does == DO_incrbyfloat)
            made = NUMBER_FLOAT_TEXT_MAX;
        else if (made < arguments)
            made = arguments;
        longest = made > longest ? made : longest;
        if (longest > values_max)
            longest = values_max;
        if (q->command->does == DO_incrbyfloat)
            total += NUMBER_FLOAT_TEXT_MAX;
        else if (!(q->command->flags & CMD_BLIND) || q->argc != 3)
            total += longest;
    }
    return total;
}

/* Whether a bound may be too high to refuse a transaction by it, or to reserve log space. */
static bool is_loose(const struct call *c, const struct multi *m, uint64_t bound)
{
    return bound > call_write_bytes_max(c->node) || bound > 2 * m->bytes + ESTIMATE_SLACK_BYTES;
}

/* The call of a queued command. It is valid until the next one is made. */
static struct call call_of(struct call *c, struct queued *q)
{
    struct session *s = c->session;
    struct front *f = c->front;
    int first, count;
    f->key_count = 0;
    dispatch_keys(f, q->command, q->argv, q->argc, s->db, &first, &count);
    struct call sub = *c;
    sub.command = q->command;
    sub.argv = q->argv;
    sub.argc = q->argc;
    sub.db = s->db;
    sub.keys = count > 0 ? f->keys + first : NULL;
    sub.key_count = count;
    sub.in_exec = true;
    sub.errors = 0;
    sub.script->audited = &q->audited;
    return sub;
}

static inline void show(const struct session *s, const struct queued *q)
{
    if (monitor_is_on(s->front))
        monitor_command(s, q->command, q->argv, q->argc);
}

/* The longest reply of an EXEC that fits in the machine, unless client-output-memory allows more.
 */
static uint64_t reply_bytes_max(const struct call *c)
{
    uint64_t bytes = large_reply_bytes_max(c->node, false);
    uint64_t given = (uint64_t)c->front->settings->client_output_memory;
    return given > bytes ? given : bytes;
}

/* Commands that run outside a write buffer can't be undone. So beyond twice that length they get no
 * replies, and the client is closed as at its output limit. */
static void limit_output(struct call *c)
{
    uint64_t pending = reply_pending(c->reply);
    if (unlikely(pending > BUDGET_SMALL_BYTES) && pending / 2 > reply_bytes_max(c)) {
        c->reply->pending_max = pending;
        c->reply->exceeded = true;
    }
}

static void exec_one(struct call *c, struct queued *q)
{
    struct front *f = c->front;
    struct call sub = call_of(c, q);
    show(c->session, q);
    limit_output(c);
    struct reply_mark mark = reply_mark(c->reply);
    timing_run(&sub);
    if (unlikely(c->notices != NULL)) /* keeps events in order with EXEC's messages */
        notices_send(f, c->notices, c->shard->turn);
    if (unlikely(sub.status == ST_COLD)) { /* multi_keys() missed one of the command's rows */
        reply_truncate(c->reply, mark);
        reply_error(&sub, "ERR the command needs a row that is on disk only: it had no effect");
    }
    if (sub.gate > c->gate)
        c->gate = sub.gate;
    f->stats[q->command->id].calls++;
    f->stats[q->command->id].failed += sub.errors > 0;
}

void multi_reply(struct session *s, struct slice results)
{
    struct multi *m = s->multi;
    struct front *f = s->front;
    struct call c = {
        .node = f->node,
        .shard = s->shard,
        .front = f,
        .session = s,
        .script = &s->script,
        .reply = &s->reply,
        .client_id = s->id,
        .now_ms = s->shard->now_ms,
    };
    metrics_add(&f->node->metrics[s->shard->id].transactions, 1);
    watch_clear(s);
    s->multi = NULL; /* the commands must not see an open MULTI */
    reply_array(&c, (uint64_t)m->count);
    for (int i = 0; i < m->count; i++) {
        struct queued *q = &m->queue[i];
        if (!multi_is_keyed(q)) {
            exec_one(&c, q);
            continue;
        }
        show(s, q);
        uint32_t len = results.len >= 4 ? bytes_get_u32(results.data) : 0;
        if (results.len < 4 || results.len - 4 < len) {
            reply_write_error(&s->reply, slice_str("ERR the result is malformed"));
            continue;
        }
        reply_raw(&s->reply, results.data + 4, len);
        f->stats[q->command->id].calls++;
        if (unlikely(len > 0 && results.data[4] == '-')) {
            f->stats[q->command->id].failed++;
            metrics_add(&f->node->metrics[s->shard->id].error_replies, 1);
            struct slice error = slice_make(results.data + 5, len - 1);
            errors_count(&f->errors, error);
            limit_errors_note(s, error, q->command, q->argv, q->argc);
        }
        results = slice_make(results.data + 4 + len, results.len - 4 - len);
    }
    timing_end(f);
    f->keys_of = NULL;
    s->multi = m;
    multi_discard(s);
}

/* Whether `bytes` can be written as one log record. If not, `error` is the reply. */
static bool has_room(struct call *c, uint64_t bytes, const struct reserve_weight *weight,
                     char error[REFUSAL_EXEC_BYTES])
{
    const struct multi *m = c->session->multi;
    uint64_t bytes_max = call_write_bytes_max(c->node);
    if (bytes > bytes_max) {
        snprintf(error, REFUSAL_EXEC_BYTES, REFUSAL_EXEC_TEXT "it may write more than %u MiB%s",
                 (unsigned)(bytes_max >> 20), call_write_limit_note(bytes_max));
        return false;
    }
    const char *why = m->writes ? reserve_refusal(c, weight, bytes, m->grows) : NULL;
    if (why != NULL)
        snprintf(error, REFUSAL_EXEC_BYTES, REFUSAL_EXEC_TEXT "of: %s", why);
    return why == NULL;
}

/* Runs the queue on the write buffer. Continues after a missed row, to discover other needed
 * rows. */
static void run_buffered(struct call *c, struct multi *m, struct overlay_rows *rows,
                         struct notices *said)
{
    struct front *f = c->front;
    uint64_t bytes_max = call_write_bytes_max(c->node);
    uint64_t reply_start = c->reply->written, reply_max = reply_bytes_max(c);
    reply_array(c, (uint64_t)m->count);
    for (int i = 0; i < m->count; i++) {
        if (overlay_rows_refused(rows) || overlay_bytes(rows->overlay) > bytes_max)
            break;
        if (unlikely(c->reply->written - reply_start > reply_max)) {
            char text[REFUSAL_TEXT_BYTES];
            snprintf(text, sizeof(text), LARGE_REPLY_TEXT, (unsigned)(reply_max >> 20));
            overlay_rows_refuse(rows, REFUSAL_REPLY_BYTES, slice_str(text));
            break;
        }
        struct call sub = call_of(c, &m->queue[i]);
        sub.place = &rows->place;
        if (sub.notices != NULL || (sub.command->flags & CMD_SCRIPT))
            sub.notices = said;
        if (monitor_is_on(f))
            monitor_note(said, &sub);
        rows->repeats = i < m->ran;
        rows->place.counts_errors = !rows->missed && !rows->repeats;
        timing_run(&sub);
        if (rows->missed || rows->repeats)
            continue;
        m->ran++;
        f->stats[sub.command->id].calls++;
        f->stats[sub.command->id].failed += sub.errors > 0;
    }
    timing_end(f);
    f->keys_of = NULL;
}

static void exec_buffered(struct call *c, struct multi *m)
{
    struct overlay_rows rows;
    struct reply_mark mark = reply_mark(c->reply);
    struct call_counts counts = call_counts(c);
    struct notices said = {.classes = c->notices != NULL ? c->notices->classes : 0};
    bool exceeded = c->reply->exceeded;
    overlay_rows_init(&rows, c, overlay_create(), NULL, &c->front->host.scratch);
    run_buffered(c, m, &rows, &said);
    bool complete =
        !rows.missed && !overlay_rows_refused(&rows) && !admit_size_refuses(&rows, c->shard);
    char error[REFUSAL_EXEC_BYTES];
    if (complete && has_room(c, overlay_rows_bytes(&rows), &rows.weight, error)) {
        metrics_add(&c->node->metrics[c->shard->id].transactions, 1);
        watch_clear(c->session);
        overlay_rows_settle(&rows);
        if (said.bytes.len > 0)
            notices_send_by(c, &said);
        multi_discard(c->session);
    } else {
        reply_truncate(c->reply, mark);
        c->reply->exceeded = exceeded;
        call_counts_undo(c, counts);
        if (complete)
            abort_with(c, error);
        else if (overlay_rows_refused(&rows))
            abort_refused(c, &rows.refusal);
        else
            overlay_rows_again(&rows);
    }
    notices_free(&said);
    overlay_free(rows.overlay);
}

void cmd_exec(struct call *c)
{
    struct session *s = c->session;
    struct multi *m = s->multi;
    if (m == NULL) {
        reply_error(c, "ERR EXEC without MULTI");
        return;
    }
    if (m->spoiled) {
        multi_discard(s);
        reply_error(c, "EXECABORT Transaction discarded because of previous errors.");
        return;
    }
    uint64_t longest = 0;
    bool light = all_resident(c, &longest) &&
                 KEY_WEIGHT_MAX * longest * (uint64_t)c->key_count <= weight_bytes_max(c->node);
    if ((!light && !is_light(c, m)) || !all_counted(c, m))
        return;
    if (watch_broken(s, c->now_ms)) {
        multi_discard(s);
        reply_null_array(c);
        return;
    }
    bool refusable = multi_refusable(s, call_value_bytes_max(c));
    uint64_t written_max = refusable ? 0 : written_bytes_bound(c, m, longest);
    bool buffers = refusable || is_loose(c, m, written_max);
    if (buffers && !m->unkeyed && !m->all) {
        exec_buffered(c, m);
        return;
    }
    struct reserve_weight weight = {.most = m->grows ? RESERVE_ADDS : RESERVE_DELETES};
    if (buffers && (!is_light(c, m) || !rehearse(c, m, &written_max, &weight)))
        return;
    char error[REFUSAL_EXEC_BYTES];
    if (!has_room(c, written_max, &weight, error)) {
        abort_with(c, error);
        return;
    }
    metrics_add(&c->node->metrics[c->shard->id].transactions, 1);
    watch_clear(s);
    s->multi = NULL; /* the commands must not see an open MULTI */
    reply_array(c, (uint64_t)m->count);
    shard_atomic_begin(c->shard);
    c->script->rehearsed = buffers;
    for (int i = 0; i < m->count; i++) {
        bool spaces = (m->queue[i].command->flags & CMD_KEYSPACES) != 0;
        if (spaces) /* the keyspace map and the libraries have their own log records */
            shard_atomic_end(c->shard);
        exec_one(c, &m->queue[i]);
        if (spaces)
            shard_atomic_begin(c->shard);
    }
    c->script->rehearsed = false;
    timing_end(c->front);
    shard_atomic_end(c->shard);
    c->front->keys_of = NULL;
    s->multi = m;
    multi_discard(s);
}
