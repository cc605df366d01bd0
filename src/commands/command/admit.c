/* Whether a command may be executed: what is refused, and what has to wait. */
#include <stdarg.h>
#include <stdio.h>
#include <strings.h>

#include "call/db_number.h"
#include "call/handlers.h"
#include "catalog/missing.h"
#include "cluster/state/cluster_numbers.h"
#include "cluster/view/cluster_gate.h"
#include "command/abandoned.h"
#include "command/access/audit.h"
#include "command/access/permit.h"
#include "command/admit.h"
#include "command/atomic/functions.h"
#include "command/atomic/multi.h"
#include "command/dispatch.h"
#include "command/gather.h"
#include "command/pause.h"
#include "command/sentinel.h"
#include "command/stats/monitor.h"
#include "command/stats/top_sampler.h"
#include "command/tracking/tracker.h"
#include "command/unconfirmed.h"
#include "types/dump.h"

#define UNKNOWN_SHOWN_BYTES_MAX 128
#define INSTEAD_BYTES           256

static void reject(struct session *s, struct call *c, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
static void reject(struct session *s, struct call *c, const char *format, ...)
{
    char text[1024];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    if (c->command != NULL && c->command->does == DO_exec) {
        multi_discard(s);
        reply_error(c, "EXECABORT Transaction discarded because of: %s",
                    strncmp(text, "ERR ", 4) == 0 ? text + 4 : text);
    } else {
        multi_spoil(s);
        reply_error(c, "%s", text);
    }
    if (c->command != NULL)
        s->front->stats[c->command->id].rejected++;
}

static void reject_unknown(struct session *s, struct call *c)
{
    struct slice name = c->argv[0];
    const struct command *container = command_if_enabled(command_find(name));
    const struct missing *missing = missing_find(container, c->argv[container != NULL]);
    char instead[INSTEAD_BYTES] = "";
    if (missing != NULL)
        snprintf(instead, sizeof(instead), "%s(%s)", container != NULL ? " " : "",
                 missing->instead);
    if (container != NULL) {
        char upper[32];
        size_t len = 0;
        for (; container->name[len] != '\0'; len++)
            upper[len] = (char)(container->name[len] & ~0x20);
        upper[len] = '\0';
        reject(s, c, "ERR unknown subcommand '%.*s'. Try %s HELP.%s",
               (int)(c->argv[1].len < UNKNOWN_SHOWN_BYTES_MAX ? c->argv[1].len
                                                              : UNKNOWN_SHOWN_BYTES_MAX),
               (const char *)c->argv[1].data, upper, instead);
        return;
    }
    char shown[2 * UNKNOWN_SHOWN_BYTES_MAX + 8];
    size_t len = 0;
    for (int i = 1; i < c->argc && len < UNKNOWN_SHOWN_BYTES_MAX; i++) {
        size_t room = UNKNOWN_SHOWN_BYTES_MAX - len;
        int take = (int)(c->argv[i].len < room ? c->argv[i].len : room);
        len += (size_t)snprintf(shown + len, sizeof(shown) - len, "'%.*s' ", take,
                                (const char *)c->argv[i].data);
    }
    shown[len] = '\0';
    reject(s, c, "ERR unknown command '%.*s', with args beginning with: %s%s",
           (int)(name.len < UNKNOWN_SHOWN_BYTES_MAX ? name.len : UNKNOWN_SHOWN_BYTES_MAX),
           (const char *)name.data, shown, instead);
}

/* A browser was tricked into talking to this port: what follows would be executed. */
static bool is_http(const struct slice *argv)
{
    return (argv[0].len == 4 && strncasecmp((const char *)argv[0].data, "post", 4) == 0) ||
           (argv[0].len == 5 && strncasecmp((const char *)argv[0].data, "host:", 5) == 0);
}

/* With RESP2 messages look like replies: so whoever is subscribed says nothing else. */
static bool is_for_subscribers(const struct command *cmd)
{
    switch (cmd->does) {
    case DO_subscribe:
    case DO_unsubscribe:
    case DO_psubscribe:
    case DO_punsubscribe:
    case DO_ssubscribe:
    case DO_sunsubscribe:
    case DO_ping:
    case DO_quit:
    case DO_reset:
        return true;
    default:
        return false;
    }
}

static bool is_for_monitors(const struct command *cmd)
{
    return cmd->does == DO_ping || cmd->does == DO_quit || cmd->does == DO_reset ||
           cmd->does == DO_monitor;
}

/* AT level, which stands before the command, is one, too. */
static bool is_permitted(struct session *s, struct request *q, const struct call *c,
                         char error[PERMIT_TEXT_BYTES])
{
    if (q->level != CLUSTER_LEVEL_DEFAULT &&
        !permit_command(s, command_find(slice_str("at")), c->argv, c->argc, error))
        return false;
    if (!permit_command(s, q->command, c->argv, c->argc, error) ||
        (q->command->does == DO_exec && !multi_permitted(s, error)))
        return false;
    if (!q->noted && !audit_command(s, q->command, c->argv, c->argc)) {
        snprintf(error, PERMIT_TEXT_BYTES, AUDIT_REFUSED_TEXT);
        return false;
    }
    q->noted = true;
    return true;
}

static bool selects_by_name(const struct session *s, const struct call *c)
{
    return db_selects_named(c) && !node_loading(s->front->node) &&
           db_by_argument(s->shard, c->argv[1]) < 0 && db_by_name(s->shard, c->argv[1]) >= 0;
}

enum verdict admit_command(struct session *s, struct request *q, struct call *c)
{
    const struct command *cmd = q->command;
    if (unlikely(s->tracker != NULL))
        tracker_begin(s, q);
    if (cmd == NULL) {
        if (is_http(c->argv)) {
            session_kill(s);
            return VERDICT_DONE;
        }
        reject_unknown(s, c);
        return VERDICT_DONE;
    }
    if (!command_arity_ok(cmd, c->argc) || cmd->does == DO_none) {
        bool lists = cmd->does == DO_keys && c->argc == 1;
        reject(s, c, "ERR wrong number of arguments for '%s' command%s", cmd->name,
               lists ? ". LIST shows the keys page by page, and KEYS * all at once" : "");
        return VERDICT_DONE;
    }
    if (s->front->trust == CLUSTER_STARTING && unconfirmed_waits(s, c))
        return VERDICT_PARKED;
    bool guest = !s->authenticated && sentinel_admits_guest(s, c);
    if (!(cmd->flags & CMD_NO_AUTH) && session_needs_auth(s) && !guest) {
        sentinel_note_refused(s, cmd);
        reject(s, c, "NOAUTH Authentication required.");
        return VERDICT_DONE;
    }
    if (__atomic_load_n(&s->abandoned, __ATOMIC_RELAXED)) {
        reject(s, c, "%s", abandoned_refusal(s));
        return VERDICT_DONE;
    }
    char error[PERMIT_TEXT_BYTES];
    if (!s->unrestricted && !guest && !is_permitted(s, q, c, error)) {
        reject(s, c, "%s", error);
        return VERDICT_DONE;
    }
    if (s->multi != NULL && (cmd->flags & CMD_NO_MULTI)) {
        reject(s, c, "ERR Command not allowed inside a transaction");
        return VERDICT_DONE;
    }
    if (s->multi != NULL && selects_by_name(s, c)) {
        reject(
            s, c,
            "ERR SELECT takes only numbers inside a transaction: select the keyspace before MULTI");
        return VERDICT_DONE;
    }
    if (s->subscribed && s->reply.version == 2 && !is_for_subscribers(cmd)) {
        reject(s, c,
               "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / "
               "RESET are allowed in this context",
               cmd->name);
        return VERDICT_DONE;
    }
    /* Lines may arrive at any moment, and must not land inside a reply that is half written. */
    if (s->monitors && !is_for_monitors(cmd)) {
        reject(s, c, "ERR Can't execute '%s': only PING / QUIT / RESET are allowed after MONITOR",
               cmd->name);
        return VERDICT_DONE;
    }
    /* The tables are another thread's meanwhile: no command looks up a key, whatever its row says.
     */
    if (node_loading(s->front->node) && (!(cmd->flags & CMD_LOADING) || c->key_count > 0)) {
        reject(s, c, LOADING_TEXT);
        return VERDICT_DONE;
    }
    if (s->front->gated && unconfirmed_is_gated(c)) {
        char why[CLUSTER_REASON_BYTES];
        if (gather_first(s) || (!unconfirmed_waited_out(s) && unconfirmed_waits(s, c)))
            return VERDICT_PARKED;
        cluster_gate_why(c->shard->view, why);
        reject(s, c, "LOADING this node serves no data yet: %s", why);
        return VERDICT_DONE;
    }
    if (s->front->pause_until_us != 0 && pause_parks(s, c))
        return VERDICT_PARKED;
    if (unlikely(s->tracker != NULL) && !tracker_admit(s, c))
        return VERDICT_PARKED;
    if (monitor_is_on(s->front))
        monitor_request(s, q, c);
    if (unlikely(q->weight != 0))
        top_count(s, q, c);
    return VERDICT_RUN;
}

static bool is_key(const struct command *cmd, const struct slice *argv, int argc, int arg)
{
    struct command_keys k = command_keys(cmd, argv, argc);
    return k.at != 0 &&
           (arg == k.at || (arg >= k.next && arg <= k.last && (arg - k.next) % k.step == 0));
}

bool admit_lengths_fit(const struct front *f, const struct command *cmd, const struct slice *argv,
                       int argc, bool keys_fit, char error[ADMIT_TEXT_BYTES])
{
    if (unlikely(!keys_fit)) {
        snprintf(error, ADMIT_TEXT_BYTES, "ERR key is longer than key-bytes-max (%u bytes)",
                 dispatch_key_bytes_max(f, cmd));
        return false;
    }
    if (!(cmd->flags & CMD_WRITE) || cmd->does == DO_restorerows) /* a node is no value */
        return true;
    uint64_t longest = (uint64_t)f->settings->value_bytes_max;
    if (cmd->does == DO_restore)
        longest += DUMP_OVERHEAD_BYTES_MAX; /* the value inside is looked at when it is unpacked */
    for (int i = 1; i < argc; i++) {
        if (unlikely(argv[i].len > longest) && !is_key(cmd, argv, argc, i) &&
            !functions_changes(cmd)) {
            snprintf(error, ADMIT_TEXT_BYTES,
                     "ERR value is longer than value-bytes-max (%lld bytes)",
                     (long long)f->settings->value_bytes_max);
            return false;
        }
    }
    return true;
}

bool admit_lengths(struct session *s, const struct request *q, struct call *c)
{
    char error[ADMIT_TEXT_BYTES];
    if (likely(admit_lengths_fit(s->front, q->command, c->argv, c->argc,
                                 q->key_count == 0 || q->keys_fit, error)))
        return true;
    reject(s, c, "%s", error);
    return false;
}

/* --- what is written to the call's own shard, and to those in c->held --- */

/* Nothing but deletes: what is kept of a short disk is for them. */
static bool only_frees(const struct call *c)
{
    if (unlikely(c->command->does == DO_exec && c->session != NULL))
        return !multi_grows(c->session);
    if (unlikely(c->command->does == DO_keyspace_alter))
        return call_arg_is(c, 3, "maxsize") || call_arg_is(c, 3, "policy") ||
               (c->argc == 5 && call_arg_is(c, 3, "history") && call_arg_is(c, 4, "0"));
    return (c->command->flags & CMD_FREES) != 0;
}

/* Whether only its run can tell if the request adds data. */
static bool is_weighed(const struct call *c)
{
    if (unlikely(c->command->does == DO_exec && c->session != NULL))
        return multi_may_move(c->session);
    return c->in_script || (c->command->flags & CMD_SCRIPT) != 0;
}

static int may_grow(const struct call *c, enum reserve_need need, uint64_t bytes)
{
    if (likely(need == RESERVE_ADDS))
        return shard_may_grow(c->shard, bytes);
    node_ask_reserve(c->node);
    return need == RESERVE_DELETES || node_has_reserve(c->node) ? 0
                                                                : shard_may_grow(c->shard, bytes);
}

const char *admit_room_refusal(struct call *c, enum reserve_need need, uint64_t bytes)
{
    if (likely(may_grow(c, need, bytes) != ST_NOSPACE)) {
        if (likely(shard_has_room(c->shard, bytes)))
            return NULL;
        if (shard_room_lack(c->shard) != ST_NOSPACE)
            return NOT_EXTENDED_TEXT;
    }
    metrics_add(&c->node->metrics[c->shard->id].writes_refused_diskfull, 1);
    return DISKFULL_TEXT;
}

static int may_write(const struct call *c, uint64_t bytes)
{
    int st = may_grow(c, only_frees(c) ? RESERVE_DELETES : reserve_need_of(c->command), bytes);
    if (unlikely(st == ST_NOSPACE) && is_weighed(c))
        st = 0;
    if (st == 0)
        st = shard_may_write(c->shard, bytes);
    shard_foreach (i, c->held)
        if (st == 0) /* what is written to it goes to the log from here */
            st = shard_pressure_status(node_shard(c->node, i));
    return st;
}

/* A compaction can take the last byte of a short disk until it ends, and the ballast is given up
 * only when a delete needs it. So deletes are refused only after they have found no room for a
 * while. */
static bool delete_waits(const struct call *c)
{
    struct front *f = c->front;
    if (!only_frees(c) || c->in_script)
        return false;
    if (f->no_room_us == 0)
        f->no_room_us = c->shard->now_us;
    return c->shard->now_us < f->no_room_us + DELETE_WAIT_US;
}

static unsigned pressure_of(const struct call *c)
{
    unsigned pressure = engine_pressure(c->shard->engine);
    shard_foreach (i, c->held) {
        unsigned other = engine_pressure(node_shard(c->node, i)->engine);
        pressure = other > pressure ? other : pressure;
    }
    return pressure;
}

/* The stored elements limit what other moves add to a full memory. Only the reserve limits these.
 */
static bool registers_worker(const struct command *cmd)
{
    return cmd->does == DO_xgroup_create || cmd->does == DO_xgroup_createconsumer;
}

const char *admit_write_refusal(struct call *c, uint64_t bytes, bool waited, uint64_t *ret_wait_us)
{
    struct shard_metrics *metrics = &c->node->metrics[c->shard->id];
    *ret_wait_us = 0;
    bytes += (uint64_t)c->argc * SHARD_WRITE_BYTES;
    if (bytes > ATOMIC_BYTES_MAX && c->command->does != DO_exec) /* looks at its size itself */
        return "ERR the command writes more than " TEXT_OF(ATOMIC_MEBIBYTES_MAX) " MiB at once";
    if (unlikely(!c->node->durable) && registers_worker(c->command) && !is_weighed(c)) {
        struct reserve_weight weight = {.most = RESERVE_MOVES, .grown_bytes = (int64_t)bytes};
        return reserve_refusal(c, &weight, bytes, true);
    }
    switch (may_write(c, bytes)) {
    case 0:
        c->front->no_room_us = 0;
        break;
    case ST_NOSPACE:
        if (delete_waits(c)) {
            *ret_wait_us = WRITE_DELAY_US_MAX;
            return NULL;
        }
        metrics_add(&metrics->writes_refused_diskfull, 1);
        return DISKFULL_TEXT;
    case ST_NOMEM:
        if (is_weighed(c) || only_frees(c) || (c->command->flags & CMD_MOVES))
            return NULL;
        return (c->command->flags & CMD_DENYOOM) || c->command->does == DO_exec ? OOM_TEXT : NULL;
    case ST_TIMEOUT:
        return NOT_EXTENDED_TEXT;
    case ST_AGAIN:
        metrics_add(&metrics->writes_slowed, 1);
        *ret_wait_us = WRITE_RETRY_US;
        return NULL;
    default:
        return node_deleted(c->node) ? DELETED_TEXT : MISCONF_TEXT;
    }
    uint64_t pressure = pressure_of(c);
    if (unlikely(pressure > 0) && !waited) {
        /* The closer to the hard limit, the longer a writer waits, so that the flush keeps up. */
        metrics_add(&metrics->writes_slowed, 1);
        *ret_wait_us =
            1 + pressure * pressure * WRITE_DELAY_US_MAX / (PRESSURE_FULL * PRESSURE_FULL);
    }
    return NULL;
}

enum verdict admit_script(struct session *s, struct call *c)
{
    uint64_t wait_us;
    if (s->front->clustered || s->multi != NULL || (c->command->flags & CMD_READONLY))
        return VERDICT_RUN;
    admit_write_refusal(c, 0, s->write_slowed, &wait_us); /* its writes are told why not */
    if (likely(wait_us == 0))
        return VERDICT_RUN;
    if (gather_first(s))
        return VERDICT_PARKED;
    s->write_slowed = true;
    session_delay(s, wait_us);
    return VERDICT_PARKED;
}

enum verdict admit_write(struct session *s, struct call *c)
{
    uint64_t bytes = 0, wait_us;
    for (int i = 1; i < c->argc; i++)
        bytes += c->argv[i].len;
    bool exec = c->command->does == DO_exec;
    if (exec)
        bytes = multi_bytes(s);
    const char *refusal = admit_write_refusal(c, bytes, s->write_slowed, &wait_us);
    if (unlikely(refusal != NULL)) {
        if (exec)
            multi_discard(s);
        reject(s, c, "%s", refusal);
        return VERDICT_DONE;
    }
    if (likely(wait_us == 0))
        return VERDICT_RUN;
    if (gather_first(s))
        return VERDICT_PARKED;
    s->write_slowed = true;
    session_delay(s, wait_us);
    return VERDICT_PARKED;
}
