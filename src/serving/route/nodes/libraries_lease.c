#include "route/nodes/libraries_lease.h"

#include "cluster/state/cluster_libraries.h"
#include "group/groups.h"
#include "node/timing.h"
#include "route/reach.h"
#include "route/rpc.h"

#define PING_US 50000 /* retry interval for lost pings */

static const struct ring_set *voters_of(const struct reach *r)
{
    uint64_t epoch;
    return cluster_state_voters(r->view->state, &epoch);
}

static bool has_answered(const struct reach *r, uint64_t node)
{
    return node == r->self || cluster_nodes_has(&r->lease.answered, node);
}

static bool is_complete(const struct reach *r)
{
    const struct ring_set *voters = voters_of(r);
    unsigned answers = 0;
    for (unsigned i = 0; i < voters->count; i++)
        answers += has_answered(r, voters->list[i].node);
    return 2 * answers > voters->count && cluster_state_epoch(r->view->state) >= r->lease.epoch;
}

void libraries_lease_answered(struct reach *r, uint64_t node, uint64_t id)
{
    struct libraries_lease *l = &r->lease;
    if (id <= l->after_id || id > r->rpc_last || has_answered(r, node) ||
        !ring_set_has_node(voters_of(r), node) || l->answered.count == RING_REPLICAS_MAX)
        return;
    l->answered.list[l->answered.count++] = node;
    l->epoch = groups_epoch_heard(r->front->node->groups[r->front->shard->id]);
}

static void renew(struct reach *r, uint64_t now_us)
{
    struct libraries_lease *l = &r->lease;
    const struct ring_set *voters = voters_of(r);
    if (l->begin_us == 0 ||
        (!is_complete(r) && now_us > l->begin_us + timing_command_us(r->front->node)))
        *l = (struct libraries_lease){
            .until_us = l->until_us, .begin_us = now_us, .after_id = r->rpc_last};
    if (is_complete(r)) {
        *l = (struct libraries_lease){.until_us = l->begin_us + LIBRARIES_LEASE_US};
    } else if (l->pinged_us == 0 || now_us >= l->pinged_us + PING_US) {
        l->pinged_us = now_us;
        for (unsigned i = 0; i < voters->count; i++)
            if (!has_answered(r, voters->list[i].node))
                rpc_ping(r->front, voters->list[i].node);
    }
}

bool libraries_lease_covers(struct reach *r, uint64_t received_us, uint64_t now_us)
{
    const struct cluster_state *s = r->view->state;
    unsigned members;
    cluster_state_members(s, &members);
    if (members == 0) /* the founder has yet to bring its libraries */
        return false;
    if (now_us + LIBRARIES_LEASE_US / 2 >= r->lease.until_us)
        renew(r, now_us);
    return received_us < r->lease.until_us &&
           cluster_libraries_epoch(s) >=
               __atomic_load_n(&r->front->node->libraries_epoch, __ATOMIC_ACQUIRE);
}
