/* Executing commands: from parsed arguments to replies.
 *
 * Commands are parsed up to BATCH_COMMANDS ahead and their keys prefetched, then executed in order.
 * A command that can't go on parks its session and is executed again from its start: what it
 * replied so far is taken back. */
#include <stdlib.h>

#include "acl/user.h"
#include "base/mem.h"
#include "base/number.h"
#include "call/deferred.h"
#include "call/handlers.h"
#include "call/history_notes.h"
#include "call/read_ahead.h"
#include "cluster/state/cluster_numbers.h"
#include "cluster/view/cluster_view.h"
#include "command/admit.h"
#include "command/admit_size.h"
#include "command/atomic/multi.h"
#include "command/blocking/blocking.h"
#include "command/dispatch.h"
#include "command/dispatch_shards.h"
#include "command/fetch.h"
#include "command/gather.h"
#include "command/inner.h"
#include "command/pending.h"
#include "command/pubsub/pubsub.h"
#include "command/relay_ops.h"
#include "command/stats/limit_errors.h"
#include "command/stats/monitor.h"
#include "command/stats/top_sampler.h"
#include "node/shard_loan.h"

#define KEYS_KEEP 4096 /* front->keys grown beyond this is given back */

static struct shard_metrics *metrics_of(const struct session *s)
{
    return &s->front->node->metrics[s->shard->id];
}

/* --- keys --- */

static struct call_key *keys_add(struct front *f)
{
    if (f->key_count == f->key_cap) {
        f->key_cap = f->key_cap == 0 ? 64 : f->key_cap * 2;
        f->keys = mem_realloc(f->keys, (size_t)f->key_cap * sizeof(*f->keys));
    }
    return &f->keys[f->key_count++];
}

static void keys_clear(struct front *f)
{
    f->key_count = 0;
    f->keys_of = NULL;
    if (unlikely(f->key_cap > KEYS_KEEP)) {
        free(f->keys);
        f->keys = NULL;
        f->key_cap = 0;
    }
}

unsigned dispatch_key_bytes_max(const struct front *f, const struct command *cmd)
{
    bool writes = (cmd->flags & (CMD_WRITE | CMD_FREES)) == CMD_WRITE;
    return writes ? (unsigned)f->settings->key_bytes_max : KEY_BYTES_MAX;
}

bool dispatch_keys(struct front *f, const struct command *cmd, const struct slice *argv, int argc,
                   unsigned db, int *ret_first, int *ret_count)
{
    bool fit = true;
    unsigned longest = dispatch_key_bytes_max(f, cmd);
    *ret_first = f->key_count;
    command_foreach_key (each, cmd, argv, argc) {
        int i = each.at;
        struct call_key *k = keys_add(f);
        fit &= argv[i].len <= longest;
        k->key = front_key(f, db, argv[i]);
        k->arg = i;
    }
    *ret_count = f->key_count - *ret_first;
    return fit;
}

/* Makes the keys of what is left of the batch and prefetches them in two rounds. */
static __attribute__((flatten)) void batch_keys(struct session *s)
{
    struct front *f = s->front;
    keys_clear(f);
    f->keys_of = s;
    f->keys_db = s->db;
    f->keys_version = node_keyspaces_version(f->node);
    for (unsigned i = s->batch_at; i < s->batch_len; i++) {
        struct request *q = &s->batch[i];
        q->key_count = 0;
        if (q->command == NULL || q->command->first == 0 ||
            !command_arity_ok(q->command, (int)q->args.argc))
            continue;
        q->keys_fit = dispatch_keys(f, q->command, resp_args(&s->resp, &q->args), (int)q->args.argc,
                                    s->db, &q->key_first, &q->key_count);
    }
    if (f->key_count < 2 || node_loading(f->node))
        return;
    if (f->node->shards > 1) {
        dispatch_prefetch_shards(s);
        return;
    }
    struct engine *engine = f->shard->engine;
    for (int i = 0; i < f->key_count; i++)
        engine_prefetch(engine, f->keys[i].key.hash);
    for (int i = 0; i < f->key_count; i++)
        engine_prefetch_record(engine, f->keys[i].key.hash);
}

static bool batch_keys_valid(const struct session *s)
{
    const struct front *f = s->front;
    return f->keys_of == s && f->keys_db == s->db &&
           f->keys_version == node_keyspaces_version(f->node);
}

/* --- execution --- */

static void call_begin(struct session *s, const struct request *q, struct call *c)
{
    struct front *f = s->front;
    *c = (struct call){
        .command = q->command,
        .argv = resp_args(&s->resp, &q->args),
        .argc = (int)q->args.argc,
        .db = s->db,
        .now_ms = node_loading(f->node) ? 0 : s->shard->now_ms,
        .node = f->node,
        .shard = s->shard,
        .front = f,
        .session = s,
        .reply = likely(s->gather == NULL) ? &s->reply : gather_home_reply(s->gather),
        .client_id = s->id,
        .script = &s->script,
        .cold = &s->cold,
        .notices = s->shard->notices,
        .level = unlikely(q->level != 0) ? q->level : s->level,
        .keys = q->key_count > 0 ? f->keys + q->key_first : NULL,
        .key_count = q->key_count,
    };
}

void dispatch_muted(struct session *s)
{
    if (unlikely(s->reply_mode == REPLIES_SKIP))
        s->reply_mode = REPLIES_ON;
    else if (unlikely(s->reply_mode == REPLIES_SKIP_NEXT))
        s->reply_mode = REPLIES_SKIP;
    s->reply.muted = s->reply_mode == REPLIES_OFF || s->reply_mode == REPLIES_SKIP;
}

inline void dispatch_forget_tries(struct session *s)
{
    s->write_slowed = false;
    s->shards_wanted = s->shards_busy = 0;
    call_script_end(&s->script);
    s->script_sought = s->password_shared = false;
    s->pings = 0;
    s->wants_node = false;
    s->fetch_error = 0;
    s->fetches = (struct fetch_tries){0};
    if (unlikely(s->cold.count > 0))
        cold_keys_clear(&s->cold);
}

/* The command is over: gate, statistics, reply mode. */
static void call_finish(struct session *s, struct call *c, uint64_t output_start)
{
    if (unlikely(s->gather != NULL))
        gather_home_done(s->gather, c);
    else if (c->gate != 0)
        session_gate_add(s, output_start, c->gate);
    if (c->command != NULL) {
        struct command_stats *stats = &s->front->stats[c->command->id];
        stats->calls++;
        stats->failed += c->errors > 0;
        s->last_command = c->command;
    }
    dispatch_forget_tries(s);
    metrics_add(&metrics_of(s)->commands_processed, 1);
    dispatch_muted(s);
}

static __attribute__((noinline)) void count_reply(struct session *s, const struct call *c,
                                                  uint64_t bytes)
{
    command_stats_replied(&s->front->stats[c->command->id], bytes);
    session_budget_count(s);
    session_budget_unclaim(s);
}

/* With a history or a size limit no write is blind. false: the command runs again when the rows are
 * here, or it is refused. */
static bool histories_resident(struct call *c)
{
    if (c->place != NULL || !((c->command->flags & CMD_WRITE) || c->command->does == DO_exec))
        return true;
    for (int i = 0; i < c->key_count; i++)
        if (c->keys[i].arg >= 0 && !history_resident(c, &c->keys[i].key))
            c->status = ST_COLD;
    return c->status == 0 && (!(c->command->flags & CMD_OTHER_DB) || admit_size_copy(c));
}

static inline bool may_need_old_rows(const struct call *c)
{
    return c->node->keyspaces.histories != 0 ||
           (metrics_read(&c->node->sizes_measured) >> c->db & 1) ||
           (c->command->flags & (CMD_OTHER_DB | CMD_SESSION));
}

static inline void run_handler(struct call *c)
{
    const struct command *cmd = c->command;
    if (c->key_count > 0 && history_resident_needed(c->node) && may_need_old_rows(c) &&
        !histories_resident(c))
        return;
    bool atomic = (cmd->flags & CMD_WRITE) && (c->key_count > 1 || (cmd->flags & CMD_ATOMIC));
    if (atomic)
        shard_atomic_begin(c->shard);
    timing_run(c);
    if (atomic)
        shard_atomic_end(c->shard);
}

void dispatch_call(struct call *c)
{
    if (unlikely(c->notices != NULL))
        notices_run(c, run_handler);
    else
        run_handler(c);
}

static inline struct call_pending *pending_begin(struct session *s, const struct call *c,
                                                 uint64_t output_start)
{
    struct call_pending *p = mem_zalloc(sizeof(*p));
    p->call = *c;
    p->call.pending = p;
    p->session = s;
    p->output_start = output_start;
    s->pending = p;
    return p;
}

/* A command that may end later keeps its call on the heap. false: it does. handler NULL: its own.
 */
static bool run_pending(struct session *s, const struct call *c, uint64_t output_start,
                        void (*handler)(struct call *c))
{
    struct call_pending *p = pending_begin(s, c, output_start);
    handler != NULL ? handler(&p->call) : dispatch_call(&p->call);
    if (p->call.suspended) {
        session_park(s, WAIT_PENDING);
        return false;
    }
    s->pending = NULL;
    count_reply(s, c, s->reply.written - output_start);
    call_finish(s, &p->call, output_start);
    pending_free(p);
    return true;
}

bool dispatch_pending(struct session *s, struct call *c, void (*handler)(struct call *c))
{
    return run_pending(s, c, s->reply.written, handler);
}

static void on_counted(struct call *c, int st, uint64_t keys, uint64_t expiring)
{
    /* Whether it is known now, the command will see. */
}

static void count_keys(struct call *c)
{
    call_count(c, c->count_keyspace, on_counted);
}

bool dispatch_before(struct session *s, const struct call *c, void (*first)(struct call *c))
{
    struct call_pending *p = pending_begin(s, c, s->reply.written);
    p->again = true;
    p->call.status = 0;
    first(&p->call);
    if (p->call.suspended) {
        session_park(s, WAIT_PENDING);
        return true;
    }
    s->pending = NULL;
    pending_free(p);
    return false;
}

void dispatch_resumed(struct session *s)
{
    struct call_pending *p = s->pending;
    s->pending = NULL;
    if (unlikely(s->pubsub != NULL))
        pubsub_release_held(s);
    if (p->again) {
        pending_free(p);
        session_wake(s);
        return;
    }
    count_reply(s, &p->call, s->reply.written - p->output_start);
    call_finish(s, &p->call, p->output_start);
    pending_free(p);
    s->batch_at++;
    session_wake(s);
}

static void on_fetched(void *owner, int error)
{
    struct session *s = owner;
    s->fetch = NULL;
    if (error < 0)
        s->fetch_error = error;
    session_wake(s);
}

static __attribute__((noinline)) void fetch_ahead(struct session *s)
{
    if (s->fetch == NULL || !batch_keys_valid(s))
        return;
    struct read_ahead ahead = {.shard = s->shard, .rows = fetch_rows(s->fetch)};
    for (unsigned i = s->batch_at + 1; i < s->batch_len; i++) {
        const struct request *q = &s->batch[i];
        if (q->key_count == 0 || !q->keys_fit)
            continue;
        const struct call next = {.command = q->command,
                                  .argv = resp_args(&s->resp, &q->args),
                                  .argc = (int)q->args.argc,
                                  .db = s->db,
                                  .keys = s->front->keys + q->key_first,
                                  .key_count = q->key_count};
        if (!read_ahead(&ahead, &next))
            return;
    }
}

/* The error is replied. An EXEC that stayed open would run with the client's next one. */
static void fetch_failed(struct session *s, struct call *c, uint64_t output_start)
{
    if (c->command->does == DO_exec)
        multi_discard(s);
    call_finish(s, c, output_start);
}

static bool may_ask_nodes(const struct command *cmd)
{
    return cmd->group == GROUP_SCRIPTING || cmd->does == DO_client_list ||
           cmd->does == DO_client_kill || cmd->does == DO_client_unblock || cmd->does == DO_top;
}

/* dispatch_call() while the budget is tight. false: parked. */
static __attribute__((noinline)) bool call_within_budget(struct session *s, struct call *c)
{
    bool awaits_cache = session_budget_awaits_cache(c, s->fetches.rounds > 0);
    uint64_t wanted = awaits_cache ? 0
                                   : session_budget_call(c, session_budget_admits(s),
                                                         session_budget_overdraws(s));
    if (!awaits_cache && wanted == 0)
        return true;
    if (wanted != 0 && s->fetches.rounds > 1) /* rounds that a wait wastes don't count */
        s->fetches = (struct fetch_tries){.rounds = 1};
    if (gather_first(s))
        return false;
    if (awaits_cache)
        session_delay(s, BUDGET_POLL_US);
    else
        session_budget_wait(s, wanted);
    return false;
}

/* Runs the handler with the shards at hand. false: parked. */
static inline __attribute__((always_inline)) bool run(struct session *s, struct call *c)
{
    uint64_t output_start = s->reply.written;
    if (unlikely(s->fetch_error < 0)) {
        reply_error(c, "ERR reading from disk failed: %s", status_text(s->fetch_error));
        fetch_failed(s, c, output_start);
        return true;
    }
    bool nodes = unlikely(s->front->clustered) && may_ask_nodes(c->command);
    if ((c->command->flags & CMD_ASYNC) || nodes ||
        (unlikely(c->command->flags & CMD_PUBSUB) && pubsub_takes_long(s, c)))
        return run_pending(s, c, output_start, NULL);
    const struct budget *budget = &c->node->large.budget;
    struct reply_mark mark = reply_mark(c->reply);
    if (unlikely(c->wrap != WRAP_NONE))
        alone_run(c);
    else if (likely(!budget_is_tight(budget)))
        dispatch_call(c);
    else if (!call_within_budget(s, c))
        return false;
    if (unlikely(c->parked)) {
        reply_truncate(c->reply, mark);
        return false;
    }
    if (unlikely(c->status == ST_COLD)) {
        reply_truncate(c->reply, mark);
        if (c->held != 0 && c->key_count == 1 && !s->holding && !s->forwards) {
            s->forwards = true; /* shards read the cold keys of a pipeline side by side */
            return false;
        }
        if (fetch_gives_up(c, &s->fetches)) {
            fetch_failed(s, c, output_start);
            return true;
        }
        if (gather_first(s))
            return false;
        metrics_add(&metrics_of(s)->cold_waits, 1);
        session_park(s, WAIT_FETCH);
        fetch_begin(c, on_fetched, s, &s->fetch);
        fetch_ahead(s);
        return false;
    }
    if (unlikely(c->status == ST_AGAIN)) {
        reply_truncate(c->reply, mark);
        s->shards_wanted |= c->shards_wanted;
        if (c->shards_wanted != 0)
            return false;
        if (!gather_first(s))
            dispatch_before(s, c, count_keys);
        return false;
    }
    if (unlikely(c->reply->written - mark.written > budget->small_bytes)) {
        count_reply(s, c, c->reply->written - mark.written);
        timing_end(s->front); /* it may have taken long */
    }
    call_finish(s, c, output_start);
    return true;
}

/* true: the command is to run; else *ret_over says whether it is over, or executed again. */
static bool may_run(struct session *s, struct call *c, uint64_t output_start, enum verdict verdict,
                    bool *ret_over)
{
    if (verdict == VERDICT_DONE)
        call_finish(s, c, output_start);
    *ret_over = verdict != VERDICT_PARKED;
    return verdict == VERDICT_RUN;
}

/* In a keyspace that was dropped there is nothing to be asked for. */
static bool space_refused(struct session *s, struct call *c)
{
    const struct command *cmd = c->command;
    bool asks = cmd->first > 0 || cmd->does == DO_exec || cmd->does == DO_flushdb ||
                ((cmd->flags & (CMD_READONLY | CMD_WRITE)) && !(cmd->flags & CMD_KEYSPACES));
    if (!asks || !session_space_gone(s))
        return false;
    if (cmd->does == DO_exec)
        multi_discard(s);
    else if (s->multi != NULL)
        multi_spoil(s);
    reply_error(c, SPACE_GONE_TEXT);
    return true;
}

/* Whether no argument can be too long, so that nobody has to look at each. */
static bool surely_fits(const struct session *s, const struct request *q)
{
    return q->args.bytes <= (uint64_t)s->front->settings->value_bytes_max &&
           (q->key_count == 0 || q->keys_fit);
}

/* All that follows the admission. false: parked, to be executed again. */
static inline __attribute__((always_inline)) bool perform(struct session *s, struct call *c,
                                                          uint64_t output_start)
{
    const uint64_t may_carry = CMD_SESSION | CMD_OWN; /* another command */
    const struct command *cmd = c->command;
    bool over;
    if (unlikely((cmd->flags & may_carry) == may_carry) && !s->front->clustered &&
        !alone_open(s, c)) {
        call_finish(s, c, output_start);
        return true;
    }
    if (admit_size_applies(c) && !may_run(s, c, output_start, admit_size(s, c), &over))
        return over;
    if (unlikely(s->front->elsewhere != NULL) &&
        !may_run(s, c, output_start, s->front->elsewhere->take(s, c), &over))
        return over;
    cmd = c->command; /* which may have been inside that */
    if (unlikely(cmd->flags & CMD_SCRIPT) &&
        !may_run(s, c, output_start, admit_script(s, c), &over))
        return over;
    bool all = (cmd->flags & CMD_ALL) != 0;
    if (unlikely(s->multi != NULL)) {
        if (!(cmd->flags & CMD_IN_MULTI)) {
            multi_queue(s, c);
            s->last_command = cmd;
            c->command = NULL; /* counted when it is executed */
            call_finish(s, c, output_start);
            return true;
        }
        if (cmd->does == DO_exec)
            multi_keys(s, c, &all);
    }
    if (c->node->shards > 1 && !node_loading(c->node) && !dispatch_shards_gain(s, c, all))
        return false;
    if ((cmd->flags & CMD_WRITE) || (cmd->does == DO_exec && multi_writes(s))) {
        if (!may_run(s, c, output_start, admit_write(s, c), &over))
            return over;
    }
    return run(s, c);
}

bool dispatch_try(struct session *s, struct call *c)
{
    return perform(s, c, s->reply.written);
}

/* Executes the command. false: parked, to be executed again. `loading` is from look_around(). */
static bool execute(struct session *s, struct request *q, bool loading)
{
    struct call c;
    bool over;
    call_begin(s, q, &c);
    if (unlikely(c.argc == 0))
        return true;
    deferred_before(&c);
    uint64_t output_start = s->reply.written;
    const struct command *cmd = q->command;
    if (q->screened || !command_arity_ok(cmd, c.argc) || cmd->screened || !s->unrestricted ||
        s->multi != NULL || s->subscribed || __atomic_load_n(&s->abandoned, __ATOMIC_RELAXED) ||
        s->front->pause_until_us != 0 || loading || monitor_is_on(s->front) ||
        s->front->trust == CLUSTER_STARTING || s->front->gated) {
        if (!may_run(s, &c, output_start, admit_command(s, q, &c), &over)) {
            if (over)
                blocking_free(s);
            return over;
        }
        if (loading && !node_loading(s->front->node)) {
            s->front->keys_of = NULL;
            return false; /* a member would run it as a standalone node does */
        }
        c.caller = s->unrestricted ? NULL : &s->caller;
    }
    if ((unlikely(!surely_fits(s, q)) && !admit_lengths(s, q, &c)) ||
        (unlikely(s->db >= NODE_DBS) && space_refused(s, &c))) {
        call_finish(s, &c, output_start);
        blocking_free(s);
        return true;
    }
    if (unlikely(cmd->flags & CMD_BLOCKING) && s->multi == NULL) {
        if (!may_run(s, &c, output_start, blocking_begin(s, &c), &over))
            return over;
        if (s->block != NULL)
            return blocking_execute(s, &c);
    }
    bool done = perform(s, &c, output_start);
    if (unlikely(s->holding)) {
        timing_end(s->front);
        dispatch_hold_end(s);
    }
    return done;
}

/* Returns whether the node was loading. Then the shard does not know yet whether it is in a
 * cluster, and another thread may end the loading at any moment. */
static bool look_around(struct front *f)
{
    bool loading = node_loading(f->node);
    const struct relay_ops *relay = f->group->relay;
    f->clustered = relay != NULL && relay->look(f);
    f->elsewhere = unlikely(f->clustered) ? relay->gather : f->group->shards;
    return loading;
}

void dispatch_held(struct session *s)
{
    bool loading = look_around(s->front);
    batch_keys(s);
    s->running = true;
    if (execute(s, &s->batch[s->batch_at], loading))
        s->batch_at++;
    s->running = false;
    s->front->keys_of = NULL;
    if (s->holding) /* it was not executed */
        dispatch_hold_end(s);
    if (s->wait == WAIT_NONE)
        s->ops->wake(s->host);
    else if (unlikely(s->budget.active)) /* as after session_run(), which may not come for long */
        session_budget_step(s, SESSION_BLOCKED);
}

/* --- the loop --- */

/* At the etcd port the server itself writes the commands, so none is disabled there. */
static const struct command *resolve(const struct session *s, const struct slice *argv, int argc)
{
    const struct command *cmd = command_resolve(argv, argc);
    return likely(command_if_enabled(cmd) != NULL) || s->of_etcd_port ? cmd : NULL;
}

/* AT level command is that command, and all is done with it as without AT. */
static void take_level(struct session *s, struct request *q)
{
    const struct slice *argv = resp_args(&s->resp, &q->args);
    int level = q->args.argc > 2 ? cluster_level_find(argv[1]) : -1;
    if (level <= CLUSTER_LEVEL_DEFAULT)
        return; /* AT LOCAL */
    q->level = (uint8_t)level;
    q->args.first += 2;
    q->args.argc -= 2;
    q->command = resolve(s, argv + 2, (int)q->args.argc);
    q->screened = q->command == NULL;
}

static void take_batch(struct session *s, int64_t commands_max)
{
    s->batch_at = s->batch_len = 0;
    resp_release(&s->resp);
    while (s->batch_len < BATCH_COMMANDS && s->batch_len < commands_max) {
        struct request *q = &s->batch[s->batch_len];
        enum resp_result result = resp_next(&s->resp, &q->args);
        if (result == RESP_MORE)
            break;
        if (result == RESP_ERROR) {
            s->protocol_error = true;
            break;
        }
        const struct slice *argv = resp_args(&s->resp, &q->args);
        q->command = q->args.argc > 0 ? resolve(s, argv, (int)q->args.argc) : NULL;
        q->key_first = q->key_count = 0;
        q->level = CLUSTER_LEVEL_DEFAULT;
        q->noted = q->inner_noted = q->shown = q->begun = q->screened = q->keys_fit = false;
        q->weight = 0;
        if (unlikely(q->command == NULL))
            q->screened = true;
        else if (unlikely(q->command->does == DO_at))
            take_level(s, q);
        s->batch_len++;
    }
    s->front->keys_of = NULL;
}

/* Nothing more to execute: what now? */
static enum session_state input_needed(struct session *s)
{
    if (s->gather != NULL)
        return SESSION_IDLE; /* what it says now comes after those */
    if (s->protocol_error) {
        const char *text = resp_error(&s->resp);
        metrics_add(&metrics_of(s)->protocol_errors, 1);
        if (!s->resp.bad_length)
            limit_errors_note(s, slice_str(text), NULL, NULL, 0);
        reply_write_error(&s->reply, slice_str(text));
        s->closing = true;
    }
    if (s->ended)
        s->closing = true;
    return s->closing ? SESSION_CLOSING : SESSION_IDLE;
}

/* Whether a session with so much output has to pause. If not, *look_bytes says when to ask again.
 */
static __attribute__((noinline)) bool output_pauses(struct session *s, uint64_t pending,
                                                    uint64_t *look_bytes)
{
    uint64_t hard = (uint64_t)s->front->settings->output_limits.of[session_class(s)].hard_bytes;
    if ((hard > 0 && pending > hard) || s->reply.exceeded) {
        session_over_output(s);
        session_kill(s);
        return true;
    }
    session_budget_count(s);
    uint64_t most = hard > 0 && hard < OUTPUT_PAUSE_BYTES ? hard : OUTPUT_PAUSE_BYTES;
    if (pending >= most || !session_has_room(s))
        return true;
    *look_bytes = pending + OUTPUT_STEP_BYTES < most ? pending + OUTPUT_STEP_BYTES : most;
    return false;
}

static inline bool output_exceeded(struct session *s, uint64_t *look_bytes)
{
    uint64_t pending = reply_pending(&s->reply);
    if (unlikely(s->gather != NULL)) {
        pending += reply_pending(&s->gather->home);
        s->reply.exceeded |= s->gather->home.exceeded;
    }
    if (likely(pending < *look_bytes && !s->reply.exceeded))
        return false;
    return output_pauses(s, pending, look_bytes);
}

static enum session_state run_commands(struct session *s)
{
    struct front *f = s->front;
    f->settings = __atomic_load_n(&f->node->settings, __ATOMIC_ACQUIRE);
    uint64_t look_bytes = OUTPUT_STEP_BYTES;
    uint64_t hard = (uint64_t)f->settings->output_limits.of[session_class(s)].hard_bytes;
    if (hard > 0 && hard < look_bytes)
        look_bytes = hard;
    s->reply.pending_max = hard;
    bool loading = look_around(f);
    for (int64_t budget = f->settings->pipelined_commands_max; budget > 0;) {
        if (s->batch_at == s->batch_len) {
            if (f->timing.count > 0)
                timing_end(f);
            take_batch(s, budget);
            if (s->batch_len == 0)
                return input_needed(s);
            if (unlikely(f->top != NULL))
                top_pick(s);
        }
        if (unlikely(s->budget.active || s->resp.in.len > BUDGET_SMALL_BYTES_MIN) &&
            session_budget_awaits_copies(s))
            return SESSION_BLOCKED;
        while (s->batch_at < s->batch_len && budget > 0) {
            if (unlikely(output_exceeded(s, &look_bytes)))
                return s->closing ? SESSION_CLOSING : SESSION_OUTPUT_FULL;
            if (unlikely(!batch_keys_valid(s)))
                batch_keys(s);
            if (unlikely(!execute(s, &s->batch[s->batch_at], loading)))
                return s->wait == WAIT_NONE ? SESSION_MORE : SESSION_BLOCKED;
            s->batch_at++;
            budget--;
            if (unlikely(s->gather != NULL) && s->gather->full)
                return SESSION_MORE;
            if (unlikely(s->reply.exceeded))
                output_exceeded(s, &look_bytes);
            if (unlikely(s->closing))
                return SESSION_CLOSING;
        }
    }
    return SESSION_MORE;
}

/* A session's share of a turn is pipelined-commands-max commands. Those that went to other shards
 * are waited for before the next share: what is under way is bounded, and the host reads nothing
 * more meanwhile. */
enum session_state dispatch_run(struct session *s)
{
    enum session_state state = run_commands(s);
    if (s->front->timing.count > 0)
        timing_end(s->front);
    if (s->front->node->shards > 1 && !s->front->clustered && !node_loading(s->front->node)) {
        s->forwards &= s->batch_at < s->batch_len;
        shard_share(s->shard);
    }
    if (likely(s->gather == NULL) || state == SESSION_BLOCKED || s->killed)
        return state;
    if (!gather_send(s))
        return SESSION_BLOCKED;
    bool rest = state != SESSION_IDLE || s->protocol_error || s->ended;
    return s->closing ? SESSION_CLOSING : rest ? SESSION_MORE : SESSION_IDLE;
}
