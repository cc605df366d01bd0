/* Runs the replicas of a shard's quorum keyspaces: passes messages to them, and tells them in each
 * turn what is written, what is durable and what is due. quorum_private.h lists the other parts. */
#include "group/quorums.h"

#include <stdlib.h>
#include <string.h>

#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "group/quorum_private.h"
#include "node/timing.h"

#define PASSES_MAX   16
#define CLEARS_US    10000 /* polling interval while rows are being cleared */
#define LATEST_SHARE 8     /* the latest keys may use the table's size divided by this */

/* Returns the size of the records that the message may store here. */
static uint64_t puts_bytes(const struct raft_message *message)
{
    switch (message->code) {
    case MESSAGE_Q_WRITE:
        return message->q_write.op.len;
    case MESSAGE_Q_WROTE:
        return message->q_wrote.op.len;
    case MESSAGE_Q_VALUE:
        return message->q_value.op.len;
    case MESSAGE_Q_ROWS:
        return message->q_rows.ops.len;
    case MESSAGE_Q_SCRUB:
        return message->q_scrub.ops.len;
    case MESSAGE_Q_SCRUBBED:
        return message->q_scrubbed.ops.len;
    default:
        return 0;
    }
}

static bool brings_rows(const struct raft_message *message)
{
    bool compares = message->code == MESSAGE_Q_SCRUB || message->code == MESSAGE_Q_SCRUBBED;
    return message->code == MESSAGE_Q_WRITE || message->code == MESSAGE_Q_ROWS ||
           (compares && puts_bytes(message) > 0);
}

/* Whether the message is a delete, which is accepted even when disk space is low. */
static bool frees(const struct raft_message *message)
{
    struct slice ops = message->code == MESSAGE_Q_WRITE ? message->q_write.op : slice_make(NULL, 0);
    struct record_op op;
    return record_op_decode(&ops, &op) == 0 && (op.record.flags & RECORD_TOMBSTONE);
}

static bool takes_rows(const struct groups *gs, const struct raft_message *message)
{
    struct shard *s = gs->shard;
    return likely(shard_pressure_status(s) == 0) && likely(!node_deleted(s->node)) &&
           (likely(shard_may_grow(s, puts_bytes(message)) != ST_NOSPACE) || frees(message));
}

void quorums_message(struct groups *gs, uint64_t from, const struct raft_message *message)
{
    struct quorum *q = quorums_find(gs, message->group);
    if (q == NULL || q->replica == NULL) {
        gs->counters.dropped_group++;
        return;
    }
    if (unlikely(q->deaf) && brings_rows(message))
        return;
    if (!groups_room(gs, puts_bytes(message)) ||
        (brings_rows(message) && !takes_rows(gs, message))) {
        gs->counters.dropped_room++; /* a resend or catch-up recovers the message */
        return;
    }
    replica_message(q->replica, message);
    quorum_busy(q);
}

struct quorum *quorums_find(const struct groups *gs, uint32_t place)
{
    return map64_get(gs->quorums->by_place, place);
}

struct quorum *quorums_next(const struct groups *gs, uint32_t *at)
{
    size_t next = *at;
    uint64_t place;
    void *q = NULL;
    if (!map64_next(gs->quorums->by_place, &next, &place, &q))
        return NULL;
    *at = (uint32_t)next;
    return q;
}

uint32_t quorum_place(const struct quorum *q)
{
    return q->place;
}

uint64_t quorum_id(const struct quorum *q)
{
    return q->id;
}

uint64_t quorum_epoch(const struct quorum *q)
{
    return q->row.epoch;
}

struct replica *quorum_replica(struct quorum *q)
{
    return q->replica;
}

void quorum_busy(struct quorum *q)
{
    if (!list_linked(&q->busy))
        list_push_back(&q->of->quorums->busy, &q->busy);
    if (!q->of->in_turn)
        groups_timer(q->of, quorum_shard(q)->now_us);
}

void quorums_create(struct groups *gs)
{
    struct quorums *qs = gs->quorums = mem_zalloc(sizeof(*qs));
    qs->of = gs;
    qs->by_place = map64_create(0);
    qs->seen = map64_create(0);
    qs->clear = map64_create(0);
    list_init(&qs->busy);
    list_init(&qs->fetched);
    list_init(&qs->givers);
    list_init(&qs->walks);
    latest_pool_init(&qs->latest, engine_table_bytes(gs->shard->engine) / LATEST_SHARE,
                     LATEST_BLOCK_BYTES);
}

void quorums_free(struct groups *gs)
{
    struct quorums *qs = gs->quorums;
    size_t at = 0;
    uint64_t place;
    void *found;
    while (map64_next(qs->by_place, &at, &place, &found))
        quorum_free(found);
    at = 0;
    while (map64_next(qs->seen, &at, &place, &found))
        quorum_seen_free(found);
    map64_free(qs->by_place);
    map64_free(qs->seen);
    map64_free(qs->clear);
    heap_free(&qs->due);
    free(qs);
}

static void figures(struct quorum *q)
{
    struct shard *s = quorum_shard(q);
    struct shard_metrics *m = &s->node->metrics[s->id];
    const struct replica_figures *now = replica_figures(q->replica);
    metrics_add(&m->quorum_repairs, now->repairs - q->figures.repairs);
    metrics_add(&m->quorum_conflicts, now->conflicts - q->figures.conflicts);
    metrics_add(&m->quorum_caught_up, now->caught_up - q->figures.caught_up);
    q->figures = *now;
}

/* Saves the replicas' states again after a freeze, as the log before it may be truncated. At least
 * one state is always saved, because its stamp preserves the clock. */
static void frozen(struct quorums *qs)
{
    struct shard *s = qs->of->shard;
    uint64_t freezes = engine_freezes(s->engine);
    size_t at = 0;
    uint64_t place;
    void *found;
    bool any = false;
    if (freezes == qs->freezes && !qs->keeps)
        return;
    if (freezes != qs->freezes)
        quorum_frozen_note(qs, freezes);
    qs->freezes = freezes;
    qs->keeps = false;
    while (map64_next(qs->by_place, &at, &place, &found)) {
        struct quorum *q = found;
        if (q->replica == NULL || (any && !q->keep))
            continue;
        if (!groups_room(qs->of, 0)) {
            qs->keeps = true; /* retry when the log has space */
            return;
        }
        any = true;
        replica_keep(q->replica);
        quorum_busy(q);
    }
}

/* Syncs a new incarnation's state, and only then lets the replica send messages. */
static void silent(struct quorum *q)
{
    struct shard *s = quorum_shard(q);
    if (q->written < replica_puts(q->replica)) {
        quorum_busy(q); /* retry once the state is in the log */
        return;
    }
    if (q->silent_lsn == 0) {
        q->silent_lsn = s->lsn;
        q->of->sync_wanted = true;
    }
    if (s->env->ops->synced_lsn(s->env) < q->silent_lsn) {
        q->of->quorums->syncs = true;
        return;
    }
    q->silent_lsn = 0;
    replica_begin(q->replica);
}

static void durable(struct quorum *q)
{
    struct shard *s = quorum_shard(q);
    uint64_t puts = q->written;
    if (!s->node->commit_on_sync) {
        replica_durable(q->replica, puts);
        return;
    }
    struct quorum_mark *last = q->marks_count > 0 ? &q->marks[q->marks_count - 1] : NULL;
    if (last == NULL || last->puts != puts) {
        if (q->marks_count == QUORUM_MARKS_MAX)
            q->marks_count--; /* the new mark replaces the last one */
        q->marks[q->marks_count++] = (struct quorum_mark){.puts = puts, .lsn = s->lsn};
    }
    uint64_t synced_lsn = s->env->ops->synced_lsn(s->env), reached = 0;
    unsigned done = 0;
    while (done < q->marks_count && q->marks[done].lsn <= synced_lsn)
        reached = q->marks[done++].puts;
    q->marks_count -= done;
    memmove(q->marks, q->marks + done, q->marks_count * sizeof(*q->marks));
    q->of->quorums->syncs |= q->marks_count > 0;
    if (done > 0)
        replica_durable(q->replica, reached);
}

/* Syncs the log for replica_sync_wanted(), whatever the fsync setting, and notifies the core. */
static void synced_for(struct quorum *q)
{
    struct shard *s = quorum_shard(q);
    uint64_t wanted = replica_sync_wanted(q->replica);
    if (wanted == 0)
        return;
    if (q->sync_lsn == 0 && wanted > q->written) {
        quorum_busy(q); /* retry once that put is in the log */
        return;
    }
    if (q->sync_lsn == 0) {
        q->sync_lsn = s->lsn;
        q->sync_puts = q->written;
        q->of->sync_wanted = true;
    }
    if (s->env->ops->synced_lsn(s->env) < q->sync_lsn) {
        q->of->quorums->syncs = true;
        return;
    }
    q->sync_lsn = 0;
    replica_synced(q->replica, q->sync_puts);
    quorum_busy(q);
}

static void pass(struct quorum *q)
{
    struct quorums *qs = q->of->quorums;
    if (q->ends && quorum_end(q))
        return;
    if (q->ends && q->replica == NULL) {
        heap_update(&qs->due, &q->due, quorum_shard(q)->now_us + CLEARS_US);
        return;
    }
    if (q->replica == NULL) {
        quorum_open(q);
        if (q->left && q->id == 0 && q->state.left == 0)
            quorum_free(q); /* no leftover replica was found */
        else if (q->replica != NULL)
            quorum_busy(q);
        else if (q->clears)
            heap_update(&qs->due, &q->due, quorum_shard(q)->now_us + CLEARS_US);
        return;
    }
    if (replica_outdated(q->replica)) {
        replica_free(q->replica);
        quorum_lost_stop(q);
        q->replica = NULL;
        quorum_begin_anew(q);
        log_event(LOG_WARNING, "quorum_outdated", "partition=%u text=%s", q->place,
                  "this disk is an old copy, from before deletes that the other nodes have "
                  "forgotten: its rows are dropped, and come again from them");
        return;
    }
    if (replica_silent(q->replica))
        silent(q);
    replica_written(q->replica, q->written);
    figures(q);
    durable(q);
    synced_for(q);
    quorum_walk_pass(q);
    if (replica_puts(q->replica) > q->written)
        quorum_busy(q); /* a write that waited for its key has begun */
    uint64_t due_us = replica_due_us(q->replica), walk_us = quorum_walk_due_us(q);
    heap_update(&qs->due, &q->due, walk_us < due_us ? walk_us : due_us);
}

static void ticks(struct quorums *qs)
{
    uint64_t now_us = qs->of->shard->now_us;
    struct heap_node *top;
    while ((top = heap_top(&qs->due)) != NULL && top->key <= now_us && groups_room(qs->of, 0)) {
        struct quorum *q = container_of(top, struct quorum, due);
        if (q->replica != NULL)
            replica_tick(q->replica);
        heap_update(&qs->due, top, UINT64_MAX); /* pass() says when it is due again */
        quorum_busy(q);
    }
}

/* Wakes the replicas that wait for a sync, if the synced position has advanced. */
static void synced(struct quorums *qs)
{
    struct shard *s = qs->of->shard;
    uint64_t lsn = s->env->ops->synced_lsn(s->env), place;
    size_t at = 0;
    void *found;
    if (!qs->syncs || lsn == qs->synced_lsn)
        return;
    qs->synced_lsn = lsn;
    qs->syncs = false;
    while (map64_next(qs->by_place, &at, &place, &found)) {
        struct quorum *q = found;
        if (q->marks_count > 0 || q->silent_lsn != 0 || q->sync_lsn != 0)
            quorum_busy(q);
    }
}

bool quorums_await_sync(const struct groups *gs)
{
    return gs->quorums->syncs;
}

void quorums_retime(struct groups *gs)
{
    size_t at = 0;
    uint64_t place;
    void *found;
    while (map64_next(gs->quorums->by_place, &at, &place, &found)) {
        struct quorum *q = found;
        if (q->replica != NULL)
            replica_set_timeout(q->replica, timing_command_us(gs->shard->node));
    }
}

void quorums_turn(struct groups *gs)
{
    struct quorums *qs = gs->quorums;
    if (likely(map64_count(qs->by_place) == 0))
        return;
    frozen(qs);
    synced(qs);
    quorum_fetched(qs);
    ticks(qs);
    quorum_give_turn(qs);
    for (unsigned passes = 0; passes < PASSES_MAX && !list_empty(&qs->busy); passes++) {
        struct list_head todo;
        list_init(&todo);
        shard_settle(gs->shard);
        if (log_batch_bytes(&gs->shard->batch) > 0)
            return; /* the log is broken and the process is ending: don't reveal unlogged writes */
        list_splice_back(&todo, &qs->busy);
        list_foreach (node, &todo) { /* count first: callbacks may put into replicas passed later */
            struct quorum *q = list_entry(node, struct quorum, busy);
            q->written = q->replica != NULL ? replica_puts(q->replica) : 0;
        }
        for (struct list_node *node; (node = list_pop_front(&todo)) != NULL;)
            pass(list_entry(node, struct quorum, busy));
    }
}

bool quorum_moves(struct quorum *q)
{
    if (q->replica == NULL)
        return !q->left && !q->ends && !q->blank;
    bool moves = !q->ends && replica_moves(q->replica);
    if (moves)
        quorum_busy(q);
    return moves;
}

uint64_t quorums_due_us(const struct groups *gs)
{
    const struct quorums *qs = gs->quorums;
    const struct heap_node *top = heap_top(&qs->due);
    uint64_t give_us = quorum_give_due_us(qs);
    return top != NULL && top->key < give_us ? top->key : give_us;
}

bool quorums_busy(const struct groups *gs)
{
    const struct quorums *qs = gs->quorums;
    return !list_empty(&qs->busy) || !list_empty(&qs->fetched) ||
           quorum_give_due_us(qs) <= gs->shard->now_us;
}

bool quorums_any(const struct groups *gs)
{
    return map64_count(gs->quorums->by_place) > 0;
}
