#include "command/atomic/eval.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "command/admit.h"
#include "command/admit_size.h"
#include "command/atomic/eval_private.h"
#include "command/atomic/functions.h"
#include "command/pubsub/pubsub.h"
#include "command/stats/limit_errors.h"
#include "node/shares.h"

/* A run that has missed a row continues, to discover more rows. Missing rows read as absent in some
 * runs and as 0 in others, since either guess ends some scripts early. This limits the 0s per
 * run. */
#define GUESSES_MAX   4096
#define UNWANTED_TEXT "ERR The script was stopped, as its client has gone"
#define WRITES_TEXT   "ERR the script writes more than %u MiB at once%s"
#define WRITES_ARGS(c)                                 \
    (unsigned)(call_write_bytes_max((c)->node) >> 20), \
        call_write_limit_note(call_write_bytes_max((c)->node))

/* --- creation and freeing --- */

struct eval_group *eval_group_create(void)
{
    return mem_zalloc(sizeof(struct eval_group));
}

void eval_group_free(struct eval_group *group)
{
    free(group);
}

void eval_free(struct eval *e)
{
    if (e == NULL)
        return;
    script_free(e->script);
    functions_forget(e->front);
    script_texts_clear(&e->texts);
    overlay_free(e->overlay);
    reply_free(&e->called);
    buffer_free(&e->contiguous);
    buffer_free(&e->scratch);
    buffer_free(&e->keys);
    buffer_free(&e->reply);
    buffer_free(&e->unavailable);
    buffer_free(&e->log);
    buffer_free(&e->audited.texts);
    monitor_calls_clear(&e->monitored);
    notices_free(&e->notices);
    free(e);
}

struct eval *eval_of(struct front *f)
{
    const struct settings *settings = __atomic_load_n(&f->node->settings, __ATOMIC_ACQUIRE);
    struct script_memory *memory = &f->group->eval->memory;
    atomic_store_explicit(&memory->bytes_max, (uint64_t)settings->script_memory_max,
                          memory_order_relaxed);
    atomic_store_explicit(&memory->compiled_bytes_max,
                          shares_limit(f->node, SHARE_COMPILED_SCRIPTS), memory_order_relaxed);
    if (f->eval != NULL)
        return f->eval;
    struct eval *e = f->eval = mem_zalloc(sizeof(*e));
    e->front = f;
    e->script = script_create(&eval_host, memory);
    if (settings_redis_74(settings))
        script_follow_redis_74(e->script);
    e->overlay = overlay_create();
    script_texts_init(&e->texts);
    reply_init(&e->called);
    e->called.pending_max = SCRIPT_REPLY_BYTES_MAX;
    e->guesses = prng_make(0);
    return e;
}

/* --- running --- */

enum eval_kind { EVAL_SHA1 = 1, EVAL_READ_ONLY = 2, EVAL_FUNCTION = 4 };

static unsigned kind_of(const struct command *cmd)
{
    return (cmd->does == DO_evalsha || cmd->does == DO_evalsha_ro ? EVAL_SHA1 : 0) |
           (cmd->flags & CMD_READONLY ? EVAL_READ_ONLY : 0) |
           (functions_calls(cmd) ? EVAL_FUNCTION : 0);
}

bool eval_key_count(struct call *c, int *ret_keys)
{
    int64_t keys;
    if (!call_arg_i64(c, 2, &keys))
        return false;
    if (keys > c->argc - 3) {
        reply_error(c, "ERR Number of keys can't be greater than number of args");
        return false;
    }
    if (keys < 0) {
        reply_error(c, "ERR Number of keys can't be negative");
        return false;
    }
    *ret_keys = (int)keys;
    return true;
}

/* Records the error in e->reply as a refusal. Returns the status for run_script(). */
static int refused(struct eval *e, struct overlay_rows *rows, enum refusal_kind kind)
{
    CHECK(e->reply.len >= 3);
    overlay_rows_refuse(rows, kind, slice_make(e->reply.data + 1, e->reply.len - 3));
    return ST_CLOSED;
}

static int refuse(struct eval *e, struct overlay_rows *rows, enum refusal_kind kind,
                  const char *text)
{
    buffer_clear(&e->reply);
    buffer_printf(&e->reply, "-%s\r\n", text);
    return refused(e, rows, kind);
}

static int refuse_time(const struct call *c, struct eval *e, struct overlay_rows *rows)
{
    buffer_clear(&e->reply);
    buffer_append_str(&e->reply, "-ERR The script was stopped, as it ran for longer than "
                                 "script-time-max. It has changed nothing.\r\n");
    if (!rows->missed)
        metrics_add(&c->node->metrics[c->shard->id].script_timeouts, 1);
    return refused(e, rows, REFUSAL_SCRIPT_TIME);
}

/* Maps the status of script_compile() or script_run() to the status for run_script(). */
static int judge_end(const struct call *c, struct eval *e, struct overlay_rows *rows, int st)
{
    rows->missed |= rows->place.scouts; /* so the run is discarded, however it has ended */
    switch (st) {
    case 0:
        if (likely(e->unavailable.len == 0) || e->reply.data[0] != '-' ||
            memmem(e->reply.data, e->reply.len, e->unavailable.data, e->unavailable.len) == NULL)
            return 0;
        return refused(e, rows, REFUSAL_UNAVAILABLE);
    case ST_TIMEOUT:
        return refuse_time(c, e, rows);
    case ST_NOMEM:
        return refused(e, rows, REFUSAL_SCRIPT_MEMORY);
    case ST_LIMIT:
        return refused(e, rows, REFUSAL_SCRIPT_REPLY_BYTES);
    case ST_NOSPACE:
        buffer_clear(&e->reply);
        buffer_printf(&e->reply, "-" WRITES_TEXT "\r\n", WRITES_ARGS(c));
        return refused(e, rows, REFUSAL_SCRIPT_WRITE_BYTES);
    default:
        return st;
    }
}

/* A script in an EXEC may run to completion several times. Its calls are audited the first time,
 * when a refusal can still undo the EXEC, and later only if they differ. */
static bool audit_once(const struct call *c, const struct eval *e)
{
    const struct audit_calls *calls = &e->audited;
    if (c->script == NULL || !c->in_exec)
        return audit_calls_write(c, calls);
    uint64_t *written = c->script->audited;
    uint64_t hash =
        key_hash(c->script->seed, (uint32_t)calls->more, buffer_slice(&calls->texts)) | 1;
    bool same = *written == hash;
    *written = hash;
    return same || audit_calls_write(c, calls);
}

/* Fills in the script's text, SHA-1 and number of keys. Returns false if `c` has an error reply or
 * must run again. */
static bool prepare(struct call *c, struct eval *e, unsigned kind, struct script_run *run,
                    char sha1[SCRIPT_SHA1_BYTES])
{
    if ((kind & EVAL_SHA1) && c->argv[1].len != SCRIPT_SHA1_BYTES) {
        reply_error(c, NOSCRIPT_TEXT);
        return false;
    }
    if (!eval_key_count(c, &run->key_count))
        return false;
    if (!(kind & EVAL_SHA1)) {
        run->text = c->argv[1];
        script_sha1(run->text, sha1);
        return true;
    }
    const struct script_text *text = eval_text_named(c, e, sha1);
    if (text != NULL)
        run->text = text->text;
    return text != NULL;
}

/* Runs the call's script on `rows`, and leaves its reply in e->reply. Unless this returns 0, the
 * caller must undo the writes. ST_DENIED: the script did not run, and `c` has an error reply or
 * must run again. */
static int run_script(struct call *c, struct eval *e, unsigned kind, struct overlay_rows *rows)
{
    struct eval_run context = {.eval = e,
                               .script = e->script,
                               .rows = rows,
                               .untracked = c,
                               .now_ms = c->now_ms,
                               .db = c->db,
                               .read_only = (kind & EVAL_READ_ONLY) != 0,
                               /* EXEC has reserved space; a second check would release it. */
                               .admitted = c->script == NULL || c->in_exec,
                               .guesses = prng_u64(&e->guesses) & 1 ? GUESSES_MAX : 0};
    char sha1[SCRIPT_SHA1_BYTES];
    struct script_run run = {
        .sha1 = sha1, .resp = c->reply->version, .seed = rows->seed, .context = &context};
    uint64_t time_ns_max = call_time_ns_max(c);
    /* The commands of an EXEC share one limit. */
    uint64_t *spent_ns = c->script != NULL ? &c->script->ns : &rows->place.spent_ns;
    buffer_clear(&e->reply);
    monitor_calls_clear(&e->monitored);
    if (!(kind & EVAL_FUNCTION ? functions_prepare(c, &context, &run)
                               : prepare(c, e, kind, &run, sha1)))
        return ST_DENIED;
    run.keys = c->argv + 3;
    run.args = run.keys + run.key_count;
    run.arg_count = c->argc - 3 - run.key_count;
    run.time_ns_max = time_ns_max > *spent_ns ? time_ns_max - *spent_ns : 1;
    unsigned flags;
    int st = script_compile(context.script, &run, &flags, &e->reply);
    if (st != 0)
        return judge_end(c, e, rows, st);
    context.read_only |= (flags & SCRIPT_NO_WRITES) != 0;
    uint64_t begin_ns = eval_host.now_ns(&context);
    context.begin_ns = begin_ns - *spent_ns;
    context.run_begin_ns = begin_ns;
    if ((kind & EVAL_READ_ONLY) && c->script != NULL && !c->in_exec)
        context.look_ns = begin_ns + EVAL_LOOK_NS;
    buffer_clear(&e->log);
    audit_calls_clear(&e->audited);
    notices_clear(&e->notices);
    e->notices.classes = c->notices != NULL ? c->notices->classes : 0;
    buffer_clear(&e->unavailable);
    st = script_run(context.script, &run, &e->reply);
    st = context.unwanted ? refuse(e, rows, REFUSAL_SCRIPT_TIME, UNWANTED_TEXT)
                          : judge_end(c, e, rows, st);
    uint64_t took_ns = eval_host.now_ns(&context) - begin_ns;
    *spent_ns += took_ns;
    if (spent_ns != &rows->place.spent_ns) /* else the caller counts it */
        eval_count_ns(c->front, took_ns);
    if (!(kind & (EVAL_SHA1 | EVAL_FUNCTION)))
        script_texts_add(&e->texts, sha1, run.text, false, eval_texts_max(c->front, false));
    if (unlikely(c->caller != NULL) && !rows->missed && !audit_once(c, e))
        return refuse(e, rows, REFUSAL_AUDIT, AUDIT_REFUSED_TEXT);
    return st;
}

/* Checks that the log and the keyspaces have space for the script's writes. Returns false after
 * replying with an error. */
static bool has_room(struct call *c, struct overlay_rows *rows)
{
    uint64_t bytes = overlay_rows_bytes(rows);
    if (bytes == 0 || c->in_exec) /* EXEC has checked for all its commands */
        return true;
    if (bytes > call_write_bytes_max(c->node)) {
        call_refuse(c, REFUSAL_SCRIPT_WRITE_BYTES, WRITES_TEXT, WRITES_ARGS(c));
        return false;
    }
    if (admit_size_refuses(rows, c->shard)) {
        call_refuse(c, REFUSAL_ADMISSION, "%s", rows->refusal.text);
        return false;
    }
    const char *why = reserve_refusal(c, &rows->weight, bytes, rows->needs_memory);
    if (why == NULL)
        return true;
    call_refuse(c, c->node->durable ? REFUSAL_DISK : REFUSAL_ADMISSION, "%s", why);
    return false;
}

bool eval_reply_is_indirect(const struct call *c)
{
    const struct eval *e = c->front->eval;
    bool script = c->command != NULL && (c->command->flags & CMD_SCRIPT);
    return e != NULL && (c->reply == &e->called || (script && c->script == NULL));
}

/* Counts a script's reply if it is an error, as reply_error() would. */
static void count_error(struct call *c, struct slice reply)
{
    if (reply.len == 0 || reply.data[0] != '-')
        return;
    c->errors++;
    metrics_add(&c->node->metrics[c->shard->id].error_replies, 1);
    struct slice error = slice_make(reply.data + 1, reply.len - 1);
    errors_count(&c->front->errors, error);
    if (c->session != NULL)
        limit_errors_note(c->session, error, c->command, c->argv, c->argc);
}

/* Passes the call's misses on to `rows`. An EVALSHA in an EXEC may need other shards for its
 * text. */
static void pass_misses(const struct call *c, struct overlay_rows *rows)
{
    rows->missed |= c->status != 0;
    rows->found |= c->found_more;
    rows->outer->shards_wanted |= c->shards_wanted;
}

static void run_in_exec(struct call *c)
{
    struct overlay_rows *rows = container_of(c->place, struct overlay_rows, place);
    bool counts = rows->place.counts_errors;
    rows->place.counts_errors = false; /* replies of called commands go to the script */
    if (counts)
        c->place = NULL; /* so that reply_error() counts NOSCRIPT and the like */
    if (eval_on_rows(c, rows, c->notices) && counts && !overlay_rows_refused(rows))
        count_error(c, buffer_slice(&c->front->eval->reply));
    pass_misses(c, rows);
}

void eval_run(struct call *c)
{
    if (c->place != NULL) {
        run_in_exec(c);
        return;
    }
    if (unlikely(pubsub_waits(c))) /* the script may publish */
        return;
    struct eval *e = eval_of(c->front);
    struct overlay_rows rows;
    overlay_clear(e->overlay);
    overlay_rows_init(&rows, c, e->overlay, NULL, &e->scratch);
    const struct call_counts counts = call_counts(c);
    int st = run_script(c, e, kind_of(c->command), &rows);
    if (monitor_is_on(c->front) && !rows.missed)
        monitor_send(c->front, monitor_calls_end(&e->monitored, c));
    if (rows.missed) {
        call_counts_undo(c, counts);
        overlay_rows_again(&rows);
    } else if (st != ST_DENIED && (st != 0 || has_room(c, &rows))) {
        if (st == 0) {
            overlay_rows_settle(&rows);
            notices_send_by(c, &e->notices);
        }
        eval_log_write(e);
        reply_raw(c->reply, e->reply.data, e->reply.len);
        count_error(c, buffer_slice(&e->reply));
    }
    overlay_clear(e->overlay);
    if (e->reply.cap > SHARD_BATCH_BYTES_MAX)
        buffer_free(&e->reply);
}

/* --- in a cluster --- */

void eval_sha1(const struct call *c, char ret_sha1[EVAL_SHA1_BYTES])
{
    _Static_assert(EVAL_SHA1_BYTES == SCRIPT_SHA1_BYTES, "the same");
    bool load = c->command->does == DO_script_load;
    if (!(kind_of(c->command) & EVAL_SHA1) || !eval_sha1_read(c->argv[1], ret_sha1))
        script_sha1(c->argv[load ? 2 : 1], ret_sha1);
}

static int refuse_messages(const struct call *c, struct eval *e, struct overlay_rows *rows)
{
    char text[REFUSAL_TEXT_BYTES];
    uint64_t most = call_write_bytes_max(c->node);
    snprintf(text, sizeof(text), "ERR the transaction publishes more than %u MiB%s",
             (unsigned)(most >> 20), call_write_limit_note(most));
    return refuse(e, rows, REFUSAL_SCRIPT_PUBLISH_BYTES, text);
}

bool eval_on_rows(struct call *c, struct overlay_rows *rows, struct notices *said)
{
    struct eval *e = eval_of(c->front);
    overlay_push(rows->overlay);
    int st = run_script(c, e, kind_of(c->command), rows);
    if (rows->missed) {
        overlay_pop(rows->overlay);
        return false;
    }
    if (st == 0 && said->bytes.len + e->notices.bytes.len > call_write_bytes_max(c->node))
        st = refuse_messages(c, e, rows);
    if (st != ST_DENIED)
        reply_raw(c->reply, e->reply.data, e->reply.len);
    if (st != 0 && !PLANTED(limits_script_keeps_rows))
        overlay_undo(rows->overlay);
    else
        notices_move(said, &e->notices);
    if (monitor_is_on(c->front))
        notices_monitor(said, monitor_calls_end(&e->monitored, c));
    overlay_pop(rows->overlay);
    eval_log_write(e);
    return true;
}

/* --- in a transaction --- */

struct eval_rehearsal {
    struct eval *eval;
    struct call *call;
    struct overlay *overlay;
    struct overlay_rows rows;
};

struct eval_rehearsal *eval_rehearse_begin(struct call *c, const uint32_t *ids,
                                           const uint16_t *homes)
{
    struct eval_rehearsal *r = mem_zalloc(sizeof(*r));
    r->eval = eval_of(c->front);
    r->call = c;
    r->overlay = overlay_create();
    overlay_rows_init(&r->rows, c, r->overlay, ids, &r->eval->scratch);
    r->rows.homes = homes;
    return r;
}

void eval_rehearse(struct eval_rehearsal *r, const struct command *command,
                   const struct slice *argv, int argc, unsigned db)
{
    struct eval *e = r->eval;
    struct call sub = *r->call;
    sub.command = command;
    sub.argv = argv;
    sub.argc = argc;
    sub.db = db;
    sub.reply = &e->called;
    sub.in_exec = true;
    sub.notices = NULL;
    e->called.version = r->call->reply->version;
    eval_called_clear(e);
    if (command->flags & CMD_SCRIPT) {
        run_script(&sub, e, kind_of(command), &r->rows);
        pass_misses(&sub, &r->rows);
    } else if (command->does == DO_script_load) {
        eval_load(&sub); /* a later EVALSHA in the transaction may need it */
    } else if (functions_changes(command)) {
        functions_rehearse(&sub, e);
    } else if (command->first > 0 && !(command->flags & CMD_SESSION)) {
        struct eval_run run = {
            .eval = e, .rows = &r->rows, .now_ms = sub.now_ms, .db = db, .admitted = true};
        sub.pending = NULL;
        eval_call_command(&run, &sub);
    }
}

const struct refusal *eval_rehearse_refusal(const struct eval_rehearsal *r)
{
    return overlay_rows_refused(&r->rows) ? &r->rows.refusal : NULL;
}

bool eval_rehearse_overfills(struct eval_rehearsal *r)
{
    return admit_size_refuses(&r->rows, r->call->shard);
}

bool eval_rehearse_end(struct eval_rehearsal *r, uint64_t *ret_bytes,
                       struct reserve_weight *ret_weight)
{
    bool aborted = overlay_rows_refused(&r->rows), all = !r->rows.missed && !aborted;
    if (all)
        *ret_bytes = overlay_put_bytes(r->overlay) + r->rows.patched_bytes +
                     (overlay_puts(r->overlay) + 1) * SHARD_WRITE_BYTES;
    else if (!aborted)
        overlay_rows_again(&r->rows);
    if (all) {
        *ret_weight = r->rows.weight;
        r->call->script->ns = 0;
        call_script_random(r->call); /* the real run draws the same numbers */
    }
    eval_called_clear(r->eval);
    functions_rehearse_end(r->eval);
    overlay_free(r->overlay);
    free(r);
    return all;
}
