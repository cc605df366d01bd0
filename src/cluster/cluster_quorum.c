/* Replicas of quorum keyspaces on one shard, made what the picture says: whoever is in a set of a
 * partition's row has one, whoever is not has none.
 *
 * A replica goes on under its id for as long as the map names it. One that was here before its
 * directory was lost or went back in time begins a new life under it, and catches up with the
 * others (replica/replica.h): so nothing has to be proposed, and no partition moves for it.
 *
 * Who was in a row, and stopped before its rows were cleared, left them here: they go now.
 *
 * Nobody leads, so each owner looks whether a move may go on (replica/replica_members.c). The first
 * of them that is heard proposes the next stage, and the others do it when that takes long. */
#include "base/status.h"
#include "cluster/cluster_inner.h"
#include "cluster/cluster_look.h"
#include "group/quorums.h"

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

/* How many owners that are heard come before this node; UINT_MAX: it is none. */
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
        /* What this picture does not know yet is left alone. */
        if (quorum_id(q) <= cluster_state_replica_last(view->state))
            quorums_destroy(gs, place);
        return false;
    }
    quorum_row(q, row);
    unsigned rank = rank_of(view, row);
    if (row->stage == RING_SETTLED || rank == UINT32_MAX)
        return false;
    if (quorum_may_step(q, rank, &next))
        cluster_shard_step(cs, place, row, next);
    return true;
}
