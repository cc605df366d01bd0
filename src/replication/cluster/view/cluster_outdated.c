#include "cluster/view/cluster_outdated.h"

#include "base/planted.h"
#include "cluster/state/cluster_seed.h"
#include "group/groups.h"
#include "ring/slot.h"

static bool set_names(const struct ring_set *set, uint64_t id)
{
    for (unsigned i = 0; i < set->count; i++)
        if (set->list[i].id == id)
            return true;
    return false;
}

static bool row_names(const struct ring_row *row, uint64_t id)
{
    return set_names(&row->owners, id) || set_names(&row->other, id);
}

/* Whether the row has voters that the log of the sole voter `id` would have to know of. */
static bool names_other_voters(const struct ring_row *row, const struct raft_config *config,
                               uint64_t id)
{
    bool moves = row->stage == RING_LEARN || row->stage == RING_JOINT;
    if (moves && row->other.count == 1 && row->other.list[0].id == id)
        return false;
    for (unsigned i = 0; row->stage == RING_JOINT && i < row->other.count; i++)
        if (raft_config_find(config, row->other.list[i].id) == NULL)
            return true;
    return row->owners.count > 1 || !set_names(&row->owners, id);
}

bool cluster_outdated_replica(const struct cluster_view *view, const struct group *g)
{
    if (likely(!group_always_alone(g) && !view->keeps_replicas))
        return false;
    const struct ring_row *row = cluster_view_row(view, group_id(g));
    const struct raft_config *config = group_config(g);
    struct group_status status;
    if (row == NULL || row->epoch <= config->epoch || row->stage == RING_REBUILD)
        return false;
    group_status(g, &status);
    if (status.id > cluster_state_replica_last(view->state))
        return false; /* the view is older than the replica */
    if (!group_always_alone(g))
        return !row_names(row, status.id);
    return names_other_voters(row, config, status.id) && !PLANTED(outdated_voter_leads);
}

bool cluster_outdated_epoch(uint64_t own_epoch, uint64_t heard_epoch)
{
    return heard_epoch > own_epoch &&
           cluster_generation(heard_epoch) == cluster_generation(own_epoch);
}

bool cluster_outdated_view(const struct cluster_view *view, uint64_t peer, uint64_t peer_epoch)
{
    uint64_t epoch;
    if (unlikely(view->gate & GROUPS_GATE_SHUT) ||
        (unlikely(view->said_removed) && cluster_state_member(view->state, peer) == NULL))
        return true;
    /* The only voter of the cluster log confirms its own state. */
    return cluster_outdated_epoch(cluster_state_epoch(view->state), peer_epoch) &&
           (view->trust != CLUSTER_CONFIRMED ||
            cluster_state_voters(view->state, &epoch)->count == 1);
}

static bool is_given_up(const struct ring_row *old, const struct ring_row *news, uint64_t self)
{
    if (old == NULL || news == NULL || old->epoch == news->epoch || news->owners.count == 0)
        return false;
    if (!ring_set_has_node(&old->owners, self) &&
        (old->stage == RING_CLEANUP || !ring_set_has_node(&old->other, self)))
        return false;
    for (unsigned i = 0; i < news->owners.count; i++)
        if (row_names(old, news->owners.list[i].id))
            return false;
    for (unsigned i = 0; i < news->other.count; i++)
        if (row_names(old, news->other.list[i].id))
            return false;
    return true;
}

/* A start may go by a state from before the replica moved away. A quorum replica is opened only
 * after the start, so one that has surely not moved counts before that. */
static bool has_rows(const struct node_part *part, const struct ring_row *row, bool is_unmoved)
{
    return __atomic_load_n(&part->blank, __ATOMIC_RELAXED) == 0 &&
           (is_unmoved || row_names(row, __atomic_load_n(&part->replica, __ATOMIC_RELAXED)));
}

/* The layers that have kept one of their keyspaces, a bit each. */
static unsigned kept_layers(const struct cluster_state *old, const struct cluster_state *news)
{
    unsigned count, layers = 0;
    const struct cluster_keyspace *all = cluster_state_keyspaces(news, &count);
    for (const struct cluster_keyspace *k = all; k < all + count; k++) {
        const struct cluster_keyspace *was = cluster_state_keyspace(old, slice_str(k->name));
        if (was != NULL && was->id == k->id && was->layer == k->layer)
            layers |= 1u << k->layer;
    }
    return layers;
}

bool cluster_outdated_given_up(const struct node *node, uint64_t self,
                               const struct cluster_state *old, const struct cluster_state *news)
{
    if (cluster_state_id(old) == 0 || cluster_state_id(old) != cluster_state_id(news) ||
        cluster_state_epoch(old) >= cluster_state_epoch(news))
        return false;
    for (unsigned layers = kept_layers(old, news); layers != 0; layers &= layers - 1) {
        unsigned layer = (unsigned)__builtin_ctz(layers);
        for (unsigned i = 0; i < node->partitions; i++) {
            const struct ring_row *was = ring_map_row(cluster_state_map(old), layer, i);
            const struct ring_row *is = ring_map_row(cluster_state_map(news), layer, i);
            if (is_given_up(was, is, self) &&
                has_rows(&node->parts[slot_place(layer, i, node->partitions)], was,
                         is->first && cluster_state_is_quorum(news, layer)))
                return true;
        }
    }
    return false;
}
