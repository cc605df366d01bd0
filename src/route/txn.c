#include "route/txn_private.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/hlc.h"
#include "base/mem.h"
#include "base/planted.h"
#include "call/weight.h"
#include "command/admit.h"
#include "command/atomic/eval.h"
#include "command/front_state.h"
#include "group/groups.h"
#include "machine/machine_item.h"
#include "node/timing.h"
#include "route/reach.h"
#include "route/reroute.h"
#include "route/route.h"
#include "route/route_target.h"
#include "route/txn_overlay.h"
#include "route/txn_tail.h"
#include "route/types_switch.h"
#include "store/overlay.h"

#define PAUSE_US        2000 /* before another try, times how often; at most: */
#define PAUSE_US_MAX    40000
#define STALE_TRIES_MAX 5 /* under a seal, further tries do not lengthen the pause */
#define SHARED_MISSES_MAX                                                   \
    16 /* runs that miss rows; then the requests that still do are left out \
        */
#define SHARED_CONFLICTS_MAX 3       /* tries that meet locks; then it locks in order, too */
#define TRACKED_MISSES_MAX   32      /* runs that miss rows; then a tracked script yields */
#define LATE_SPREAD_MASK     0xfffff /* 16 ms */
#define VALUE_COPIES         3 /* of a value that is read: in the answer, the route and the overlay */
#define NO_STAMPS_TEXT       "TRYAGAIN the node's clock reservation is not renewed yet"
#define LATE_TEXT                                                                            \
    "TRYAGAIN the transaction, or long commands before it, ran for all of cluster-timeout: " \
    "nothing was carried out; give its keys one {hash tag}, or use a keyspace with PARTITIONS 1"
#define NO_ROOM_TEXT                                                                   \
    "TRYAGAIN other transactions held this node's memory for all of cluster-timeout: " \
    "nothing was carried out; send fewer large ones at a time, or raise the node's memory"

static uint64_t stamp_make(struct txn *t);

/* --- ends --- */

static void settle(struct txn *t, enum txn_outcome outcome)
{
    if (t->settled)
        return;
    t->settled = true;
    t->outcome = outcome;
}

/* Nothing undoes it any more: subscribers hear of it. */
void txn_settle_done(struct txn *t)
{
    if (!t->settled) {
        notices_send(t->front, &t->overlay.notices, 0);
        txn_overlay_remember(&t->overlay);
    }
    settle(t, TXN_DONE);
}

static bool over_due(const struct txn *t)
{
    return front_now_us(t->front) >= t->due_us || t->front->reach->view->removed;
}

static void release(struct txn *t)
{
    MEM_AUTO uint16_t *parts = mem_alloc(txn_part_count(t) * sizeof(*parts));
    unsigned count = 0;
    for (unsigned i = 0; i < txn_part_count(t); i++) {
        struct txn_part *part = txn_part_of(t, i);
        if (part->sent)
            parts[count++] = part->partition;
        part->sent = false;
    }
    if (count > 0)
        txn_tail(t->front, &t->id, t->time, TAIL_RELEASES, parts, count, 0);
}

static void fail_text(struct txn *t, const char *text)
{
    buffer_clear(&t->result);
    buffer_printf(&t->result, "-%s\r\n", text);
    settle(t, TXN_FAILED);
}

/* Ends a transaction that has not tried to commit, for what its commands do. */
static void refuse(struct txn *t, const char *text)
{
    t->apart = true;
    fail_text(t, text);
    release(t);
}

static void refuse_limit(struct txn *t, const char *text);

static void refuse_long(struct txn *t)
{
    char text[256];
    snprintf(text, sizeof(text),
             "ERR the transaction's keys and values in one partition are longer than "
             "%s (%" PRIu64 " bytes): write less at a time",
             txn_part_limit_name(t->front), txn_part_bytes_max(t->front));
    refuse_limit(t, text);
}

/* The partition's answer is not one to go on with: its reply. */
static void fail_part(struct txn *t, const struct txn_part *part)
{
    struct machine *m = t->overlay.machine;
    struct slice result;
    enum machine_outcome outcome = txn_answer_of(t, part, &result);
    enum route_outcome route = route_outcome(t->route, part->item);
    char text[128];
    buffer_clear(&t->result);
    if (route == ROUTE_DONE && outcome == MACHINE_BAD && result.len > 0) {
        buffer_append_slice(&t->result, result);
    } else if (route == ROUTE_REFUSED || route == ROUTE_UNREACHED || t->uncertain) {
        route_item_error(t->route, part->item, &m->reply);
        machine_reply_move(m, &t->result);
    } else {
        snprintf(text, sizeof(text),
                 "CLUSTERDOWN partition %u could not be locked in time: nothing was carried out",
                 part->partition);
        fail_text(t, text);
    }
    settle(t, TXN_FAILED);
}

static void again(struct txn *t)
{
    struct env *env = t->front->shard->env;
    uint64_t pause_us = t->tries < 2 ? 0 : (uint64_t)t->tries * PAUSE_US;
    t->tries++;
    t->then = txn_start;
    if (pause_us == 0) {
        t->ready = true;
        return;
    }
    /* Those that met one another go apart. */
    pause_us += t->id.stamp % 7 * (PAUSE_US / 4);
    pause_us = pause_us < PAUSE_US_MAX ? pause_us : PAUSE_US_MAX;
    env->ops->timer(env, &t->timer, front_now_us(t->front) + pause_us);
}

static void await_room(struct txn *t)
{
    if (t->patient && !t->orphan)
        txn_set_deadlines(t);
    if (over_due(t))
        fail_text(t, NO_ROOM_TEXT);
    else
        again(t);
}

bool txn_gives_way(struct txn *t)
{
    if (txn_room_keep(t))
        return false;
    txn_step_begin(t); /* frees the answers */
    txn_overlay_forget(&t->overlay);
    await_room(t);
    release(t);
    return true;
}

/* A full disk has refused the locks. Only a run can tell whether the transaction is a move. */
static bool may_try_as_move(const struct txn *t, const struct txn_part *part)
{
    static const char full[] = "-DISKFULL";
    if (t->overlay.moves_only || !t->overlay.asks ||
        route_outcome(t->route, part->item) != ROUTE_REFUSED)
        return false;
    struct slice error = route_result(t->route, part->item);
    return error.len >= strlen(full) && memcmp(error.data, full, strlen(full)) == 0;
}

static void try_as_move(struct txn *t)
{
    t->overlay.moves_only = true;
    again(t);
    release(t);
}

/* What the partitions said lets it not go on: once more, or an error. */
void txn_fail_or_again(struct txn *t, const struct txn_part *part)
{
    struct slice result;
    enum machine_outcome outcome = txn_answer_of(t, part, &result);
    enum route_outcome route = route_outcome(t->route, part->item);
    struct machine_txn holder;
    bool refused = route == ROUTE_REFUSED || (route == ROUTE_DONE && outcome == MACHINE_BAD) ||
                   (route == ROUTE_UNREACHED && route_lost(t->front->reach, part->partition));
    if (outcome == MACHINE_GONE && result.len >= 8 && bytes_get_u64(result.data) > t->late)
        t->late = bytes_get_u64(result.data);
    if (outcome == MACHINE_LOCKED) {
        t->conflicts++;
        t->contended = part->partition;
    }
    if (outcome == MACHINE_STALE) /* the view comes a moment later */
        t->tries = t->tries < 2 ? 2 : t->tries < STALE_TRIES_MAX ? t->tries : STALE_TRIES_MAX;
    t->apart = refused;
    if (t->contends && !over_due(t) && outcome == MACHINE_LOCKED &&
        machine_txn_holder(result, &holder) && holder.stamp != 0) /* else a scan goes first */
        settle(t, TXN_CONTENDED);
    else if (refused || over_due(t))
        fail_part(t, part);
    else
        again(t);
    release(t);
}

/* --- yielding to a lane: txn_set_yields() --- */

static bool fits_lane(const struct txn *t)
{
    uint64_t dbs = 0;
    for (unsigned i = 0; t->yields != 0 && i < txn_overlay_count(&t->overlay); i++)
        if (!txn_overlay_row(&t->overlay, i)->node)
            dbs |= UINT64_C(1) << txn_overlay_row(&t->overlay, i)->db;
    return t->yields != 0 && dbs == t->yields && txn_part_count(t) == 1;
}

static bool yields_at_start(struct txn *t)
{
    if (t->caller != NULL && t->caller->reader != 0)
        return false;
    bool fits = fits_lane(t);
    t->yields = 0;
    return fits;
}

/* Whether a tracked script should stop fetching rows, while the lane still has time to run it. */
static bool fetches_too_long(const struct txn *t)
{
    uint64_t reserve_us = timing_command_us(t->front->node) / 2;
    return t->misses >= TRACKED_MISSES_MAX ||
           front_now_us(t->front) + reserve_us >= t->yield_due_us;
}

/* Ends a tracked script's transaction before it commits, if the lane can take over. */
static bool try_yield(struct txn *t)
{
    if (!fits_lane(t) || t->rehomed || front_now_us(t->front) >= t->yield_due_us)
        return false;
    settle(t, TXN_YIELDED);
    release(t);
    return true;
}

/* --- the decision --- */

/* The request was carried out before, or can't be any more. */
static void refused_again(struct txn *t, const struct txn_part *home, enum machine_outcome outcome,
                          struct slice result)
{
    if (outcome == MACHINE_SAID && machine_result(&result, &outcome) == 0) {
        buffer_clear(&t->result);
        buffer_append_slice(&t->result, result);
        settle(t, outcome == MACHINE_BROKEN ? TXN_BROKEN
                  : outcome == MACHINE_BAD  ? TXN_FAILED
                                            : TXN_DONE);
    } else {
        fail_part(t, home);
    }
    release(t);
}

static void number_back(struct txn *t)
{
    const struct txn_part *home = txn_part_of(t, t->home);
    struct slice result;
    enum machine_outcome outcome = txn_answer_of(t, home, &result);
    if (outcome == MACHINE_GONE)
        settle(t, TXN_FAILED);
    else
        refused_again(t, home, outcome, result);
}

/* A numbered request may reach a limit only because an earlier copy of it took effect. So its home
 * gets a COMMIT under an id that holds no locks: that writes nothing, but judges the number. */
static void refuse_limit(struct txn *t, const char *text)
{
    if (t->overlay.opened.request.number == 0 || !shard_has_stamps(t->front->shard)) {
        refuse(t, t->overlay.opened.request.number == 0 ? text : NO_STAMPS_TEXT);
        return;
    }
    release(t);
    buffer_clear(&t->result);
    buffer_printf(&t->result, "-%s\r\n", text);
    overlay_clear(t->overlay.writes);
    t->id.stamp = stamp_make(t);
    txn_step_begin(t);
    CHECK(txn_step_add(t, txn_part_of(t, t->home), MACHINE_COMMIT, 0));
    txn_step_send(t, number_back);
}

/* The same with a partition's error reply. */
static void refuse_as(struct txn *t, struct slice reply)
{
    char text[512];
    int len = reply.len > 3 ? (int)reply.len - 3 : 0;
    snprintf(text, sizeof(text), "%.*s", len, len > 0 ? (const char *)reply.data + 1 : "");
    refuse_limit(t, text);
}

static void committed(struct txn *t)
{
    MEM_AUTO uint16_t *parts = mem_alloc(txn_part_count(t) * sizeof(*parts));
    unsigned count = 0;
    for (unsigned i = 0; i < txn_part_count(t); i++)
        if (i != t->home)
            parts[count++] = txn_part_of(t, i)->partition;
    if (PLANTED(txn_resolve_forgets) && count > 0)
        count--;
    txn_tail(t->front, &t->id, t->time, TAIL_COMMITS, parts, count, txn_writer(t));
    if (t->broken)
        settle(t, TXN_BROKEN);
    else
        txn_settle_done(t);
}

static void commit(struct txn *t);

static void commit_back(struct txn *t)
{
    struct txn_part *home = txn_part_of(t, t->home);
    struct slice result;
    enum route_outcome route = route_outcome(t->route, home->item);
    enum machine_outcome outcome = txn_answer_of(t, home, &result);
    if (outcome == MACHINE_DONE) {
        committed(t);
        return;
    }
    bool numbered = t->overlay.opened.request.number > 0 && route == ROUTE_DONE;
    if (numbered && (outcome == MACHINE_SAID || (outcome == MACHINE_BAD && result.len > 0))) {
        refused_again(t, home, outcome, result);
        return;
    }
    /* It was pushed and aborted, unless it was committed so long ago that this is forgotten. */
    if (outcome == MACHINE_GONE && !(t->uncertain && over_due(t))) {
        t->uncertain = false;
        txn_fail_or_again(t, home);
        return;
    }
    t->uncertain |= route != ROUTE_REFUSED && route != ROUTE_UNREACHED;
    if (!t->uncertain)
        txn_fail_or_again(t, home);
    else if (!over_due(t))
        commit(t); /* decided once, it says so */
    else
        fail_text(t, "UNCERTAIN no answer from the leader of the transaction's home partition: the "
                     "transaction may or may not take effect, as a whole");
}

static void commit(struct txn *t)
{
    struct txn_part *home = txn_part_of(t, t->home);
    if (!t->uncertain && front_now_us(t->front) >= t->commit_due_us) {
        refuse(t, LATE_TEXT);
        return;
    }
    txn_step_begin(t);
    route_hurries(t->route, t->commit_due_us);
    if (PLANTED(txn_answer_before_decision))
        settle(t, TXN_DONE);
    if (txn_step_add(t, home, MACHINE_COMMIT, 0))
        txn_step_send(t, commit_back);
    else
        refuse_long(t);
}

static void intent_back(struct txn *t)
{
    struct txn_part *failed = txn_first_failed(t);
    if (failed != NULL)
        txn_fail_or_again(t, failed);
    else
        commit(t);
}

static bool part_writes(const struct txn *t, const struct txn_part *part)
{
    struct record record;
    for (unsigned i = part->first; i < part->first + part->count; i++)
        if (txn_overlay_written(&t->overlay, txn_overlay_row(&t->overlay, i), &record))
            return true;
    return false;
}

static void intend(struct txn *t)
{
    txn_step_begin(t);
    for (unsigned i = 0; i < txn_part_count(t); i++)
        if (i != t->home && part_writes(t, txn_part_of(t, i)) &&
            !txn_step_add(t, txn_part_of(t, i), MACHINE_INTENT, 0)) {
            refuse_long(t);
            return;
        }
    if (route_count(t->route) == 0)
        commit(t);
    else
        txn_step_send(t, intent_back);
}

/* --- what writes nothing: all locks were held at once when each still is at its release --- */

static void read_back(struct txn *t)
{
    for (unsigned i = 0; i < txn_part_count(t); i++) {
        struct txn_part *part = txn_part_of(t, i);
        struct slice result;
        bool held =
            txn_answer_of(t, part, &result) == MACHINE_DONE && result.len > 0 && result.data[0];
        if (held)
            continue;
        if (over_due(t))
            fail_part(t, part);
        else
            again(t);
        return;
    }
    txn_settle_done(t);
}

static void read_release(struct txn *t)
{
    txn_step_begin(t);
    for (unsigned i = 0; i < txn_part_count(t); i++)
        txn_step_add(t, txn_part_of(t, i), MACHINE_RESOLVE, 0);
    txn_step_send(t, read_back);
}

/* --- locks --- */

static void gather(struct txn *t);

/* A run has missed keys that were not declared, or nodes. */
static void more_rows(struct txn *t)
{
    struct txn_overlay *o = &t->overlay;
    struct shard *s = t->front->shard;
    metrics_add(&s->node->metrics[s->id].transaction_reruns, 1);
    if (++t->misses >= SHARED_MISSES_MAX && o->shared != NULL)
        o->requests = o->complete > 0 ? o->complete : 1;
    bool locked_before = txn_parts_extend(t);
    t->in_order = false; /* the new keys are out of order, so waiting could deadlock */
    bool exhausted = reruns_exhausted(&o->reruns, t->front);
    if (t->yields != 0 && (exhausted || fetches_too_long(t)) && try_yield(t))
        return;
    if (exhausted) {
        refuse_limit(t, RERUNS_TEXT);
    } else if (over_due(t)) {
        refuse(t, "TRYAGAIN the transaction's keys could not all be locked and read in time: "
                  "nothing was carried out; declare a script's keys, give them one {hash tag}, or "
                  "use a keyspace with PARTITIONS 1");
    } else if (locked_before && !types_on(t->front->reach)) {
        t->then = txn_start;
        t->ready = true;
        release(t);
    } else {
        gather(t);
    }
}

/* After a complete run. false: it has ended, or tries again when the feature may be on. */
static bool may_write(struct txn *t)
{
    char error[TYPES_ERROR_BYTES];
    int st = t->overlay.typed && !PLANTED(txn_types_unasked)
                 ? types_switch_on(t->front->reach, t->overlay.features, error)
                 : 0;
    if (st == ST_VERSION) {
        refuse(t, error);
    } else if (st != 0 && over_due(t)) {
        refuse(t, "TRYAGAIN the cluster log has not switched collections on yet: nothing was "
                  "carried out");
    } else if (st != 0) {
        again(t);
        release(t);
    }
    return st == 0;
}

/* Scripts have taken their time of this turn: it goes on in a later one. */
static bool puts_off(struct txn *t, void (*then)(struct txn *t))
{
    struct env *env = t->front->shard->env;
    if (likely(!t->overlay.asks) || !eval_rests(t->front))
        return false;
    t->then = then;
    env->ops->timer(env, &t->timer, eval_wake_us(t->front, t->rests++));
    return true;
}

/* cluster-timeout limits the waiting for others, so the time of reruns is added to it. */
static bool run_locked(struct txn *t)
{
    struct txn_overlay *o = &t->overlay;
    uint64_t begin_us = reruns_begin(&o->reruns, t->front);
    buffer_clear(&t->result);
    bool done = txn_overlay_run(o, txn_clock_read(&t->clock, o, hlc_wall_ms(t->time)), &t->result);
    uint64_t due_us = t->due_us + reruns_end(&o->reruns, t->front, begin_us);
    if (due_us <= t->last_us)
        t->due_us = due_us;
    return done;
}

static void locked_all(struct txn *t)
{
    if (puts_off(t, locked_all))
        return;
    bool complete = t->blind || run_locked(t);
    if (unlikely(t->overlay.lists) && try_yield(t))
        return;
    if (!t->blind) {
        if (!complete) {
            if (t->overlay.refusal[0] != '\0')
                refuse_limit(t, t->overlay.refusal);
            else
                more_rows(t);
            return;
        }
        CHECK(!txn_parts_extend(t)); /* by the nodes that it writes */
        if (!may_write(t))
            return;
    }
    bool numbered = t->overlay.opened.request.number > 0;
    if (!txn_overlay_writes(&t->overlay) && !numbered)
        read_release(t);
    else if (t->blind)
        commit(t);
    else
        intend(t);
}

/* A watched key has changed. A numbered request is answered so whenever it is sent again, unless
 * its home partition knows better: another transaction, of no keys, asks it and has it kept. */
static void break_off(struct txn *t)
{
    bool numbered = t->overlay.opened.request.number > 0 && !PLANTED(txn_broken_forgotten);
    release(t);
    if (!numbered) {
        settle(t, TXN_BROKEN);
        return;
    }
    t->broken = t->ready = true;
    t->then = txn_start;
}

static void step_back(struct txn *t,
                      bool (*take)(struct txn *t, struct txn_part *part, struct slice result))
{
    struct txn_part *failed = txn_first_failed(t);
    struct slice result;
    for (unsigned i = 0; i < txn_part_count(t) && failed == NULL; i++) {
        struct txn_part *part = txn_part_of(t, i);
        if (!part->asked)
            continue;
        txn_answer_of(t, part, &result);
        if (!take(t, part, result)) {
            refuse(t, "ERR the answer of a partition is malformed");
            return;
        }
    }
    if (failed != NULL && txn_answer_of(t, failed, &result) == MACHINE_BROKEN)
        break_off(t);
    else if (failed != NULL && may_try_as_move(t, failed))
        try_as_move(t);
    else if (failed != NULL && route_outcome(t->route, failed->item) == ROUTE_REFUSED &&
             t->overlay.opened.request.number > 0)
        refuse_as(t, route_result(t->route, failed->item));
    else if (failed != NULL)
        txn_fail_or_again(t, failed);
    else
        gather(t);
}

static void lock_back(struct txn *t)
{
    step_back(t, txn_take_records);
}

static void nodes_back(struct txn *t)
{
    step_back(t, txn_take_nodes);
}

static bool part_lacks_locks(const struct txn *t, const struct txn_part *part)
{
    return !part->sent || (!t->blind && part->lacks_locks);
}

/* Asks only that partition, and waits for its keys; NULL: all that lack locks, without waiting. */
static void lock(struct txn *t, const struct txn_part *only)
{
    uint8_t flags = (only != NULL ? MACHINE_TXN_WAITS : 0) |
                    (t->overlay.frees ? MACHINE_TXN_FREES : 0) |
                    (t->overlay.fans_out ? MACHINE_TXN_LONG : 0) |
                    (t->overlay.moves_only ? MACHINE_TXN_MOVES : 0);
    CHECK(only == NULL || !only->sent);
    txn_step_begin(t);
    for (unsigned i = 0; i < txn_part_count(t); i++) {
        struct txn_part *part = txn_part_of(t, i);
        if (only != NULL ? part != only : !part_lacks_locks(t, part))
            continue;
        if (!txn_step_add(t, part, part->sent ? MACHINE_LOCK_MORE : MACHINE_LOCK, flags)) {
            refuse_long(t);
            return;
        }
        part->sent = true;
    }
    txn_step_send(t, lock_back);
}

static void read_nodes(struct txn *t)
{
    uint64_t most = txn_overlay_node_bytes_max(&t->overlay);
    if (t->overlay.node_bytes > most) {
        if (try_yield(t))
            return;
        char text[256];
        snprintf(text, sizeof(text),
                 "ERR the transaction reads more than %u MiB of collections: give its keys one "
                 "{hash tag}, or use a keyspace with PARTITIONS 1",
                 (unsigned)(most >> 20));
        refuse_limit(t, text);
        return;
    }
    txn_step_begin(t);
    for (unsigned i = 0; i < txn_part_count(t); i++) {
        struct txn_part *part = txn_part_of(t, i);
        if (txn_part_lacks_nodes(part) && !txn_step_add(t, part, MACHINE_NODES, 0)) {
            refuse_long(t);
            return;
        }
    }
    txn_step_send(t, nodes_back);
}

/* The next step towards knowing all rows: first the locks, then the nodes. */
static void gather(struct txn *t)
{
    bool nodes = false;
    if (VALUE_COPIES * t->overlay.key_bytes > weight_bytes_max(t->front->node) &&
        t->overlay.key_bytes > 2 * txn_part_bytes_max(t->front)) { /* any RENAME fits */
        char text[REFUSAL_EXEC_BYTES];
        weight_refusal(t->front->node, false, text);
        refuse_limit(t, text);
        return;
    }
    if (txn_gives_way(t))
        return;
    for (unsigned i = 0; i < txn_part_count(t); i++) {
        const struct txn_part *part = txn_part_of(t, i);
        if (part_lacks_locks(t, part)) {
            lock(t, t->in_order ? part : NULL);
            return;
        }
        nodes |= !t->blind && txn_part_lacks_nodes(part);
    }
    if (!nodes && txn_overlay_descend(&t->overlay)) {
        CHECK(!txn_parts_extend(t)); /* nodes need no locks */
        nodes = true;
    }
    if (nodes)
        read_nodes(t);
    else
        locked_all(t);
}

/* A shared transaction has many partitions, and few that others want. So it waits only where it met
 * a lock, holding no other, and then tries the rest at once. */
static void lock_first(struct txn *t)
{
    bool hopes = t->overlay.shared != NULL && t->conflicts <= SHARED_CONFLICTS_MAX;
    t->in_order = (t->conflicts > 0 && !hopes) || txn_part_count(t) == 1;
    for (unsigned i = 0; hopes && t->conflicts > 0 && i < txn_part_count(t); i++)
        if (txn_part_of(t, i)->partition == t->contended) {
            lock(t, txn_part_of(t, i));
            return;
        }
    gather(t);
}

/* --- begin --- */

/* Replaces the bytes, so the overlay must be opened again. Returns 0 or ST_NOTFOUND. */
static int rehome(struct txn *t)
{
    struct machine_opened o = t->overlay.opened;
    struct buffer bytes = {0};
    if (!reroute_renew(&o, &t->front->reach->spaces))
        return ST_NOTFOUND;
    reroute_encode(&bytes, &o);
    buffer_free(&t->bytes);
    t->bytes = bytes;
    t->recalled = false;
    t->rehomed = true;
    return 0;
}

/* The incarnations and homes may be others by now. ST_NOTFOUND: a keyspace is gone. */
static int renew(struct txn *t)
{
    bool changed;
    struct reach *r = t->front->reach;
    int st = machine_renew(t->bytes.data, t->bytes.len, &r->spaces, &changed);
    if (st == ST_AGAIN) {
        st = rehome(t);
        changed = true;
    }
    if (st < 0 || !changed)
        return st;
    unsigned requests = t->overlay.requests;
    txn_overlay_free(&t->overlay);
    bool opened =
        txn_overlay_open(&t->overlay, t->front, r->machine, &r->spaces, buffer_slice(&t->bytes));
    t->overlay.caller = t->caller;
    if (t->requests.len > 0)
        txn_overlay_share(&t->overlay, txn_requests(t), requests);
    return opened ? 0 : ST_NOTFOUND;
}

/* Names no other: far beyond the clock none is given by it, and those few are spread. */
static uint64_t stamp_make(struct txn *t)
{
    struct shard *s = t->front->shard;
    struct reach *r = t->front->reach;
    uint64_t stamp = hlc_now(&s->hlc, s->now_ms);
    if (t->late <= stamp)
        return stamp;
    uint64_t above = t->late > r->late_stamp ? t->late : r->late_stamp;
    r->late_stamp = above + 1 + (s->env->ops->random(s->env) & LATE_SPREAD_MASK);
    return r->late_stamp;
}

/* Whether the commands read nothing. If they do, the run has found keys that scripts will ask for.
 * Shared scripts on keys of several partitions would mostly find wrong ones. */
static bool runs_blind(struct txn *t, const struct groups *gs)
{
    const struct txn_overlay *o = &t->overlay;
    unsigned rows = txn_overlay_count(o);
    if (rows > 0 && gs != NULL && !groups_clock_known(gs))
        return false; /* the partitions tell the time */
    if (rows > 0 && o->shared != NULL && o->asks &&
        txn_overlay_row(o, 0)->key.partition != txn_overlay_row(o, rows - 1)->key.partition)
        return false;
    return txn_overlay_run(&t->overlay, hlc_wall_ms(t->time), &t->result);
}

static void fail_without_stamps(struct txn *t)
{
    struct front *f = t->front;
    if (shard_stamps_lack(f->shard) != ST_NOSPACE) {
        fail_text(t, NO_STAMPS_TEXT);
        return;
    }
    if (t->overlay.asks || t->overlay.frees)
        node_ask_reserve(f->node);
    fail_text(t, DISKFULL_TEXT);
}

/* Fails a transaction that holds no locks, if runs have taken it past its deadline. The sender of a
 * shared one may have given up. The margin is for the pause of a last try that again() allowed. */
static bool fails_late(struct txn *t)
{
    if (front_now_us(t->front) < t->due_us + 2 * (uint64_t)PAUSE_US_MAX ||
        PLANTED(busy_blind_run_late))
        return false;
    fail_text(t, LATE_TEXT);
    return true;
}

static void lock_or_refuse(struct txn *t)
{
    if (!t->blind && t->overlay.refusal[0] != '\0')
        refuse_limit(t, t->overlay.refusal);
    else
        lock_first(t);
}

static void recall_back(struct txn *t)
{
    for (unsigned i = 0; i < route_count(t->route); i++) {
        const struct txn_part asked = {.partition = route_partition(t->route, i), .item = i};
        struct slice result;
        enum machine_outcome outcome = txn_answer_of(t, &asked, &result);
        if (outcome != MACHINE_DONE || result.len > 0) {
            refused_again(t, &asked, outcome == MACHINE_DONE ? MACHINE_SAID : outcome, result);
            return;
        }
    }
    t->recalled = true;
    lock_or_refuse(t);
}

void txn_start(struct txn *t)
{
    struct shard *s = t->front->shard;
    if ((unlikely(t->overlay.asks) && fails_late(t)) || puts_off(t, txn_start))
        return;
    if (!txn_room_take(t)) {
        await_room(t);
        return;
    }
    if (renew(t) < 0) {
        fail_text(t, "NOKEYSPACE the keyspace was dropped meanwhile: nothing was done");
        return;
    }
    if (txn_peek(t))
        return;
    if (!shard_has_stamps(s)) {
        fail_without_stamps(t);
        return;
    }
    /* By the wall clock, never by the id: that may be ahead, after a restart by the reservation. */
    struct groups *gs = s->node->groups[s->id];
    uint64_t now = hlc_stamp(gs != NULL ? groups_now_ms(gs) : s->now_ms, 0);
    t->time = t->late > now ? t->late : now;
    txn_overlay_forget(&t->overlay);
    buffer_clear(&t->result);
    t->blind = t->broken || runs_blind(t, gs);
    if (t->blind && !may_write(t))
        return;
    if (t->blind && txn_overlay_count(&t->overlay) == 0) { /* a script that asks for nothing */
        txn_settle_done(t);
        return;
    }
    if (txn_overlay_count(&t->overlay) == 0) { /* an EXEC of such scripts */
        fail_text(t, t->overlay.refusal);
        return;
    }
    bool refused = !t->blind && t->overlay.refusal[0] != '\0'; /* before it had read any row */
    /* A script that has timed out writes nothing, and keeps its own error. */
    if ((t->blind ? txn_overlay_writes(&t->overlay) : !refused) && fails_late(t))
        return;
    if (!t->blind) {
        txn_overlay_forget(&t->overlay);
        if (!refused && t->tries == t->conflicts && t->conflicts <= SHARED_CONFLICTS_MAX)
            txn_overlay_scout(&t->overlay, hlc_wall_ms(t->time)); /* else a hint may be at fault */
        t->time = 0; /* the partitions', as they answer */
        t->clock = (struct txn_clock){0};
    }
    txn_parts_make(t); /* scripts may have added some */
    if (!refused && yields_at_start(t)) {
        settle(t, TXN_YIELDED);
        return;
    }
    if (unlikely(t->overlay.lists) && try_yield(t))
        return;
    t->id = (struct machine_txn){
        .node = t->front->reach->self,
        .stamp = stamp_make(t),
        .shard = (uint16_t)s->id,
        .home = txn_part_of(t, t->home)->partition,
    };
    if (unlikely(t->overlay.opened.request.number > 0) && !t->recalled && txn_step_recall(t))
        txn_step_send(t, recall_back);
    else
        lock_or_refuse(t);
}
