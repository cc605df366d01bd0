#include "group/quorums.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/logger.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "group/quorum_private.h"
#include "node/config.h"
#include "node/timing.h"

#define PASSES_MAX   16
#define CLEARS_US    10000 /* rows that are being cleared are looked after so often */
#define STAMPS_MIN   4096  /* a turn may take so many */
#define STEP_US      1000000
#define LATEST_SHARE 8                   /* of the table's bytes at most are for the latest keys */
#define LOST_ACTOR   (UINT64_C(1) << 63) /* with the id of a replica: no actor of a record */

/* --- messages --- */

/* Of records that the message may have put here. */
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

/* What is left of a short disk is for deletes. */
static bool frees(const struct raft_message *message)
{
    struct slice ops = message->code == MESSAGE_Q_WRITE ? message->q_write.op : slice_make(NULL, 0);
    struct record_op op;
    return record_op_decode(&ops, &op) == 0 && (op.record.flags & RECORD_TOMBSTONE);
}

static bool takes_rows(const struct groups *gs, const struct raft_message *message)
{
    struct shard *s = gs->shard;
    return likely(shard_pressure_status(s) == 0) &&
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
        gs->counters.dropped_room++; /* sent again, or caught up with */
        return;
    }
    replica_message(q->replica, message);
    quorum_busy(q);
}

/* --- places that are clear --- */

static void is_clear_note(struct quorums *qs, uint32_t place)
{
    struct engine *e = qs->of->shard->engine;
    uintptr_t index = engine_partition(e, (uint16_t)place)->index;
    map64_put(qs->clear, place, (void *)(index + 1)); /* NOLINT(performance-no-int-to-ptr) */
}

static bool is_clear_at(const struct quorums *qs, uint32_t place, uint64_t index)
{
    return (uintptr_t)map64_get(qs->clear, place) == index + 1;
}

/* --- life --- */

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

static void seen_free(struct quorum_seen *seen)
{
    if (seen != NULL)
        replay_done(&seen->replay);
    free(seen);
}

/* Whether another replica has what this one is to have. While both sets count newcomers do. */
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

static void begin_anew(struct quorum *q)
{
    q->lost = q->damaged = true;
    quorum_busy(q);
}

/* What it remembered can't be read: it begins with nothing, and gets all from the others. */
static void damaged(struct quorum *q, int st)
{
    begin_anew(q);
    log_event(LOG_ERROR, "quorum_state_unread", "partition=%u error=%s text=%s", q->place,
              status_text(st),
              has_others(q) ? "its rows here are dropped, and come again from other nodes"
                            : "no other node has its rows: it is not served");
}

/* Whether state and replay together have seen all that was ever put. Not where the log was cut
 * behind a flush, and the state could not be kept since: the disk was full, or the node stopped. */
static bool is_whole(const struct quorum *q, uint64_t kept, const struct quorum_seen *seen)
{
    const struct engine_partition *p =
        engine_partition(quorum_shard(q)->engine, (uint16_t)q->place);
    return kept + 1 >= (seen != NULL ? seen->first : p->index + 1);
}

/* Only the first owners of a partition begin with nothing and have missed nothing. */
static bool is_first(const struct quorum *q)
{
    for (unsigned i = 0; q->row.first && i < q->row.owners.count; i++)
        if (q->row.owners.list[i].id == q->id)
            return !q->lost;
    return false;
}

/* No stamp that the replica gave or merged is above this one, whatever is left of its clock. */
static uint64_t reserved(const struct quorum *q, struct slice state)
{
    const struct shard *s = quorum_shard(q);
    uint64_t ahead = hlc_stamp(s->wall_ms + QUORUM_AHEAD_MS, 0);
    if (state.len == 0 && !q->lost)
        return 0; /* a newcomer */
    uint64_t last = s->quorum_clock.last, floor = s->node->hlc_floor;
    if (s->node->log_past != IDENTITY_LOG_WHOLE && floor > last)
        last = floor;
    return q->lost && ahead > last ? ahead : last;
}

/* state: as it was kept by the put `kept`, empty: none; bound: no record before has a later stamp,
 * 0: not known. */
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
    q->keep = true; /* what was replayed is not in the state that was kept */
    q->frozen = quorum_frozen_before(q, bound, whole);
    q->highest = state.len > 0 ? q->frozen : 0; /* it has no rows */
    q->ahead.highest = 0;
    q->ahead.first = UINT32_MAX;
    q->spaces = q->flushed = q->outlived = q->moved.gone = 0;
    if (start.past == REPLICA_NEW)
        quorum_first_new(q);
    int st = replica_create(&start, &q->replica);
    seen_free(seen);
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

/* With nothing, once what is here has been cleared. */
static void open_empty(struct quorum *q)
{
    struct engine *e = quorum_shard(q)->engine;
    q->lost |= engine_partition(e, (uint16_t)q->place)->actor == (LOST_ACTOR | q->id);
    q->blank = !is_first(q) && !has_others(q);
    if (q->blank)
        return; /* until the row changes; what is here may be all that there is */
    q->clears = groups_clear(q->of, (uint16_t)q->place) != 0;
    if (q->clears)
        return;
    engine_keep_deleted(e, (uint16_t)q->place, 0);
    replica_open(q, 0, 0, slice_make(NULL, 0));
}

/* What the core has kept, of the value of its row. */
static struct slice state_in(struct slice value)
{
    const size_t head = QUORUM_STATE_HEAD_BYTES;
    return value.len > head ? slice_make(value.data + head, value.len - head) : slice_make(NULL, 0);
}

/* Goes on with the replica's state as it was kept. Where that is an earlier replica's, or there is
 * none, it begins anew. */
static void open_on(struct quorum *q)
{
    struct engine *e = quorum_shard(q)->engine;
    uint8_t bytes[QUORUM_STATE_KEY_BYTES];
    struct key key = quorum_state_key(q, bytes);
    struct record record;
    if (q->state.left > 0)
        return;
    int st = q->damaged ? ST_NOTFOUND : engine_look(e, &key, &record);
    if (st == ST_COLD) {
        q->state.done = on_state;
        if (!cold_rows_ask(&q->state, e, &key))
            quorum_busy(q);
        return;
    }
    BUFFER_AUTO struct buffer copy = {0}; /* the core puts its row anew */
    if (st == 0)
        buffer_append_slice(&copy, record.value);
    const struct slice state = state_in(buffer_slice(&copy));
    uint64_t id = replica_state_id(state);
    q->left |= id > q->id; /* the map that named q->id is older than these rows */
    if (q->left) {
        q->id = id;
        if (id == 0)
            is_clear_note(q->of->quorums, q->place); /* or nobody knows whose it is */
        return;
    }
    if (state.len > 0 && id == q->id) {
        uint64_t bound = record.counter == QUORUM_STATE_BOUND ? record.stamp : 0;
        replica_open(q, bytes_get_u64(copy.data), bound, state);
        return;
    }
    if (!q->damaged && id == 0 && st != ST_NOTFOUND)
        damaged(q, st != 0 ? st : ST_VERSION);
    open_empty(q);
}

static void quorum_free(struct quorum *q)
{
    struct quorums *qs = q->of->quorums;
    replica_free(q->replica);
    quorum_scrub_stop(q);
    quorum_lost_stop(q);
    cold_rows_cancel(&q->state, quorum_shard(q)->engine);
    list_remove(&q->busy);
    list_remove(&q->gives);
    heap_remove(&qs->due, &q->due);
    map64_remove(qs->by_place, q->place);
    free(q);
}

static struct quorum *make(struct groups *gs, uint32_t place)
{
    struct quorum *q = mem_zalloc(sizeof(*q));
    q->of = gs;
    q->place = place;
    list_node_init(&q->busy);
    list_node_init(&q->gives);
    map64_put(gs->quorums->by_place, place, q);
    quorum_busy(q);
    return q;
}

int quorums_add(struct groups *gs, uint32_t place, uint64_t id, const struct ring_row *row,
                bool lost)
{
    struct quorum *q = quorums_find(gs, place);
    if (q != NULL && (!q->left || q->ends))
        return ST_EXISTS;
    if (groups_find(gs, place) != NULL || groups_doomed(gs, place) != NULL)
        return ST_AGAIN;
    if (!groups_room(gs, 0))
        return ST_NOSPACE;
    if (q != NULL)
        quorum_free(q);
    q = make(gs, place);
    q->id = id;
    q->row = *row;
    q->lost = lost;
    return 0;
}

void quorums_look_left(struct groups *gs, uint32_t place)
{
    uint64_t index = engine_partition(gs->shard->engine, (uint16_t)place)->index;
    if (index == 0 || PLANTED(quorum_left_stays) || is_clear_at(gs->quorums, place, index) ||
        quorums_find(gs, place) != NULL || groups_find(gs, place) != NULL ||
        groups_doomed(gs, place) != NULL)
        return;
    make(gs, place)->left = true;
}

bool quorum_is_left(const struct quorum *q)
{
    return q->left;
}

bool quorum_is_blank(const struct quorum *q)
{
    return q->blank || (q->replica != NULL && replica_blank(q->replica));
}

void quorum_row(struct quorum *q, const struct ring_row *row)
{
    if (row->epoch <= q->row.epoch)
        return;
    q->row = *row;
    q->step_us = 0;
    if (q->replica != NULL)
        replica_members(q->replica, row->epoch, row);
    quorum_busy(q);
}

bool quorum_may_step(struct quorum *q, unsigned rank, enum ring_stage *ret_next)
{
    uint64_t now_us = quorum_shard(q)->now_us;
    enum ring_stage next = RING_SETTLED;
    if (q->replica == NULL || !replica_may_step(q->replica, &next)) {
        q->step_us = 0;
        return false;
    }
    if (q->step_us == 0 || q->step != next)
        q->step_us = now_us;
    q->step = next;
    *ret_next = next;
    bool back = q->row.stage == RING_READ_NEW && next == RING_WRITE_BOTH;
    return now_us >= q->step_us + (rank + back) * (uint64_t)STEP_US;
}

void quorums_destroy(struct groups *gs, uint32_t place)
{
    struct quorum *q = quorums_find(gs, place);
    if (q == NULL || q->ends)
        return;
    q->ends = true;
    quorum_busy(q);
}

bool quorum_ends(const struct quorum *q)
{
    return q->ends;
}

bool quorum_starts(const struct quorum *q)
{
    if (q->blank || (q->clears && !is_first(q)))
        return false; /* it has to get its rows from others */
    return q->replica == NULL || replica_silent(q->replica);
}

/* false: later. */
static bool end(struct quorum *q)
{
    struct replica_status status = {0};
    if (q->state.left > 0)
        return false;
    if (q->replica != NULL)
        replica_status(q->replica, &status);
    if (status.open + status.reads > 0)
        return false;
    replica_free(q->replica);
    quorum_lost_stop(q);
    q->replica = NULL;
    if (groups_clear(q->of, (uint16_t)q->place) != 0)
        return false;
    quorum_free(q);
    return true;
}

void quorums_cleared(struct groups *gs, uint32_t place)
{
    if (quorums_find(gs, place) != NULL)
        is_clear_note(gs->quorums, place);
}

bool quorums_is_clear(struct groups *gs, uint32_t place)
{
    uint64_t index = engine_partition(gs->shard->engine, (uint16_t)place)->index;
    return quorums_find(gs, place) != NULL && is_clear_at(gs->quorums, place, index);
}

uint64_t quorums_lost(struct groups *gs, uint32_t place)
{
    const struct quorum *q = quorums_find(gs, place);
    return q != NULL && q->lost && !q->ends ? LOST_ACTOR | q->id : 0;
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
        seen_free(found);
    map64_free(qs->by_place);
    map64_free(qs->seen);
    map64_free(qs->clear);
    heap_free(&qs->due);
    free(qs);
}

/* --- recovery --- */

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
    seen->first = op->index; /* the state has all dots until here */
    replay_state(&seen->replay, state_in(op->record.value));
}

void quorums_recover(struct groups *gs)
{
    struct quorums *qs = gs->quorums;
    quorum_clock_begin(qs);
    qs->freezes = qs->began = engine_freezes(gs->shard->engine);
    qs->keeps = true;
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

/* --- the turn --- */

/* What was put before a freeze may be on disk only from now on, and the log may lose it: so what
 * the replicas remember is put again. One of them always is: its stamp tells how far the clock was.
 */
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
            qs->keeps = true; /* as soon as there is room */
            return;
        }
        any = true;
        replica_keep(q->replica);
        quorum_busy(q);
    }
}

/* A life that has just begun is synced before anybody hears of it. */
static void silent(struct quorum *q)
{
    struct shard *s = quorum_shard(q);
    if (q->written < replica_puts(q->replica)) {
        quorum_busy(q); /* once it stands in the log */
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
            q->marks_count--; /* the last one stands for more */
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

/* What rests on the disk whatever the setting: it is synced for that, and the core told. */
static void synced_for(struct quorum *q)
{
    struct shard *s = quorum_shard(q);
    uint64_t wanted = replica_sync_wanted(q->replica);
    if (wanted == 0)
        return;
    if (q->sync_lsn == 0 && wanted > q->written) {
        quorum_busy(q); /* once it stands in the log */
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
    if (q->ends && end(q))
        return;
    if (q->ends && q->replica == NULL) {
        heap_update(&qs->due, &q->due, quorum_shard(q)->now_us + CLEARS_US);
        return;
    }
    if (q->replica == NULL) {
        open_on(q);
        if (q->left && q->id == 0 && q->state.left == 0)
            quorum_free(q); /* nothing was left */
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
        begin_anew(q);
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

/* The log was synced further: who waits for that looks. */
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
            return; /* the log is broken, and the process ends: nobody may hear of what it lacks */
        list_splice_back(&todo, &qs->busy);
        list_foreach (node, &todo) { /* callbacks may put more, also where others come later */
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

uint64_t quorums_flush_stamp(struct groups *gs)
{
    struct shard *s = gs->shard;
    const struct settings *settings = __atomic_load_n(&s->node->settings, __ATOMIC_ACQUIRE);
    uint64_t now_ms = groups_stamp_ms(gs);
    if (now_ms == 0 || gs->clock.doubt || gs->clock.awaits)
        return 0;
    uint64_t stamp =
        hlc_stamp(now_ms + quorum_skew_ms(s->node) + (uint64_t)settings->max_clock_skew, 0);
    return stamp > s->quorum_clock.last ? stamp : s->quorum_clock.last;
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

int quorum_may_write(struct quorum *q, uint64_t bytes)
{
    struct shard *s = quorum_shard(q);
    if (q->of->clock.bad)
        return ST_CLOSED; /* what it stamps would win over later writes, or be refused */
    uint64_t next = hlc_stamp(groups_stamp_ms(q->of), 0), last = s->quorum_clock.last;
    if (next < last || next > s->quorum_clock.reserved)
        next = last;
    if (s->quorum_clock.reserved - next < STAMPS_MIN)
        return ST_NOSPACE;
    return shard_may_write(s, bytes);
}
