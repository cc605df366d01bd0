#include "cluster/view/cluster_gate.h"

#include <stdio.h>

#include "cluster/view/cluster_look.h"

bool cluster_peer_was_too_old(const struct cluster_peer *peer)
{
    return peer != NULL && peer->features != 0 && !(peer->features & WIRE_BIT(WIRE_FEATURE_FLOOR));
}

bool cluster_peer_too_old(const struct cluster_peer *peer)
{
    return cluster_peer_was_too_old(peer) &&
           (peer->reach == CLUSTER_ALIVE || peer->reach == CLUSTER_SUSPECT);
}

bool cluster_member_written_off(const struct cluster_view *view, uint64_t node)
{
    return ring_map_member(cluster_state_map(view->state), node)->state == RING_REMOVING;
}

uint64_t cluster_member_too_old(const struct cluster_view *view)
{
    for (const struct cluster_peer *p = view->peers; p < view->peers + view->peer_count; p++)
        if (cluster_peer_too_old(p) && cluster_state_member(view->state, p->node) != NULL &&
            !cluster_member_written_off(view, p->node))
            return p->node;
    return 0;
}

bool cluster_gate_barred(const struct cluster_view *view, char text[CLUSTER_REASON_BYTES])
{
    uint64_t old = cluster_member_too_old(view);
    if (old != 0)
        snprintf(text, CLUSTER_REASON_BYTES, "node %s " CLUSTER_TOO_OLD_TEXT,
                 cluster_look_name(view, old));
    else if (cluster_state_keyspace_last(view->state) >= CLUSTER_TYPES_ID_END)
        snprintf(text, CLUSTER_REASON_BYTES,
                 "flushes have used up the keyspace ids that this release needs: go back "
                 "to " WIRE_FLOOR_RELEASE ", make a backup, and restore it into a new cluster");
    else
        return false;
    return true;
}

void cluster_gate_why(const struct cluster_view *view, char text[CLUSTER_REASON_BYTES])
{
    if (!cluster_gate_barred(view, text))
        snprintf(text, CLUSTER_REASON_BYTES,
                 "the cluster log has yet to switch on the features that this release needs, which "
                 "takes a majority of its voters");
}
