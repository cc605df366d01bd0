/* What a script calls: the commands, PUBLISH and the log, as callbacks of the interpreter. */
#include "acl/rights.h"
#include "base/logger.h"
#include "base/planted.h"
#include "call/db_number.h"
#include "catalog/missing.h"
#include "command/access/permit.h"
#include "command/admit.h"
#include "command/atomic/eval_private.h"
#include "command/dispatch.h"
#include "command/pubsub/pubsub.h"
#include "command/session_state.h"
#include "command/tracking/tracker.h"

/* How long a run continues after a missed row, only to discover other rows that it needs: a
 * minimum, plus a multiple of its time so far. So each run gets several times as far as the last.
 * After a cold tree node the multiple is 1: the command had no effect, so a loop may never end. */
#define LEARN_NS    1000000
#define LEARN_TIMES 3
#define NOT_ALLOWED "ERR This Redis command is not allowed from script"

static bool client_is_gone(const struct call *c)
{
    const struct session *s = c->session;
    if (s != NULL)
        return s->ops->gone != NULL && s->ops->gone(s->fd);
    const struct session_client *client = c->script->client;
    return client != NULL && (__atomic_load_n(&client->closed, __ATOMIC_RELAXED) ||
                              (client->gone != NULL && client->gone(client->fd)));
}

/* Even a script that calls nothing comes here, so this also stops one whose client has gone. */
static uint64_t now_ns(void *context)
{
    struct eval_run *run = context;
    uint64_t ns = front_now_us(run->eval->front) * 1000;
    if (unlikely(run->look_ns != 0 && ns >= run->look_ns)) {
        run->look_ns = ns + EVAL_LOOK_NS;
        run->unwanted |= client_is_gone(run->rows->outer);
        if (run->unwanted)
            script_hurry(run->script, 0);
    }
    return ns;
}

static uint64_t ran_ns(void *context)
{
    const struct eval_run *run = context;
    struct env *env = run->eval->front->shard->env;
    return env->ops->ran_us != NULL ? env->ops->ran_us(env) * 1000 : now_ns(context);
}

static struct slice error_reply(struct eval *e, const char *text)
{
    buffer_clear(&e->contiguous);
    buffer_printf(&e->contiguous, "-%s\r\n", text);
    return buffer_slice(&e->contiguous);
}

/* Replaces the command's reply with a refusal. Returns true, for eval_call_command() to return. */
static bool refuse(struct eval_run *run, enum refusal_kind kind, const char *text)
{
    eval_called_clear(run->eval);
    reply_write_error(&run->eval->called, slice_str(text));
    overlay_rows_refuse(run->rows, kind, slice_str(text));
    return true;
}

static struct slice called_bytes(struct eval *e)
{
    struct iovec iov[2];
    int pieces = reply_iovec(&e->called, e->called.written, iov, 2);
    if (pieces == 1)
        return slice_make(iov[0].iov_base, iov[0].iov_len);
    buffer_clear(&e->contiguous);
    while (reply_iovec(&e->called, e->called.written, iov, 1) > 0) {
        buffer_append(&e->contiguous, iov[0].iov_base, iov[0].iov_len);
        reply_sent(&e->called, iov[0].iov_len);
    }
    return buffer_slice(&e->contiguous);
}

void eval_called_clear(struct eval *e)
{
    struct iovec iov;
    while (reply_iovec(&e->called, e->called.written, &iov, 1) > 0)
        reply_sent(&e->called, iov.iov_len);
    e->called.exceeded = false;
    if (e->contiguous.cap > SHARD_BATCH_BYTES_MAX)
        buffer_free(&e->contiguous);
}

static bool lists_keys(const struct command *cmd)
{
    return cmd->does == DO_keys || cmd->does == DO_scan;
}

static bool counts_subscribers(const struct command *cmd)
{
    return cmd->does == DO_pubsub_numsub || cmd->does == DO_pubsub_shardnumsub ||
           cmd->does == DO_pubsub_channels || cmd->does == DO_pubsub_shardchannels ||
           cmd->does == DO_pubsub_numpat;
}

/* Returns the error for a command that Redis allows in scripts but Torc does not; otherwise
 * NULL. */
static const char *not_there(const struct command *cmd, const struct eval_run *run)
{
    const struct call *outer = run->rows->outer;
    bool away = outer->script == NULL; /* in a cluster, where a script has no connection */
    const uint64_t never = CMD_ASYNC | CMD_KEYSPACES | (away ? CMD_ALL : 0);
    bool plain = cmd->does == DO_ping || cmd->does == DO_echo || cmd->does == DO_time ||
                 cmd->does == DO_select || cmd->does == DO_publish || cmd->does == DO_spublish;
    if (lists_keys(cmd) && (outer->in_exec || outer->command->does == DO_exec))
        return "ERR This command is not available in scripts inside MULTI: use SCAN outside";
    if (lists_keys(cmd) || counts_subscribers(cmd) || cmd->does == DO_pubsub_help)
        return NULL;
    if (away && (cmd->flags & CMD_SESSION) && !plain)
        return "ERR This command is not available in scripts of a cluster";
    if ((cmd->flags & never) || cmd->group == GROUP_CLUSTER ||
        ((cmd->flags & CMD_OWN) && cmd->first == 0 && !plain))
        return "ERR This command is not available in scripts";
    return NULL;
}

/* From Redis 7.2 on, a script may call commands that block. They return at once, as in MULTI. */
static bool runs_without_blocking(const struct eval_run *run, const struct command *cmd)
{
    bool blocks = (cmd->flags & (CMD_BLOCKING | CMD_OWN)) == CMD_BLOCKING || cmd->does == DO_wait;
    return blocks && call_redis_74(run->rows->outer);
}

/* Returns NULL if the call is allowed, or the error text. *ret_own: Redis would have allowed it. */
static const char *call_error(const struct eval_run *run, const struct command *cmd,
                              const struct script_call *call, bool *ret_own)
{
    const uint64_t writes = CMD_WRITE | CMD_KEYSPACES | CMD_MAY_REPLICATE;
    int argc = call->argc;
    *ret_own = false;
    if (cmd == NULL) {
        const struct command *container = command_if_enabled(command_find(call->argv[0]));
        const struct missing *missing = missing_find(container, call->argv[container != NULL]);
        *ret_own = missing != NULL && !missing->noscript;
        return missing != NULL && missing->noscript
                   ? NOT_ALLOWED
                   : "ERR Unknown Redis command called from script";
    }
    if (cmd->does == DO_none || !command_arity_ok(cmd, argc))
        return "ERR Wrong number of args calling Redis command from script";
    if ((cmd->flags & CMD_NOSCRIPT) && !runs_without_blocking(run, cmd))
        return NOT_ALLOWED;
    if (run->read_only && (cmd->flags & writes))
        return "ERR Write commands are not allowed from read-only scripts.";
    const char *why = not_there(cmd, run);
    *ret_own = why != NULL;
    return why;
}

/* Builds the command's keys in e->keys, and requests them for this run or the next. Returns false,
 * with the error in *ret_why, if they can't be used. */
static bool keys_make(struct eval_run *run, struct call *sub, bool *ret_fit, const char **ret_why)
{
    struct eval *e = run->eval;
    struct overlay_rows *rows = run->rows;
    size_t longest = dispatch_key_bytes_max(e->front, sub->command);
    bool fit = true;
    buffer_clear(&e->keys);
    command_foreach_key (each, sub->command, sub->argv, sub->argc) {
        int i = each.at;
        struct call_key k = {.arg = i};
        if (sub->argv[i].len > longest) {
            fit = false;
            break;
        }
        *ret_why = rows->below->key(rows, run->db, sub->argv[i], &k.key);
        if (*ret_why != NULL)
            return false;
        const struct key needed = call_key_needed(sub, &k.key);
        rows->below->reach(rows, run->db, &needed);
        buffer_append(&e->keys, &k, sizeof(k));
    }
    sub->keys = (struct call_key *)(void *)e->keys.data;
    sub->key_count = (int)(e->keys.len / sizeof(struct call_key));
    *ret_fit = fit;
    return true;
}

/* Returns the error text if the node cannot write. Called for each write up to the first that adds
 * data. As in Redis, that write decides whether maxmemory applies to the script. */
static const char *write_refusal(struct eval_run *run, struct call *sub)
{
    uint64_t bytes = 0, wait_us;
    for (int i = 1; i < sub->argc; i++)
        bytes += sub->argv[i].len;
    const char *why = admit_write_refusal(sub, bytes, true, &wait_us);
    if (why == NULL && !shard_has_stamps(sub->shard)) /* a script can't wait */
        why = NOT_EXTENDED_TEXT;
    run->admitted = why == NULL && reserve_need_of(sub->command) == RESERVE_ADDS;
    run->rows->needs_memory |= (sub->command->flags & CMD_DENYOOM) && !run->allows_oom;
    return why;
}

static void call_select(struct eval_run *run, struct call *sub)
{
    int64_t number;
    if (!call_arg_i64(sub, 1, &number))
        return;
    int db = db_by_number(sub->shard, number);
    if (db < 0) {
        reply_error(sub, DB_RANGE_TEXT);
        return;
    }
    run->db = (unsigned)db;
    reply_ok(sub);
}

bool eval_publish(struct call *c, uint8_t kind, struct slice channel, struct slice message)
{
    struct notices *n = &c->front->eval->notices;
    uint64_t most = call_write_bytes_max(c->node);
    if (n->bytes.len + message.len > most) {
        call_refuse(c, REFUSAL_SCRIPT_PUBLISH_BYTES, "ERR the script publishes more than %u MiB%s",
                    (unsigned)(most >> 20), call_write_limit_note(most));
        return false;
    }
    notices_message(n, kind, channel, message);
    return true;
}

bool eval_call_command(struct eval_run *run, struct call *sub)
{
    struct eval *e = run->eval;
    const struct command *cmd = sub->command;
    char text[ADMIT_TEXT_BYTES];
    const char *why;
    if (cmd->does == DO_select) {
        call_select(run, sub);
        return true;
    }
    if ((cmd->flags & CMD_ALL) || (lists_keys(cmd) && sub->script != NULL)) {
        overlay_rows_reach_all(run->rows, (cmd->flags & CMD_ALL) != 0);
        /* With all shards, a run that has missed something goes on to find its other patterns. */
        if (run->rows->missed && (!lists_keys(cmd) || run->rows->outer->shards_wanted != 0))
            return false;
    }
    if (cmd->first > 0) {
        bool fit;
        if (!keys_make(run, sub, &fit, &why))
            return refuse(run, REFUSAL_UNAVAILABLE, why);
        if (!admit_lengths_fit(e->front, cmd, sub->argv, sub->argc, fit, text))
            return refuse(run, REFUSAL_ARGUMENT_BYTES, text);
        bool asks = (cmd->flags & CMD_WRITE) && !run->admitted;
        if (asks && (why = write_refusal(run, sub)) != NULL)
            return refuse(run, REFUSAL_ADMISSION, why);
    }
    if (cmd->first > 0 || lists_keys(cmd) || cmd->does == DO_publish || cmd->does == DO_spublish ||
        (counts_subscribers(cmd) && sub->script == NULL))
        sub->place = &run->rows->place;
    cmd->handler(sub);
    if (unlikely(run->rows->place.odd)) {
        run->rows->place.odd = false;
        return refuse(run, REFUSAL_UNAVAILABLE,
                      "ERR the other database can't be used by this script");
    }
    if (e->scratch.cap > SHARD_BATCH_BYTES_MAX)
        buffer_free(&e->scratch);
    if (unlikely(sub->status == ST_COLD) && run->rows->missed) /* cold tree node: no reply */
        return false;
    if (run->rows->ids != NULL || run->rows->repeats) /* a rehearsal, or a rerun */
        return true;
    struct command_stats *stats = &e->front->stats[cmd->id];
    stats->calls++;
    stats->failed += sub->errors > 0;
    return true;
}

static bool is_null(struct slice reply)
{
    return slice_equal(reply, slice_str("$-1\r\n")) || slice_equal(reply, slice_str("_\r\n"));
}

/* Unlike permit_called(), this logs and audits nothing. */
static bool has_right(const struct call *outer, const struct command *cmd,
                      const struct script_call *call)
{
    int arg;
    bool fits = cmd->does != DO_none && command_arity_ok(cmd, call->argc);
    return outer->caller == NULL || outer->caller->user->unrestricted ||
           (fits &&
            rights_check(outer->caller->user, cmd, call->argv, call->argc, &arg) == RIGHTS_YES);
}

static struct slice call_reply(struct eval_run *run, struct call *sub)
{
    struct eval *e = run->eval;
    struct call_place *place = &run->rows->place;
    uint64_t spent_ns = place->spent_ns;
    if (monitor_is_on(e->front))
        monitor_calls_add(&e->monitored, sub);
    if (sub->command->flags & CMD_NODES) /* the command gets the script's remaining time */
        place->spent_ns = now_ns(run) - run->begin_ns;
    bool replied = eval_call_command(run, sub);
    place->spent_ns = spent_ns; /* run_script() counts the script's total time */
    if (unlikely(e->called.exceeded))
        refuse(run, REFUSAL_SCRIPT_CALL_BYTES,
               "ERR the command's reply is longer than a script can take");
    return replied ? called_bytes(e) : slice_str("$-1\r\n");
}

/* What on_call() returns after a refusal. */
static int call_refused(struct eval_run *run, struct slice *ret_reply)
{
    struct eval *e = run->eval;
    struct refusal *refusal = &run->rows->refusal;
    *ret_reply = error_reply(e, refusal->text);
    if (refusal->kind != REFUSAL_UNAVAILABLE && !PLANTED(limits_pcall_goes_on))
        return refusal->kind == REFUSAL_TIME ? ST_TIMEOUT : ST_CLOSED;
    buffer_clear(&e->unavailable);
    buffer_printf(&e->unavailable, "%s script: ", refusal->text);
    refusal->kind = REFUSAL_NONE; /* pcall may catch it; if not, judge_end() refuses */
    return 0;
}

/* Whether the command has seen only what the script wrote. */
static bool reads_own_rows(const struct eval_run *run, const struct call *sub)
{
    struct record record;
    for (int i = 0; i < sub->key_count; i++)
        if (!overlay_get(run->rows->overlay, &sub->keys[i].key, &record))
            return false;
    return true;
}

/* In Redis 7.0, the first read also tracks all keys that the script has declared. */
static void track_call(struct eval_run *run, const struct call *sub)
{
    uint64_t reader = run->rows->outer->caller->reader;
    if (!run->tracked)
        tracker_script_begin(reader, sub->front);
    run->tracked = true;
    if (sub->command->flags & CMD_WRITE)
        tracker_script_write(reader, sub);
    if (!(sub->command->flags & CMD_READONLY))
        return;
    tracker_script_read(reader, sub, run->rows->missed || reads_own_rows(run, sub));
    if (run->untracked != NULL && !call_redis_74(sub))
        tracker_script_read(reader, run->untracked, run->rows->missed);
    run->untracked = NULL;
}

static int on_call(void *context, const struct script_call *call, struct slice *ret_reply)
{
    struct eval_run *run = context;
    struct eval *e = run->eval;
    struct call *outer = run->rows->outer;
    const struct command *cmd = command_if_enabled(command_resolve(call->argv, call->argc));
    char denial[PERMIT_TEXT_BYTES];
    bool own;
    const char *why = call_error(run, cmd, call, &own);
    if (call->asks_right) {
        *ret_reply = cmd == NULL ? error_reply(e, why)
                                 : slice_str(has_right(outer, cmd, call) ? ":1\r\n" : ":0\r\n");
        return 0;
    }
    if (why == NULL && unlikely(run->rows->place.scouts))
        why = has_right(outer, cmd, call) ? NULL : NOT_ALLOWED;
    else if (why == NULL)
        why = permit_called(outer, &e->audited, cmd, call->argv, call->argc, denial);
    eval_called_clear(e);
    if (overlay_bytes(run->rows->overlay) > call_write_bytes_max(outer->node))
        return ST_NOSPACE;
    struct call sub = {
        .command = cmd,
        .argv = call->argv,
        .argc = call->argc,
        .db = run->db,
        .now_ms = run->now_ms,
        .node = outer->node,
        .shard = outer->shard,
        .front = outer->front,
        .session = outer->session,
        .script = outer->script,
        .held = outer->held,
        .reply = &e->called,
        .client_id = outer->client_id,
        .notices = e->notices.classes != 0 ? &e->notices : NULL,
        .in_exec = true,
        .in_script = true,
    };
    e->called.version = call->resp;
    if (unlikely(own))
        refuse(run, REFUSAL_UNAVAILABLE, why);
    *ret_reply = why == NULL ? call_reply(run, &sub) : error_reply(e, why);
    if (overlay_rows_refused(run->rows))
        return call_refused(run, ret_reply);
    if (unlikely(outer->caller != NULL) && outer->caller->reader != 0 && why == NULL)
        track_call(run, &sub);
    if (run->guesses > 0 && run->rows->missed && is_null(*ret_reply)) {
        run->guesses--;
        *ret_reply = slice_str("$1\r\n0\r\n");
    }
    if (sub.gate > outer->gate)
        outer->gate = sub.gate;
    if (unlikely(run->rows->missed) && !run->hurried) {
        uint64_t missed_ns = now_ns(run), so_far_ns = missed_ns - run->run_begin_ns;
        run->hurried = true;
        script_hurry(run->script,
                     missed_ns + LEARN_NS + (sub.status == ST_COLD ? 1 : LEARN_TIMES) * so_far_ns);
    }
    return 0;
}

/* Buffers a redis.log() line until the script has ended. */
static void on_log(void *context, enum script_level level, struct slice text)
{
    const struct eval_run *run = context;
    struct eval *e = run->eval;
    if ((run->rows != NULL && run->rows->repeats) || e->log.len + text.len > SHARD_BATCH_BYTES_MAX)
        return;
    buffer_append_u8(&e->log, (uint8_t)level);
    buffer_append_u32(&e->log, (uint32_t)text.len);
    buffer_append_slice(&e->log, text);
}

void eval_log_write(struct eval *e)
{
    static const enum log_level levels[] = {LOG_DEBUG, LOG_INFO, LOG_NOTICE, LOG_WARNING};
    for (size_t at = 0; at < e->log.len;) {
        uint8_t level = e->log.data[at];
        uint32_t len = bytes_get_u32(e->log.data + at + 1);
        log_event(levels[level & 3], "script_log", "text=%.*s", (int)len,
                  (const char *)e->log.data + at + 5);
        at += 5 + len;
    }
    buffer_clear(&e->log);
}

const struct script_host eval_host = {
    .now_ns = now_ns, .ran_ns = ran_ns, .call = on_call, .log = on_log};
