/* Creates and destroys a shard's quorum replicas to match the view. A node has a replica exactly if
 * it is in either set of the partition's row.
 *
 * A replica keeps its id as long as the map lists it. If its data directory was lost or rolled
 * back, it starts a new incarnation under that id and catches up (replica/replica.h). That needs no
 * proposal and no move.
 *
 * Leftover data is deleted if the node left a partition and stopped before it had cleared it.
 *
 * There is no leader, so each owner checks whether a move can advance (replica/replica_members.c).
 * The first reachable owner proposes the next stage. The others do so after a delay. */
#include "base/status.h"
#include "cluster/driver/cluster_heal.h"
#include "cluster/driver/cluster_inner.h"
#include "cluster/driver/cluster_vacant.h"
#include "cluster/view/cluster_look.h"
#include "group/quorums.h"
#include "store/engine_image.h"

static uint64_t replica_in(const struct ring_set *set, uint64_t self)
{
    for (unsigned i = 0; i < set->count; i++)
        if (set->list[i].node == self)
            return set->list[i].id;
    return 0;
}

static uint64_t own_replica(const struct ring_row *row, uint64_t self)
{
    uint64_t id = row != NULL ? replica_in(&row->owners, self) : 0;
    return id == 0 && row != NULL ? replica_in(&row->other, self) : id;
}

/* Returns how many live owners precede this node, or UINT32_MAX if it is not an owner. */
static unsigned rank_of(const struct cluster_view *view, const struct ring_row *row)
{
    unsigned rank = 0;
    for (unsigned i = 0; i < row->owners.count; i++) {
        if (row->owners.list[i].node == view->self)
            return rank;
        rank += cluster_look_live(view, row->owners.list[i].node);
    }
    return UINT32_MAX;
}

/* A suspect node counts as up: most suspicions are refuted, and it goes on with its duties. */
static bool is_up(const struct cluster_view *view, uint64_t node)
{
    const struct cluster_peer *peer = cluster_view_peer(view, node);
    enum cluster_reach how = cluster_look_how(view, node);
    return (how == CLUSTER_ALIVE || how == CLUSTER_SUSPECT) && (peer == NULL || !peer->disk_hung);
}

bool cluster_quorum_is_first(const struct cluster_view *view, const struct ring_row *row)
{
    for (unsigned i = 0; i < row->owners.count; i++)
        if (is_up(view, row->owners.list[i].node))
            return row->owners.list[i].node == view->self;
    return false;
}

/* Whether the rows of a former replica stay, for a backup, because the node is removed, or during
 * a recovery (cluster_vacant.c). A new keyspace does not wait for that. */
static bool keeps_rows(struct cluster_shard *cs, unsigned place, const struct ring_row *row)
{
    uint64_t self = cs->shard->view->self;
    if (row == NULL || ring_set_has_node(&row->owners, self))
        return false;
    if (ring_set_has_node(&row->other, self))
        return cluster_vacant_delays_return(cs, place);
    return cluster_vacant_is_removed(cs->shard->view) ||
           cluster_seed_count_lost(cs->shard->view->state) > 0 ||
           engine_has_image(cs->shard->engine, (uint16_t)place);
}

bool cluster_quorum_look(struct cluster_shard *cs, unsigned place)
{
    const struct cluster_view *view = cs->shard->view;
    struct groups *gs = cs->shard->node->groups[cs->shard->id];
    struct quorum *q = quorums_find(gs, place);
    bool stands = cluster_view_quorum(view, place);
    const struct ring_row *row = stands ? cluster_view_row(view, place) : NULL;
    uint64_t own = own_replica(row, view->self), lost;
    enum ring_stage next;
    cluster_sizes_blank(cs, place, q != NULL && quorum_is_blank(q));
    if (own != 0 && (q == NULL || (quorum_is_left(q) && quorum_id(q) <= own))) {
        if (cluster_lost_below(view->state, view->self, gs, place, &lost) == 0 &&
            quorums_add(gs, place, own, row, own <= lost) == 0)
            quorum_set_first(quorums_find(gs, place), cluster_quorum_is_first(view, row));
        return false;
    }
    if (q == NULL)
        quorums_look_left(gs, place);
    if (q == NULL || quorum_id(q) == 0)
        return false;
    quorum_set_first(q, row != NULL && quorum_id(q) == own && cluster_quorum_is_first(view, row));
    if (row == NULL || quorum_id(q) != own) {
        quorum_keep_rows(q, keeps_rows(cs, place, row));
        /* Keep a replica that is newer than this view. */
        if (quorum_id(q) <= cluster_state_replica_last(view->state) && !view->keeps_replicas)
            quorums_destroy(gs, place);
        return false;
    }
    quorum_row(q, row);
    unsigned rank = rank_of(view, row);
    if (row->stage == RING_SETTLED || rank == UINT32_MAX)
        return false;
    bool waits = cluster_heal_holds_move(cs->shard, place);
    if (waits && row->stage == RING_READ_NEW)
        cluster_shard_step(cs, place, row, RING_WRITE_BOTH);
    else if (!waits && quorum_may_step(q, rank, &next))
        cluster_shard_step(cs, place, row, next);
    return true;
}
