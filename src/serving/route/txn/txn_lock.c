/* Locks and reads the rows of a transaction, and runs its commands until they miss none. */
#include "route/txn/txn_private.h"

#include <stdio.h>

#include "base/hlc.h"
#include "base/planted.h"
#include "call/weight.h"
#include "command/atomic/eval.h"
#include "command/front_state.h"
#include "route/nodes/census_memo.h"
#include "route/reach.h"

/* Runs that miss rows; then the requests that still do are left out. */
#define SHARED_MISSES_MAX 16
#define VALUE_COPIES      3 /* of a value that is read: in the answer, the route and the overlay */

static void gather(struct txn *t);

/* A run has missed keys that were not declared, nodes, key lists or counts of subscribers. */
static void more_rows(struct txn *t)
{
    struct txn_overlay *o = &t->overlay;
    struct shard *s = t->front->shard;
    metrics_add(&s->node->metrics[s->id].transaction_reruns, 1);
    if (++t->misses >= SHARED_MISSES_MAX && o->shared != NULL)
        o->requests = o->complete > 0 ? o->complete : 1;
    txn_parts_extend(t);
    t->in_order = false; /* the new keys are out of order, so waiting could deadlock */
    bool exhausted = reruns_exhausted(&o->reruns, t->front);
    if (t->yields != 0 && (exhausted || txn_fetches_too_long(t)) && txn_try_yield(t))
        return;
    if (exhausted) {
        txn_refuse_limit(t, RERUNS_TEXT);
    } else if (txn_is_overdue(t)) {
        txn_refuse(t,
                   "TRYAGAIN the transaction's keys could not all be locked and read in time: "
                   "nothing was carried out; declare a script's keys, give them one {hash tag}, or "
                   "use a keyspace with PARTITIONS 1");
    } else if (!txn_lists_collect(t)) {
        gather(t);
    }
}

/* Scripts have taken their time of this turn: it goes on in a later one. */
bool txn_puts_off(struct txn *t, void (*then)(struct txn *t))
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
    if (txn_puts_off(t, locked_all))
        return;
    bool complete = t->blind || run_locked(t);
    if (unlikely(t->overlay.lists) && txn_try_yield(t))
        return;
    if (!t->blind) {
        if (!complete) {
            if (t->overlay.refusal[0] != '\0')
                txn_refuse_limit(t, t->overlay.refusal);
            else
                more_rows(t);
            return;
        }
        CHECK(!txn_parts_extend(t)); /* by the nodes that it writes */
    }
    bool numbered = t->overlay.opened.request.number > 0;
    if (!txn_overlay_writes(&t->overlay) && !numbered)
        txn_read_release(t);
    else if (t->blind)
        txn_commit(t);
    else
        txn_intend(t);
}

/* A watched key has changed. A numbered request is answered so whenever it is sent again, unless
 * its home partition knows better: another transaction, of no keys, asks it and has it kept. */
static void break_off(struct txn *t)
{
    bool numbered = t->overlay.opened.request.number > 0 && !PLANTED(txn_broken_forgotten);
    txn_release(t);
    if (!numbered) {
        txn_settle(t, TXN_BROKEN);
        return;
    }
    t->broken = t->ready = true;
    t->then = txn_start;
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
    txn_again(t);
    txn_release(t);
}

/* txn_refuse_limit() with a partition's error reply. */
static void refuse_as(struct txn *t, struct slice reply)
{
    char text[512];
    int len = reply.len > 3 ? (int)reply.len - 3 : 0;
    snprintf(text, sizeof(text), "%.*s", len, len > 0 ? (const char *)reply.data + 1 : "");
    txn_refuse_limit(t, text);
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
            txn_refuse(t, "ERR the answer of a partition is malformed");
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
            txn_refuse_long(t);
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
        if (txn_try_yield(t))
            return;
        char text[256];
        snprintf(text, sizeof(text),
                 "ERR the transaction reads more than %u MiB of collections: give its keys one "
                 "{hash tag}, or use a keyspace with PARTITIONS 1",
                 (unsigned)(most >> 20));
        txn_refuse_limit(t, text);
        return;
    }
    txn_step_begin(t);
    for (unsigned i = 0; i < txn_part_count(t); i++) {
        struct txn_part *part = txn_part_of(t, i);
        if (txn_part_lacks_nodes(part) && !txn_step_add(t, part, MACHINE_NODES, 0)) {
            txn_refuse_long(t);
            return;
        }
    }
    txn_step_send(t, nodes_back);
}

/* A lane's retry does not wait for a partition that has just timed out, or each would stop the
 * lane. */
static bool fails_at_once(struct txn *t, uint16_t partition)
{
    if (t->overlay.shared == NULL || !t->overlay.shared[0].retried ||
        front_now_us(t->front) >= t->front->reach->parts[partition].missed_until_us)
        return false;
    txn_fail_unlocked(t, partition);
    txn_release(t);
    return true;
}

/* The next step towards knowing all rows: first the locks, then the tree nodes. */
static void gather(struct txn *t)
{
    bool nodes = false;
    if (VALUE_COPIES * t->overlay.key_bytes > weight_copied_bytes_max(t->front->node) &&
        t->overlay.key_bytes > 2 * txn_part_bytes_max(t->front)) { /* any RENAME fits */
        char text[REFUSAL_EXEC_BYTES];
        weight_refusal(t->front->node, weight_copied_bytes_max(t->front->node), false, text);
        txn_refuse_limit(t, text);
        return;
    }
    if (txn_gives_way(t))
        return;
    for (unsigned i = 0; i < txn_part_count(t); i++)
        if (!txn_part_of(t, i)->sent && fails_at_once(t, txn_part_of(t, i)->partition))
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
    else if (unlikely(census_memo_waits(t->overlay.census)))
        txn_step_census(t, locked_all);
    else
        locked_all(t);
}

/* A shared transaction has many partitions, and few that others want. So it waits only where it met
 * a lock, holding no other, and then tries the rest at once. */
void txn_lock_first(struct txn *t)
{
    bool hopes = t->overlay.shared != NULL && t->conflicts <= TXN_SHARED_CONFLICTS_MAX;
    t->in_order = (t->conflicts > 0 && !hopes) || txn_part_count(t) == 1;
    for (unsigned i = 0; hopes && t->conflicts > 0 && i < txn_part_count(t); i++)
        if (txn_part_of(t, i)->partition == t->contended) {
            lock(t, txn_part_of(t, i));
            return;
        }
    gather(t);
}
