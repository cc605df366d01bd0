/* After a start the replicas reapply their unflushed entries. There can be millions, which takes
 * some seconds. Their logs are complete, so Raft would let them lead at once. But a leader serves
 * no request until it has applied all entries committed before its term. So the node declines
 * leaderships until then (node->applying, gossiped by cluster/driver/cluster_gossip.c). It may
 * still win elections that no other node could win. */
#include <stdlib.h>

#include "base/mem.h"
#include "group/group_repair.h"
#include "node/node.h"

#define FEW 100 /* a shard with at most this many unapplied entries counts as caught up */

void groups_catchup_begin(struct groups *gs)
{
    uint64_t left = 0;
    gs->catchup = mem_zalloc((gs->by_id_count + 1) * sizeof(*gs->catchup));
    gs->catchup_count = gs->by_id_count;
    __atomic_add_fetch(&gs->shard->node->applying, 1, __ATOMIC_RELAXED);
    for (unsigned i = 0; i < gs->count; i++) {
        const struct group *g = gs->sorted[i];
        uint64_t last = group_log_last(&g->log);
        gs->catchup[g->id] = last;
        left += last > g->applied ? last - g->applied : 0;
    }
    if (left <= FEW)
        groups_catchup_end(gs);
}

void groups_catchup_end(struct groups *gs)
{
    if (gs->catchup == NULL)
        return;
    free(gs->catchup);
    gs->catchup = NULL;
    __atomic_sub_fetch(&gs->shard->node->applying, 1, __ATOMIC_RELAXED);
}

/* Does not wait for entries that a new leader has truncated, nor for a repair. */
static bool is_done(const struct groups *gs, const struct group *g)
{
    uint64_t last = group_log_last(&g->log);
    uint64_t until = g->id < gs->catchup_count ? gs->catchup[g->id] : 0;
    return g->state != GROUP_RUNNING || group_repair_pauses(g) ||
           g->applied >= (until < last ? until : last);
}

void groups_catchup_look(struct groups *gs)
{
    if (gs->catchup == NULL)
        return;
    for (unsigned i = 0; i < gs->count; i++)
        if (!is_done(gs, gs->sorted[i]))
            return;
    groups_catchup_end(gs);
}
