/* Commands about the server: whole databases, time, snapshots, shutdown, DEBUG. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/number.h"
#include "call/db_number.h"
#include "call/handlers.h"
#include "command/access/flush_log.h"
#include "command/access/permit.h"
#include "command/atomic/watch.h"
#include "command/cluster_call.h"
#include "command/pending.h"

#define DEBUG_SLEEP_S_MAX 3600

/* --- whole databases; all shards are held --- */

/* [ASYNC | SYNC]: the same here, the space is always freed in the background. */
static bool parse_flush(struct call *c)
{
    if (c->argc == 1 || (c->argc == 2 && (call_arg_is(c, 1, "async") || call_arg_is(c, 1, "sync"))))
        return true;
    reply_syntax_error(c);
    return false;
}

static bool ids_left(struct call *c, unsigned count)
{
    bool left = node_ids_left(c->node, count);
    if (!left)
        reply_error(c, "ERR the ids of keyspaces are used up: restore a backup into a new node");
    return left;
}

void cmd_flushdb(struct call *c)
{
    if (!parse_flush(c) || !ids_left(c, 1))
        return;
    watch_before_change(c, c->db, c->db);
    flush_log_standalone(c, c->db);
    node_flush_db(c->node, c->shard, c->db);
    c->gate = c->shard->turn;
    reply_ok(c);
}

void cmd_flushall(struct call *c)
{
    if (!parse_flush(c) || !ids_left(c, NODE_SPACES))
        return;
    uint64_t spared = permit_flushall_spares(c->front, c->db);
    for (unsigned db = 0; db < NODE_SPACES; db++)
        if (!(spared >> db & 1))
            watch_before_change(c, db, db);
    flush_log_standalone(c, c->db);
    node_flush_all(c->node, c->shard, spared);
    c->gate = c->shard->turn;
    reply_ok(c);
}

static bool parse_db(struct call *c, int arg, const char *error, unsigned *ret_db)
{
    int64_t db;
    if (!call_arg_range(c, arg, INT32_MIN, INT32_MAX, error, &db))
        return false;
    /* A number that is no database is told apart only when both are numbers. */
    int place = db_of_call(c, db);
    *ret_db = place < 0 ? UINT32_MAX : (unsigned)place;
    return true;
}

void cmd_swapdb(struct call *c)
{
    unsigned a, b;
    if (!parse_db(c, 1, "ERR invalid first DB index", &a) ||
        !parse_db(c, 2, "ERR invalid second DB index", &b))
        return;
    if (a == UINT32_MAX || b == UINT32_MAX) {
        reply_error(c, DB_RANGE_TEXT);
        return;
    }
    if (a != b && (c->node->keyspaces.history[a] | c->node->keyspaces.history[b]) != 0) {
        reply_error(
            c, "ERR a keyspace with a HISTORY can't be swapped, as its readers would miss that");
        return;
    }
    if (a != b && !node_may_swap(c->node, a, b)) {
        reply_error(c,
                    "ERR keyspaces can be swapped only if they have the same MAXSIZE and POLICY");
        return;
    }
    if (a != b) {
        watch_before_change(c, a, b);
        watch_before_change(c, b, a);
        node_swap_db(c->node, c->shard, a, b);
        c->gate = c->shard->turn;
    }
    reply_ok(c);
}

/* --- small answers --- */

/* A script of a cluster gets the time at which its writes take effect: the clock of the node that
 * runs it may be off, which must not show in how long keys live. */
static uint64_t time_us(const struct call *c)
{
    struct env *env = c->shard->env;
    if (c->in_script && c->script == NULL)
        return c->now_ms * 1000;
    return env->ops->now_wall_us != NULL ? env->ops->now_wall_us(env)
                                         : env->ops->now_wall_ms(env) * 1000;
}

void cmd_time(struct call *c)
{
    char text[NUMBER_TEXT_MAX];
    uint64_t now_us = time_us(c);
    reply_array(c, 2);
    reply_bulk(c, slice_make(text, number_format_u64(text, now_us / 1000000)));
    reply_bulk(c, slice_make(text, number_format_u64(text, now_us % 1000000)));
}

void cmd_role(struct call *c)
{
    reply_array(c, 3);
    reply_text(c, "master");
    reply_int(c, 0);
    reply_array(c, 0);
}

void cmd_module_list(struct call *c)
{
    reply_array(c, 0);
}

void cmd_module_help(struct call *c)
{
    reply_help(c);
}

void cmd_lolwut(struct call *c)
{
    reply_verbatim(c, slice_str("Torc " TORC_VERSION "\n"));
}

void cmd_lastsave(struct call *c)
{
    reply_int(c, (int64_t)(__atomic_load_n(&c->node->last_save_ms, __ATOMIC_RELAXED) / 1000));
}

void cmd_bgrewriteaof(struct call *c)
{
    reply_status(c, c->in_exec ? "Background append only file rewriting scheduled"
                               : "Background append only file rewriting started");
}

/* --- snapshots --- */

struct save {
    struct node_snapshot snapshot;
    struct front_group *group;
    struct call *c; /* NULL: nobody waits for it */
};

static void save_done(struct node_snapshot *snapshot, int st)
{
    struct save *save = container_of(snapshot, struct save, snapshot);
    struct front_saves *saves = &save->group->saves;
    struct env *env = snapshot->home->env;
    uint64_t now_ms = env->ops->now_wall_ms(env);
    uint64_t started_ms = __atomic_load_n(&saves->started_ms, __ATOMIC_RELAXED);
    __atomic_store_n(&saves->took_ms, now_ms > started_ms ? now_ms - started_ms : 0,
                     __ATOMIC_RELAXED);
    __atomic_store_n(&save->group->node->save_status, st, __ATOMIC_RELAXED);
    __atomic_store_n(&saves->started_ms, 0, __ATOMIC_RELEASE);
    __atomic_fetch_add(&saves->done, 1, __ATOMIC_RELAXED);
    struct call *c = save->c;
    free(save);
    if (c == NULL)
        return;
    if (st < 0)
        reply_error(c, "ERR the snapshot failed: %s", status_text(st));
    else
        reply_ok(c);
    call_resume(c);
}

/* Begins a snapshot. waits: the reply comes when it is done. false: the error was replied. */
static bool save_begin(struct call *c, bool waits)
{
    const struct node_hooks *hooks = &c->node->hooks;
    if (!c->node->durable || hooks->snapshot == NULL) {
        reply_error(c,
                    "ERR nothing is kept on disk (persistence no): there is no snapshot to take");
        return false;
    }
    struct save *save = mem_zalloc(sizeof(*save));
    save->snapshot.done = save_done;
    save->snapshot.home = c->shard;
    save->group = c->front->group;
    save->c = waits ? c : NULL;
    struct front_saves *saves = &c->front->group->saves;
    int st = hooks->snapshot(hooks->ctx, &save->snapshot);
    if (st < 0) {
        free(save);
        if (st == ST_AGAIN)
            reply_error(c, "ERR Background save already in progress");
        else
            reply_error(c, "ERR the snapshot failed: %s", status_text(st));
        return false;
    }
    __atomic_store_n(&saves->started_ms, front_wall_ms(c->front), __ATOMIC_RELAXED);
    if (waits)
        call_await(&save->c);
    return true;
}

void cmd_save(struct call *c)
{
    save_begin(c, true);
}

void cmd_bgsave(struct call *c)
{
    if (c->argc > 2 || (c->argc == 2 && !call_arg_is(c, 1, "schedule"))) {
        reply_syntax_error(c);
        return;
    }
    if (save_begin(c, false))
        reply_status(c, c->in_exec ? "Background saving scheduled" : "Background saving started");
}

/* --- SHUTDOWN --- */

void cmd_shutdown(struct call *c)
{
    bool save = false, nosave = false, abort = false, now = false, force = false;
    for (int i = 1; i < c->argc; i++) {
        bool *flag = call_arg_is(c, i, "save")     ? &save
                     : call_arg_is(c, i, "nosave") ? &nosave
                     : call_arg_is(c, i, "abort")  ? &abort
                     : call_arg_is(c, i, "now")    ? &now
                     : call_arg_is(c, i, "force")  ? &force
                                                   : NULL;
        if (flag == NULL) {
            reply_syntax_error(c);
            return;
        }
        *flag = true;
    }
    if ((abort && c->argc > 2) || (save && nosave)) {
        reply_syntax_error(c);
        return;
    }
    if (abort) {
        reply_error(c, "ERR No shutdown in progress.");
        return;
    }
    /* No reply: the connection ends. What was acknowledged is in the log whatever was asked. */
    c->session->closing = true;
    c->shard->env->ops->shutdown(c->shard->env, false);
}

/* --- DEBUG --- */

static bool debug_allowed(struct call *c)
{
    int who = call_settings(c)->enable_debug_command;
    if (who == DEBUG_EVERYBODY || (who == DEBUG_LOCAL && c->session->peer_local))
        return true;
    reply_error(c, "ERR DEBUG command not allowed. If the enable-debug-command option is set to "
                   "\"local\", you can run it from a local connection, otherwise you need to set "
                   "this option in the configuration file, and then restart the server.");
    return false;
}

/* Keeps the shard's thread busy, so that tests see what a stalled shard does. */
static void debug_sleep(struct call *c)
{
    long double seconds;
    if (number_parse_float(call_arg(c, 2), &seconds) < 0)
        seconds = 0; /* as Redis reads what is no number */
    if (seconds > DEBUG_SLEEP_S_MAX)
        seconds = DEBUG_SLEEP_S_MAX;
    uint64_t until_us = front_now_us(c->front) + (uint64_t)(seconds > 0 ? seconds * 1e6L : 0);
    while (front_now_us(c->front) < until_us)
        ;
    reply_ok(c);
}

void cmd_debug(struct call *c)
{
    if (!debug_allowed(c))
        return;
    if (call_arg_is(c, 1, "help") && c->argc == 2) {
        static const char *const lines[] = {
            "DEBUG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
            "SLEEP <seconds>",
            "    Keeps this connection's shard busy, an hour at most.",
            "SET-ACTIVE-EXPIRE (0|1)",
            "    Accepted; nothing changes.",
            "JMAP",
            "    Accepted; does nothing.",
            "HELP",
            "    List the subcommands.",
        };
        reply_array(c, ARRAY_SIZE(lines));
        for (size_t i = 0; i < ARRAY_SIZE(lines); i++)
            reply_status(c, lines[i]);
    } else if (call_arg_is(c, 1, "sleep") && c->argc == 3) {
        debug_sleep(c);
    } else if ((call_arg_is(c, 1, "set-active-expire") && c->argc == 3) ||
               (call_arg_is(c, 1, "jmap") && c->argc == 2)) {
        reply_ok(c);
    } else {
        struct slice sub = call_arg(c, 1);
        reply_error(c,
                    "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try DEBUG "
                    "HELP.",
                    (int)(sub.len < 128 ? sub.len : 128), (const char *)sub.data);
    }
}
