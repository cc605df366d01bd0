/* MGET, EXISTS and TOUCH over several partitions, without locks or log entries.
 *
 *   1. Each partition returns its records and a version (machine/machine_peek.h).
 *   2. After all have answered, each returns its version again.
 *
 * If no version has changed, the records were all current at a moment between the rounds. A
 * transaction that was decided by then can't show in part: a partition that had not resolved it
 * still had its locks, so round 2 has waited for its writes.
 *
 * Keys that change all the time would starve the read. So after TRIES_MAX it takes locks like any
 * other transaction. Pipelined reads that share one fail instead, and are retried in smaller
 * groups. */
#include "route/txn/txn_private.h"

#include "base/hlc.h"
#include "base/planted.h"
#include "route/reach.h"

#define TRIES_MAX 2

static void ask_all(struct txn *t, void (*then)(struct txn *t))
{
    txn_step_begin(t);
    for (unsigned i = 0; i < txn_part_count(t); i++)
        CHECK(txn_step_add(t, txn_part_of(t, i), MACHINE_PEEK, t->reads ? MACHINE_TXN_SHORT : 0));
    txn_step_send(t, then);
}

static bool all_answered(struct txn *t)
{
    const struct txn_part *failed = txn_first_failed(t);
    if (failed != NULL)
        txn_fail_or_again(t, failed);
    return failed == NULL;
}

static void try_again(struct txn *t)
{
    const struct shard *s = t->front->shard;
    if (++t->peeks == TRIES_MAX && t->reads) {
        txn_fail_text(t, "TRYAGAIN the keys changed while they were read");
        return;
    }
    if (t->peeks == TRIES_MAX)
        metrics_add(&s->node->metrics[s->id].atomic_reads_locked, 1);
    /* All partitions are reachable, so extend the deadline: each try of many keys takes long. */
    t->due_us = t->last_us;
    t->then = txn_start;
    t->ready = true;
}

static void finish(struct txn *t)
{
    buffer_clear(&t->result);
    CHECK(txn_overlay_run(&t->overlay, 0, &t->result)); /* all rows are known, and live */
    txn_settle_done(t);
}

static void versions_back(struct txn *t)
{
    if (!all_answered(t))
        return;
    for (unsigned i = 0; i < txn_part_count(t); i++) {
        struct reader r = {0};
        txn_answer_of(t, txn_part_of(t, i), &r.left);
        if (reader_u64(&r) != txn_part_of(t, i)->version || r.failed) {
            try_again(t);
            return;
        }
    }
    finish(t);
}

/* Whether a key has expired by the time of another partition, where a key with the same TTL is
 * gone. It may be shown as absent only under a lock, whose release moves its partition's time. */
static bool has_expired_key(const struct txn *t)
{
    for (unsigned i = 0; i < txn_overlay_count(&t->overlay); i++) {
        uint64_t expire_ms = record_expiry(&txn_overlay_row(&t->overlay, i)->record);
        if (expire_ms != 0 && expire_ms <= hlc_wall_ms(t->time))
            return !PLANTED(atomic_expiry_ignored);
    }
    return false;
}

static void records_back(struct txn *t)
{
    bool sound = true;
    if (!all_answered(t))
        return;
    for (unsigned i = 0; i < txn_part_count(t) && sound; i++) {
        struct txn_part *part = txn_part_of(t, i);
        struct reader r = {0};
        txn_answer_of(t, part, &r.left);
        part->version = reader_u64(&r);
        part->puts = reader_u32(&r);
        sound = !r.failed && txn_take_records(t, part, r.left);
    }
    if (!sound || has_expired_key(t))
        try_again(t);
    else if (PLANTED(atomic_one_round))
        finish(t);
    else if (!txn_gives_way(t))
        ask_all(t, versions_back);
}

bool txn_is_read(const struct txn *t)
{
    return t->overlay.reads || t->reads;
}

bool txn_peek(struct txn *t)
{
    if (!txn_is_read(t) || t->peeks == TRIES_MAX)
        return false;
    t->time = 0;
    txn_overlay_forget(&t->overlay);
    txn_parts_make(t);
    ask_all(t, records_back);
    return true;
}
