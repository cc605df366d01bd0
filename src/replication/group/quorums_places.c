/* Which replicas of quorum keyspaces a shard has. They are added, given new members and destroyed
 * as the map changes, and a place is cleared before it is used again. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "group/quorum_private.h"

#define STEP_US 1000000

void quorums_note_clear(struct quorums *qs, uint32_t place)
{
    struct engine *e = qs->of->shard->engine;
    uintptr_t index = engine_partition(e, (uint16_t)place)->index;
    map64_put(qs->clear, place, (void *)(index + 1)); /* NOLINT(performance-no-int-to-ptr) */
}

static bool is_clear_at(const struct quorums *qs, uint32_t place, uint64_t index)
{
    return (uintptr_t)map64_get(qs->clear, place) == index + 1;
}

void quorum_free(struct quorum *q)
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
    groups_show_replica(gs, place, 0);
    quorum_busy(q);
}

void quorum_keep_rows(struct quorum *q, bool keep)
{
    q->keeps_rows = keep;
}

bool quorum_ends(const struct quorum *q)
{
    return q->ends;
}

bool quorum_end(struct quorum *q)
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
    if ((q->keeps_rows && !groups_damaged(q->of, (uint16_t)q->place)) ||
        groups_clear(q->of, (uint16_t)q->place) != 0)
        return false;
    quorum_free(q);
    return true;
}

void quorums_cleared(struct groups *gs, uint32_t place)
{
    if (quorums_find(gs, place) != NULL)
        quorums_note_clear(gs->quorums, place);
}

bool quorums_is_clear(struct groups *gs, uint32_t place)
{
    uint64_t index = engine_partition(gs->shard->engine, (uint16_t)place)->index;
    return quorums_find(gs, place) != NULL && is_clear_at(gs->quorums, place, index);
}
