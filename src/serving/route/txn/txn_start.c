/* Begins an attempt of a transaction: renews its keyspaces, and tries its commands without rows. */
#include "route/txn/txn_private.h"

#include "base/hlc.h"
#include "base/planted.h"
#include "command/admit.h"
#include "command/front_state.h"
#include "group/groups.h"
#include "route/nodes/census_memo.h"
#include "route/reach.h"
#include "route/reshard/reroute.h"

#define LATE_SPREAD_MASK 0xfffff /* 16 ms */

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
    uint64_t asker = t->overlay.asker;
    txn_overlay_free(&t->overlay);
    bool opened =
        txn_overlay_open(&t->overlay, t->front, r->machine, &r->spaces, buffer_slice(&t->bytes));
    t->overlay.caller = t->caller;
    t->overlay.asker = asker;
    if (t->requests.len > 0)
        txn_overlay_share(&t->overlay, txn_requests(t), requests);
    return opened ? 0 : ST_NOTFOUND;
}

/* Names no other: far beyond the clock none is given by it, and those few are spread. */
uint64_t txn_stamp_make(struct txn *t)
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

/* Whether a run without rows can be committed. If not, it has found keys that scripts will ask
 * for. Shared scripts on keys of several partitions would mostly find wrong ones. */
static bool runs_blind(struct txn *t, struct groups *gs)
{
    const struct txn_overlay *o = &t->overlay;
    unsigned rows = txn_overlay_count(o);
    if (rows > 0 && gs != NULL && !groups_clock_known(gs))
        return false; /* the partitions tell the time */
    if (rows > 0 && o->shared != NULL && o->asks &&
        txn_overlay_row(o, 0)->key.partition != txn_overlay_row(o, rows - 1)->key.partition)
        return false;
    if (!txn_overlay_run(&t->overlay, hlc_wall_ms(t->time), &t->result))
        return false;
    /* A node whose clock is off estimates the time from the others' messages. That lags by their
     * delay, which would shorten a TTL. */
    return gs == NULL || !groups_clock_bad(gs) || !txn_overlay_sets_ttl(o);
}

static void fail_without_stamps(struct txn *t)
{
    struct front *f = t->front;
    if (shard_stamps_lack(f->shard) != ST_NOSPACE) {
        txn_fail_text(t, TXN_NO_STAMPS_TEXT);
        return;
    }
    if (t->overlay.asks || t->overlay.frees)
        node_ask_reserve(f->node);
    txn_fail_text(t, DISKFULL_TEXT);
}

/* Fails a transaction that holds no locks, if runs have taken it past its deadline. The sender of a
 * shared one may have given up. The margin is for the pause of a last try that txn_again() allowed.
 */
static bool fails_late(struct txn *t)
{
    if (front_now_us(t->front) < t->due_us + 2 * (uint64_t)TXN_PAUSE_US_MAX ||
        PLANTED(busy_blind_run_late))
        return false;
    txn_fail_text(t, TXN_LATE_TEXT);
    return true;
}

/* After a run that has asked for no row. */
static void go_on_without_rows(struct txn *t)
{
    if (census_memo_waits(t->overlay.census))
        txn_step_census(t, txn_start);
    else if (!txn_lists_collect(t))
        txn_fail_text(t, t->overlay.refusal); /* an EXEC of such scripts */
}

static void lock_or_refuse(struct txn *t)
{
    if (!t->blind && t->overlay.refusal[0] != '\0')
        txn_refuse_limit(t, t->overlay.refusal);
    else
        txn_lock_first(t);
}

static void recall_back(struct txn *t)
{
    for (unsigned i = 0; i < route_count(t->route); i++) {
        const struct txn_part asked = {.partition = route_partition(t->route, i), .item = i};
        struct slice result;
        enum machine_outcome outcome = txn_answer_of(t, &asked, &result);
        if (outcome != MACHINE_DONE || result.len > 0) {
            txn_refused_again(t, &asked, outcome == MACHINE_DONE ? MACHINE_SAID : outcome, result);
            return;
        }
    }
    t->recalled = true;
    lock_or_refuse(t);
}

void txn_start(struct txn *t)
{
    struct shard *s = t->front->shard;
    if ((unlikely(t->overlay.asks) && fails_late(t)) || txn_puts_off(t, txn_start))
        return;
    if (!txn_room_take(t)) {
        txn_await_room(t);
        return;
    }
    if (renew(t) < 0) {
        txn_fail_text(t, "NOKEYSPACE the keyspace was dropped meanwhile: nothing was done");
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
    if (t->blind && txn_overlay_count(&t->overlay) == 0) { /* a script that asks for nothing */
        txn_settle_done(t);
        return;
    }
    if (txn_overlay_count(&t->overlay) == 0) {
        go_on_without_rows(t);
        return;
    }
    bool refused = !t->blind && t->overlay.refusal[0] != '\0'; /* before it had read any row */
    /* A script that has timed out writes nothing, and keeps its own error. */
    if ((t->blind ? txn_overlay_writes(&t->overlay) : !refused) && fails_late(t))
        return;
    if (!t->blind) {
        txn_overlay_forget(&t->overlay);
        if (!refused && t->tries == t->conflicts && t->conflicts <= TXN_SHARED_CONFLICTS_MAX)
            txn_overlay_scout(&t->overlay, hlc_wall_ms(t->time)); /* else a hint may be at fault */
        t->time = 0; /* the partitions', as they answer */
        t->clock = (struct txn_clock){0};
    }
    txn_parts_make(t); /* scripts may have added some */
    if (!refused && txn_yields_at_start(t)) {
        txn_settle(t, TXN_YIELDED);
        return;
    }
    if (unlikely(t->overlay.lists) && txn_try_yield(t))
        return;
    if (!refused && t->yields == 0 && txn_lists_collect(t)) /* a lane collects its own */
        return;
    t->id = (struct machine_txn){
        .node = t->front->reach->self,
        .stamp = txn_stamp_make(t),
        .shard = (uint16_t)s->id,
        .home = txn_part_of(t, t->home)->partition,
    };
    if (unlikely(t->overlay.opened.request.number > 0) && !t->recalled && txn_step_recall(t))
        txn_step_send(t, recall_back);
    else
        lock_or_refuse(t);
}
