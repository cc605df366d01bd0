/* How a replica of a quorum keyspace starts: from its saved state and the log replay, or empty if
 * it is new or that state is lost. */
#include <stdlib.h>

#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "group/quorum_private.h"
#include "node/timing.h"

/* Combined with a replica id, marks that replica as lost. No record has such an actor. */
#define LOST_ACTOR (UINT64_C(1) << 63)

void quorum_seen_free(struct quorum_seen *seen)
{
    if (seen != NULL)
        replay_done(&seen->replay);
    free(seen);
}

/* Whether another replica has this partition's data. From RING_READ_NEW on, both sets have it. */
static bool has_others(const struct quorum *q)
{
    bool both = q->row.stage == RING_READ_NEW || q->row.stage == RING_CLEANUP;
    for (unsigned i = 0; i < q->row.owners.count; i++)
        if (q->row.owners.list[i].id != q->id)
            return true;
    for (unsigned i = 0; both && i < q->row.other.count; i++)
        if (q->row.other.list[i].id != q->id)
            return true;
    return false;
}

void quorum_begin_anew(struct quorum *q)
{
    q->lost = q->damaged = true;
    quorum_busy(q);
}

/* The saved state is unreadable, so the replica starts empty and catches up from the others. */
static void damaged(struct quorum *q, int st)
{
    quorum_begin_anew(q);
    log_event(LOG_ERROR, "quorum_state_unread", "partition=%u error=%s text=%s", q->place,
              status_text(st),
              has_others(q) ? "its rows here are dropped, and come again from other nodes"
                            : "no other node has its rows: it is not served");
}

/* Whether the saved state and the replay together cover all puts. They don't if the log was
 * truncated after a table flush, and a full disk or a stop prevented saving the state since. */
static bool is_whole(const struct quorum *q, uint64_t kept, const struct quorum_seen *seen)
{
    const struct engine_partition *p =
        engine_partition(quorum_shard(q)->engine, (uint16_t)q->place);
    return kept + 1 >= (seen != NULL ? seen->first : p->index + 1);
}

/* Whether this is one of the partition's initial owners. Only these start empty and lack
 * nothing. */
static bool is_first(const struct quorum *q)
{
    for (unsigned i = 0; q->row.first && i < q->row.owners.count; i++)
        if (q->row.owners.list[i].id == q->id)
            return !q->lost;
    return false;
}

/* Returns an upper bound on the stamps that the replica issued or merged, even if its clock is
 * lost. */
static uint64_t reserved(const struct quorum *q, struct slice state)
{
    const struct shard *s = quorum_shard(q);
    uint64_t ahead = hlc_stamp(s->wall_ms + QUORUM_AHEAD_MS, 0);
    if (state.len == 0 && !q->lost)
        return 0; /* a new replica has issued no stamps */
    uint64_t last = s->quorum_clock.last, floor = s->node->hlc_floor;
    if (s->node->log_past != IDENTITY_LOG_WHOLE && floor > last)
        last = floor;
    return q->lost && ahead > last ? ahead : last;
}

/* `state` was saved by put number `kept`, or is empty. `bound` is an upper bound on the stamps of
 * earlier records, or 0 if unknown. */
static void replica_open(struct quorum *q, uint64_t kept, uint64_t bound, struct slice state)
{
    static const enum replica_past pasts[] = {[IDENTITY_LOG_LOST] = REPLICA_LOST,
                                              [IDENTITY_LOG_CUT] = REPLICA_CUT,
                                              [IDENTITY_LOG_WHOLE] = REPLICA_SAFE};
    struct quorums *qs = q->of->quorums;
    struct shard *s = quorum_shard(q);
    struct quorum_seen *seen = map64_remove(qs->seen, q->place);
    bool whole = state.len > 0 && is_whole(q, kept, seen);
    struct replica_start start = {
        .ops = &quorum_ops,
        .ctx = q,
        .place = q->place,
        .id = q->id,
        .epoch = q->row.epoch,
        .owners = q->row.owners,
        .other = q->row.other,
        .stage = q->row.stage,
        .home = groups_birth(q->of),
        .past = state.len > 0 ? pasts[s->node->log_past]
                : is_first(q) ? REPLICA_NEW
                              : REPLICA_LOST,
        .forgets = state.len > 0 && !whole,
        .anew = q->of->anew != 0,
        .reserved = reserved(q, state),
        .state = state,
        .replay = state.len > 0 && seen != NULL ? &seen->replay : NULL,
        .timeout_us = timing_command_us(s->node),
        .latest = &q->of->quorums->latest,
    };
    q->written = q->silent_lsn = q->sync_lsn = 0;
    q->marks_count = 0;
    q->keep = true; /* the saved state lacks the replayed records */
    q->frozen = quorum_frozen_before(q, bound, whole);
    q->highest = state.len > 0 ? q->frozen : 0; /* without a state there are no rows */
    q->ahead.highest = 0;
    q->ahead.first = UINT32_MAX;
    q->spaces = q->flushed = q->outlived = q->moved.gone = 0;
    if (start.past == REPLICA_NEW)
        quorum_first_new(q);
    q->figures = (struct replica_figures){0}; /* the new replica counts from zero */
    int st = replica_create(&start, &q->replica);
    quorum_seen_free(seen);
    if (st != 0) {
        damaged(q, st);
        return;
    }
    struct replica_status status;
    replica_status(q->replica, &status);
    engine_keep_deleted(s->engine, (uint16_t)q->place, status.purge);
}

static void on_state(struct cold_rows *rows, int st)
{
    struct quorum *q = container_of(rows, struct quorum, state);
    if (st != 0)
        damaged(q, st);
    quorum_busy(q);
}

/* Opens the replica empty, once the old rows are cleared. */
static void open_empty(struct quorum *q)
{
    struct engine *e = quorum_shard(q)->engine;
    q->lost |= engine_partition(e, (uint16_t)q->place)->actor == (LOST_ACTOR | q->id);
    q->blank = !is_first(q) && !has_others(q);
    if (q->blank)
        return; /* wait for a new map row: the local rows may be the only copy */
    q->clears = groups_clear(q->of, (uint16_t)q->place) != 0;
    if (q->clears)
        return;
    engine_keep_deleted(e, (uint16_t)q->place, 0);
    groups_show_replica(q->of, q->place, q->id);
    replica_open(q, 0, 0, slice_make(NULL, 0));
}

/* Returns the core's saved state within the value of the state row. */
static struct slice state_in(struct slice value)
{
    const size_t head = QUORUM_STATE_HEAD_BYTES;
    return value.len > head ? slice_make(value.data + head, value.len - head) : slice_make(NULL, 0);
}

/* Resumes from the saved state. Starts empty if there is none, or if it belongs to an earlier
 * replica. */
void quorum_open(struct quorum *q)
{
    struct engine *e = quorum_shard(q)->engine;
    uint8_t bytes[QUORUM_STATE_KEY_BYTES];
    struct key key = quorum_state_key(q, bytes);
    struct record record;
    if (q->state.left > 0)
        return;
    if (!q->damaged && engine_partition(e, (uint16_t)q->place)->unknown)
        damaged(q, ST_CORRUPT);
    int st = q->damaged ? ST_NOTFOUND : engine_look(e, &key, &record);
    if (st == ST_COLD) {
        q->state.done = on_state;
        if (!cold_rows_ask(&q->state, e, &key))
            quorum_busy(q);
        return;
    }
    BUFFER_AUTO struct buffer copy = {0}; /* the core overwrites the state row */
    if (st == 0)
        buffer_append_slice(&copy, record.value);
    const struct slice state = state_in(buffer_slice(&copy));
    uint64_t id = replica_state_id(state);
    q->left |= id > q->id; /* the map that named q->id is older than these rows */
    if (q->left) {
        q->id = id;
        if (id == 0)
            quorums_note_clear(q->of->quorums, q->place); /* no state, or an unreadable one */
        return;
    }
    /* A new cluster also takes rows that the former one had given up (ring_map_alone()). */
    bool adopts = id != 0 && q->of->anew != 0 && q->id == q->of->anew + q->place;
    if (state.len > 0 && (id == q->id || adopts)) {
        uint64_t bound = record.counter == QUORUM_STATE_BOUND ? record.stamp : 0;
        groups_show_replica(q->of, q->place, q->id);
        replica_open(q, bytes_get_u64(copy.data), bound, state);
        return;
    }
    if (!q->damaged && id == 0 && st != ST_NOTFOUND)
        damaged(q, st != 0 ? st : ST_VERSION);
    open_empty(q);
}

bool quorum_starts(const struct quorum *q)
{
    if (q->blank || (q->clears && !is_first(q)))
        return false; /* it has to get its rows from others */
    return q->replica == NULL || replica_silent(q->replica);
}

uint64_t quorums_lost(struct groups *gs, uint32_t place)
{
    const struct quorum *q = quorums_find(gs, place);
    return q != NULL && q->lost && !q->ends ? LOST_ACTOR | q->id : 0;
}

void quorums_replay(struct groups *gs, const struct record_op *op)
{
    struct quorums *qs = gs->quorums;
    struct hlc *clock = &gs->shard->quorum_clock;
    struct quorum_seen *seen = map64_get(qs->seen, op->key.partition);
    if (op->record.stamp > clock->last)
        clock->last = op->record.stamp;
    if (seen == NULL) {
        seen = mem_zalloc(sizeof(*seen));
        replay_init(&seen->replay, &qs->latest);
        seen->first = op->index;
        map64_put(qs->seen, op->key.partition, seen);
    }
    if (op->key.keyspace != ROW_KEYSPACE_REPLICA) {
        replay_record(&seen->replay, &op->key, &op->record);
        return;
    }
    seen->first = op->index; /* the state has all dots up to this put */
    replay_state(&seen->replay, state_in(op->record.value));
}

void quorums_recover(struct groups *gs)
{
    struct quorums *qs = gs->quorums;
    quorum_clock_begin(qs);
    qs->freezes = qs->began = engine_freezes(gs->shard->engine);
    qs->keeps = true;
}
