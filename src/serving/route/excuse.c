#include "route/excuse.h"

#include "node/timing.h"
#include "route/reach.h"
#include "route/route_target.h"

static bool was_busy(const struct reach *r, uint64_t node, uint32_t group, uint64_t due_us,
                     uint64_t within_us)
{
    const struct front *f = r->front;
    uint64_t busy_us = busy_excuse_us(f->node, node == r->self ? BUSY_SELF : node, group, due_us);
    return busy_us != 0 && front_now_us(f) < busy_us + timing_wait_us(f->node, within_us);
}

bool excuse_shard(const struct reach *r, uint64_t node, uint32_t group, uint64_t due_us,
                  uint64_t within_us)
{
    return was_busy(r, node, group, due_us, within_us) ||
           was_busy(r, r->self, r->front->shard->id, due_us, within_us);
}

bool excuse_partition(const struct reach *r, uint16_t partition, uint64_t due_us,
                      uint64_t within_us)
{
    const struct ring_row *row = cluster_view_row(r->view, partition);
    if (row == NULL || route_is_quorum(r, partition))
        return false;
    for (unsigned i = 0; i < row->owners.count; i++)
        if (excuse_shard(r, row->owners.list[i].node, partition, due_us, within_us))
            return true;
    return false;
}

/* Any shard of the node counts: the first one answers pings, and an ASK may span several. */
bool excuse_silence(const struct reach *r, uint64_t node)
{
    const struct reach_peer *p = map64_get(r->peers, node);
    if (p == NULL || reach_link(r, node) == 0)
        return false;
    if (p->mute) /* it was silent before this shard became busy */
        return was_busy(r, node, BUSY_ANY, p->silent_since_us, REACH_SILENT_US);
    return excuse_shard(r, node, BUSY_ANY, p->silent_since_us, REACH_SILENT_US);
}
