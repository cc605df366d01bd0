/* Which replica of a partition reports that a key has expired: the first owner that is up.
 *
 * Each node decides that by its own view, so two nodes may disagree for a moment. Losing an event
 * is better than sending it twice. So a replica reports only keys that expire while it is certain
 * to have the duty.
 *
 *   - It begins HANDOVER_MS after it gets the duty. By then its predecessor knows of the change.
 *   - It waits again after a pause in which other nodes may have declared it dead.
 *   - It skips a record that expired long before it arrived. This replica missed the write, so
 *     another one may have had the duty then. */
#include "group/quorum_private.h"
#include "node/timing.h"

#define HANDOVER_MS 1000
#define DEAD_US     4000000 /* gossip declares no node dead sooner (member/facts.c) */

static bool was_paused(const struct quorum *q)
{
    const struct shard *s = quorum_shard(q);
    return s->now_us > q->first_us + timing_wait_us(s->node, DEAD_US);
}

void quorum_set_first(struct quorum *q, bool first)
{
    if (!first)
        q->first_ms = 0;
    else if (q->first_ms == 0 || was_paused(q))
        q->first_ms = quorum_shard(q)->now_ms + HANDOVER_MS;
    q->first_us = quorum_shard(q)->now_us;
}

bool quorum_first_at(const struct quorum *q, uint64_t ms)
{
    return q->first_ms != 0 && ms > q->first_ms && !was_paused(q);
}

void quorum_first_new(struct quorum *q)
{
    if (q->first_ms != 0)
        q->first_ms = 1;
}

void quorum_first_put(struct quorum *q, const struct record *record)
{
    if ((record->flags & RECORD_EXPIRES) && q->first_ms != 0 && record->expire_ms > q->first_ms &&
        record->expire_ms < quorum_shard(q)->now_ms - HANDOVER_MS)
        q->first_ms = record->expire_ms;
}
