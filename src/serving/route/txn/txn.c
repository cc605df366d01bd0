/* Ends an attempt of a transaction: with its outcome, with an error, or with another attempt. */
#include "route/txn/txn_private.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/mem.h"
#include "command/blocking/blocking.h"
#include "command/front_state.h"
#include "machine/machine_item.h"
#include "node/timing.h"
#include "route/reach.h"
#include "route/route_target.h"
#include "route/txn/txn_tail.h"
#include "store/overlay.h"

#define PAUSE_US        2000 /* before another try, times the tries so far */
#define STALE_TRIES_MAX 5    /* under a seal, further tries do not lengthen the pause */
#define NO_ROOM_TEXT               \
    BLOCKING_NO_TXN_ROOM_TEXT      \
    "for all of cluster-timeout: " \
    "nothing was carried out; send fewer large ones at a time, or raise the node's memory"

void txn_settle(struct txn *t, enum txn_outcome outcome)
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
    txn_settle(t, TXN_DONE);
}

bool txn_is_overdue(const struct txn *t)
{
    uint64_t due_us = t->tentative_us != 0 && t->tentative_us < t->due_us && !t->uncertain
                          ? t->tentative_us
                          : t->due_us;
    return front_now_us(t->front) >= due_us || t->front->reach->view->removed;
}

void txn_release(struct txn *t)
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

void txn_fail_text(struct txn *t, const char *text)
{
    buffer_clear(&t->result);
    buffer_printf(&t->result, "-%s\r\n", text);
    txn_settle(t, TXN_FAILED);
}

/* Ends a transaction that has not tried to commit, for what its commands do. */
void txn_refuse(struct txn *t, const char *text)
{
    t->apart = true;
    txn_fail_text(t, text);
    txn_release(t);
}

void txn_refuse_long(struct txn *t)
{
    char text[256];
    snprintf(text, sizeof(text),
             "ERR the transaction's keys and values in one partition are longer than "
             "%s (%" PRIu64 " bytes): write less at a time",
             txn_part_limit_name(t->front), txn_part_bytes_max(t->front));
    txn_refuse_limit(t, text);
}

static void note_missed(struct txn *t)
{
    struct front *f = t->front;
    t->missed = true;
    txn_note_stall(f);
    for (unsigned i = 0; i < txn_part_count(t); i++)
        if (txn_part_missed(t, txn_part_of(t, i)))
            f->reach->parts[txn_part_of(t, i)->partition].missed_until_us =
                front_now_us(f) + timing_command_us(f->node);
}

void txn_fail_unlocked(struct txn *t, uint16_t partition)
{
    char text[128];
    snprintf(text, sizeof(text),
             "CLUSTERDOWN partition %u could not be locked in time: nothing was carried out",
             partition);
    txn_fail_text(t, text);
}

/* The partition's answer is not one to go on with: its reply. */
void txn_fail_part(struct txn *t, const struct txn_part *part)
{
    struct machine *m = t->overlay.machine;
    struct slice result;
    enum machine_outcome outcome = txn_answer_of(t, part, &result);
    enum route_outcome route = route_outcome(t->route, part->item);
    t->apart = !t->uncertain;
    if (txn_part_missed(t, part))
        note_missed(t);
    buffer_clear(&t->result);
    if (route == ROUTE_DONE && outcome == MACHINE_BAD && result.len > 0) {
        buffer_append_slice(&t->result, result);
    } else if (route == ROUTE_REFUSED || route == ROUTE_UNREACHED || t->uncertain) {
        route_item_error(t->route, part->item, &m->reply);
        machine_reply_move(m, &t->result);
    } else {
        txn_fail_unlocked(t, part->partition);
    }
    txn_settle(t, TXN_FAILED);
}

void txn_again(struct txn *t)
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
    pause_us = pause_us < TXN_PAUSE_US_MAX ? pause_us : TXN_PAUSE_US_MAX;
    env->ops->timer(env, &t->timer, front_now_us(t->front) + pause_us);
}

void txn_await_room(struct txn *t)
{
    if (t->patient && !t->orphan)
        txn_set_deadlines(t);
    if (txn_is_overdue(t))
        txn_fail_text(t, NO_ROOM_TEXT);
    else
        txn_again(t);
}

bool txn_gives_way(struct txn *t)
{
    if (txn_room_keep(t))
        return false;
    txn_step_begin(t); /* frees the answers */
    txn_overlay_forget(&t->overlay);
    txn_await_room(t);
    txn_release(t);
    return true;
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
    if (t->contends && !txn_is_overdue(t) && outcome == MACHINE_LOCKED &&
        machine_txn_holder(result, &holder) && holder.stamp != 0) /* else a scan goes first */
        txn_settle(t, TXN_CONTENDED);
    else if (refused || txn_is_overdue(t))
        txn_fail_part(t, part);
    else
        txn_again(t);
    txn_release(t);
}

/* --- numbered requests --- */

/* The request was carried out before, or can't be any more. */
void txn_refused_again(struct txn *t, const struct txn_part *home, enum machine_outcome outcome,
                       struct slice result)
{
    if (outcome == MACHINE_SAID && machine_result(&result, &outcome) == 0) {
        buffer_clear(&t->result);
        buffer_append_slice(&t->result, result);
        txn_settle(t, outcome == MACHINE_BROKEN ? TXN_BROKEN
                      : outcome == MACHINE_BAD  ? TXN_FAILED
                                                : TXN_DONE);
    } else {
        txn_fail_part(t, home);
    }
    txn_release(t);
}

static void number_back(struct txn *t)
{
    const struct txn_part *home = txn_part_of(t, t->home);
    struct slice result;
    enum machine_outcome outcome = txn_answer_of(t, home, &result);
    if (outcome == MACHINE_GONE)
        txn_settle(t, TXN_FAILED);
    else
        txn_refused_again(t, home, outcome, result);
}

/* A numbered request may reach a limit only because an earlier copy of it took effect. So its home
 * gets a COMMIT under an id that holds no locks: that writes nothing, but judges the number. */
void txn_refuse_limit(struct txn *t, const char *text)
{
    if (t->overlay.opened.request.number == 0 || !shard_has_stamps(t->front->shard)) {
        txn_refuse(t, t->overlay.opened.request.number == 0 ? text : TXN_NO_STAMPS_TEXT);
        return;
    }
    txn_release(t);
    buffer_clear(&t->result);
    buffer_printf(&t->result, "-%s\r\n", text);
    overlay_clear(t->overlay.writes);
    t->id.stamp = txn_stamp_make(t);
    txn_step_begin(t);
    CHECK(txn_step_add(t, txn_part_of(t, t->home), MACHINE_COMMIT, 0));
    txn_step_send(t, number_back);
}
