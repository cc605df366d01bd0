#include "cluster/status/cluster_serving.h"

#include <stdio.h>
#include <string.h>

#include "cluster/state/cluster_numbers.h"
#include "cluster/view/cluster_gate.h"
#include "cluster/view/cluster_look.h"
#include "ring/slot.h"

bool cluster_reaches(const struct cluster_facts *f, struct env *links, uint64_t node)
{
    const struct cluster_peer *peer = cluster_view_peer(f->view, node);
    if (node == f->view->self)
        return true;
    if (peer == NULL || peer->reach >= CLUSTER_DEAD || peer->unlinked || peer->disk_hung)
        return false;
    return links == NULL || links->ops->link == NULL || links->ops->link(links, node) != 0;
}

/* The fewest replicas with which a quorum keyspace of the layer takes both reads and writes. */
static unsigned fewest_needed(const struct cluster_state *state, unsigned layer)
{
    unsigned count, fewest = RING_REPLICAS_MAX;
    const struct cluster_keyspace *list = cluster_state_keyspaces(state, &count);
    for (unsigned i = 0; i < count && cluster_state_is_quorum(state, layer); i++) {
        if (list[i].layer != layer)
            continue;
        struct cluster_numbers n = cluster_numbers(state, &list[i]);
        unsigned needed = n.read > n.write ? n.read : n.write;
        fewest = needed < fewest ? needed : fewest;
    }
    return fewest;
}

/* The partition needs either a majority or `fewest` of its owners to be reachable. */
static bool is_usable(const struct cluster_facts *f, struct env *links, unsigned place,
                      unsigned fewest)
{
    const struct ring_row *row = cluster_view_row(f->view, place);
    unsigned reached = 0;
    if (row == NULL || cluster_row_unsure(f, place, row) || !cluster_row_led(f, place, row))
        return false;
    for (unsigned i = 0; i < row->owners.count; i++)
        reached += cluster_reaches(f, links, row->owners.list[i].node);
    return reached >= fewest || 2 * reached > row->owners.count;
}

static unsigned members_reached(const struct cluster_facts *f, struct env *links,
                                unsigned *ret_members)
{
    unsigned reached = 0;
    const struct ring_member *members =
        ring_map_members(cluster_state_map(f->view->state), ret_members);
    for (unsigned i = 0; i < *ret_members; i++)
        reached += cluster_reaches(f, links, members[i].id);
    return reached;
}

static bool partitions_served(const struct cluster_facts *f, struct env *links, char *why,
                              size_t why_bytes)
{
    const struct ring_map *map = cluster_state_map(f->view->state);
    unsigned count, all = 0, usable = 0, partitions = ring_map_partitions(map);
    unsigned reached = members_reached(f, links, &count);
    for (unsigned used = cluster_state_layers(f->view->state); used != 0; used &= used - 1) {
        unsigned layer = (unsigned)__builtin_ctz(used);
        unsigned fewest = fewest_needed(f->view->state, layer);
        for (unsigned i = 0; i < partitions; i++)
            usable += is_usable(f, links, slot_place(layer, i, partitions), fewest);
        all += partitions;
    }
    snprintf(why, why_bytes, "this node reaches %u of %u members, and can use %u of %u partitions",
             reached, count, usable, all);
    return usable == all || (usable > 0 && 2 * reached >= count);
}

bool cluster_lacks_members(const struct cluster_facts *f, struct env *links)
{
    char why[CLUSTER_REASON_BYTES];
    unsigned count, reached = members_reached(f, links, &count);
    return 2 * reached <= count && !partitions_served(f, links, why, sizeof(why));
}

/* Returns why this node refuses commands that another node would accept, or NULL. */
static const char *own_fault(const struct cluster_facts *f)
{
    if (node_deleted(f->node))
        return "the data directory of this node was deleted: see torc status";
    if (node_disk_hung(f->node))
        return "the disk of this node does not answer";
    if (__atomic_load_n(&f->node->audit, __ATOMIC_RELAXED) == NODE_AUDIT_REFUSES)
        return "the audit log of this node is required, and can't be written";
    if (!cluster_view_clustered(f->view))
        return NULL;
    if (node_unwritable(f->node))
        return "the store of this node is damaged beyond self-repair: see torc status";
    if (cluster_look_self(f->view)->state == RING_REMOVING)
        return "this node is being removed from its cluster";
    if (!f->view->clock_ok)
        return "the clock of this node is off, so it accepts no writes";
    return NULL;
}

bool cluster_serving(const struct cluster_facts *f, struct env *links, char *why, size_t why_bytes)
{
    char gate[CLUSTER_REASON_BYTES];
    const char *fault = own_fault(f);
    if (fault == NULL && cluster_view_clustered(f->view) && cluster_gate_closed(f->view)) {
        cluster_gate_why(f->view, gate);
        fault = gate;
    }
    if (fault != NULL) {
        snprintf(why, why_bytes, "%s", fault);
        return false;
    }
    return !cluster_view_clustered(f->view) || partitions_served(f, links, why, why_bytes);
}

bool cluster_displaces(const struct cluster_facts *f, struct env *links, char *why,
                       size_t why_bytes)
{
    const struct cluster_view *view = f->view;
    const struct ring_member *self = cluster_look_self(view);
    const char *own = cluster_hostname(&view->hostnames, view->self);
    unsigned count;
    uint64_t lost = 0;
    bool unknown = false;
    const struct ring_member *members = ring_map_members(cluster_state_map(view->state), &count);
    for (const struct ring_member *m = members; own[0] != '\0' && m < members + count; m++) {
        const char *name = cluster_hostname(&view->hostnames, m->id);
        if (m == self || m->peer_port != self->peer_port)
            continue;
        bool same = strcmp(name, own) == 0, reached = cluster_reaches(f, links, m->id);
        if (same && reached)
            return false; /* the name stands for several machines */
        lost = same ? m->id : lost;
        unknown |= !reached && name[0] == '\0' && !view->hostnames.heard;
    }
    if (lost != 0)
        snprintf(why, why_bytes,
                 "node %s has this node's host name, and is down: if its data is lost, run torc "
                 "cluster replace %s %s",
                 cluster_look_name(view, lost), cluster_look_name(view, lost),
                 cluster_look_name(view, view->self));
    else if (unknown)
        snprintf(why, why_bytes, "this node has yet to learn the other members' host names");
    return lost != 0 || unknown;
}
