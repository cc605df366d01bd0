/* Decides a transaction whose commands have run under all their locks. */
#include "route/txn/txn_private.h"

#include "base/mem.h"
#include "base/planted.h"
#include "command/front_state.h"
#include "route/txn/txn_tail.h"

/* --- the decision --- */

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
        txn_settle(t, TXN_BROKEN);
    else
        txn_settle_done(t);
}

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
        txn_refused_again(t, home, outcome, result);
        return;
    }
    /* It was pushed and aborted, unless it was committed so long ago that this is forgotten. */
    if (outcome == MACHINE_GONE && !(t->uncertain && txn_is_overdue(t))) {
        t->uncertain = false;
        txn_fail_or_again(t, home);
        return;
    }
    t->uncertain |= route != ROUTE_REFUSED && route != ROUTE_UNREACHED;
    if (!t->uncertain)
        txn_fail_or_again(t, home);
    else if (!txn_is_overdue(t))
        txn_commit(t); /* decided once, it says so */
    else
        txn_fail_text(
            t, "UNCERTAIN no answer from the leader of the transaction's home partition: the "
               "transaction may or may not take effect, as a whole");
}

void txn_commit(struct txn *t)
{
    struct txn_part *home = txn_part_of(t, t->home);
    if (!t->uncertain && front_now_us(t->front) >= t->commit_due_us) {
        txn_refuse(t, TXN_LATE_TEXT);
        return;
    }
    txn_step_begin(t);
    route_hurries(t->route, t->commit_due_us);
    if (PLANTED(txn_answer_before_decision))
        txn_settle(t, TXN_DONE);
    if (txn_step_add(t, home, MACHINE_COMMIT, 0))
        txn_step_send(t, commit_back);
    else
        txn_refuse_long(t);
}

static void intent_back(struct txn *t)
{
    struct txn_part *failed = txn_first_failed(t);
    if (failed != NULL)
        txn_fail_or_again(t, failed);
    else
        txn_commit(t);
}

static bool part_writes(const struct txn *t, const struct txn_part *part)
{
    struct record record;
    for (unsigned i = part->first; i < part->first + part->count; i++)
        if (txn_overlay_written(&t->overlay, txn_overlay_row(&t->overlay, i), &record))
            return true;
    return false;
}

void txn_intend(struct txn *t)
{
    txn_step_begin(t);
    for (unsigned i = 0; i < txn_part_count(t); i++)
        if (i != t->home && part_writes(t, txn_part_of(t, i)) &&
            !txn_step_add(t, txn_part_of(t, i), MACHINE_INTENT, 0)) {
            txn_refuse_long(t);
            return;
        }
    if (route_count(t->route) == 0)
        txn_commit(t);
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
        if (txn_is_overdue(t))
            txn_fail_part(t, part);
        else
            txn_again(t);
        return;
    }
    txn_settle_done(t);
}

void txn_read_release(struct txn *t)
{
    txn_step_begin(t);
    for (unsigned i = 0; i < txn_part_count(t); i++)
        txn_step_add(t, txn_part_of(t, i), MACHINE_RESOLVE, 0);
    txn_step_send(t, read_back);
}
