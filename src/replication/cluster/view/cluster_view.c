#include "cluster/view/cluster_view.h"

#include <stdlib.h>
#include <string.h>

#include "node/node.h"
#include "raft/config.h"
#include "ring/slot.h"

struct cluster_view *cluster_view_ref(struct cluster_view *view)
{
    if (view != NULL)
        __atomic_add_fetch(&view->refs, 1, __ATOMIC_RELAXED);
    return view;
}

void cluster_view_unref(struct cluster_view *view)
{
    if (view == NULL || __atomic_sub_fetch(&view->refs, 1, __ATOMIC_ACQ_REL) > 0)
        return;
    cluster_state_free((struct cluster_state *)view->state);
    free(view->peers);
    cluster_hostnames_free(&view->hostnames);
    free(view);
}

const struct cluster_peer *cluster_view_peer(const struct cluster_view *view, uint64_t node)
{
    unsigned low = 0, high = view->peer_count;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (view->peers[middle].node < node)
            low = middle + 1;
        else
            high = middle;
    }
    return low < view->peer_count && view->peers[low].node == node ? &view->peers[low] : NULL;
}

bool cluster_view_grows(const struct cluster_view *view, const struct raft_config *config,
                        bool own_short, bool moves)
{
    if (likely(!own_short && !view->disk_short))
        return true;
    unsigned voters = 0, roomy = 0, full = 0;
    for (unsigned i = 0; i < config->count; i++) {
        const struct raft_member *m = &config->members[i];
        const struct cluster_peer *peer = cluster_view_peer(view, m->node);
        if (!(m->role & RAFT_VOTER))
            continue;
        voters++;
        bool own = m->node == view->self;
        if (own ? own_short : peer != NULL && peer->disk_short && !(moves && peer->has_reserve))
            full++;
        else
            roomy += own || (peer != NULL && peer->reach == CLUSTER_ALIVE);
    }
    return full == 0 || roomy > voters / 2;
}

unsigned cluster_view_roomy(const struct cluster_view *view, const struct ring_set *owners,
                            bool own_short)
{
    unsigned roomy = 0;
    for (unsigned i = 0; i < owners->count; i++) {
        const struct cluster_peer *peer = cluster_view_peer(view, owners->list[i].node);
        if (owners->list[i].node == view->self)
            roomy += !own_short;
        else
            roomy += peer == NULL || (peer->reach <= CLUSTER_SUSPECT && !peer->disk_short);
    }
    return roomy;
}

const struct ring_row *cluster_view_row(const struct cluster_view *view, unsigned place)
{
    const struct ring_map *map = cluster_state_map(view->state);
    unsigned partitions = map != NULL ? ring_map_partitions(map) : 0;
    if (map == NULL || place == partitions)
        return NULL;
    const struct ring_row *row = ring_map_row(map, slot_place_layer(place, partitions),
                                              slot_place_partition(place, partitions));
    return row != NULL && row->owners.count > 0 ? row : NULL;
}

bool cluster_view_owned(const struct cluster_view *view)
{
    const struct ring_map *map = cluster_state_map(view->state);
    unsigned partitions = map != NULL ? ring_map_partitions(map) : 0, used = 0;
    for (unsigned db = 0; db < CLUSTER_KEYSPACES_MAX; db++) {
        const struct cluster_keyspace *k = cluster_view_db(view, db);
        used |= k != NULL ? 1u << k->layer : 0;
    }
    for (unsigned layer = 0; layer < RING_LAYERS_MAX; layer++)
        for (unsigned i = 0; (used >> layer & 1) && i < partitions; i++)
            if (cluster_view_row(view, slot_place(layer, i, partitions)) == NULL)
                return false;
    return true;
}

bool cluster_view_quorum(const struct cluster_view *view, unsigned place)
{
    const struct ring_map *map = cluster_state_map(view->state);
    unsigned partitions = map != NULL ? ring_map_partitions(map) : 0;
    return map != NULL && place != partitions &&
           cluster_state_is_quorum(view->state, slot_place_layer(place, partitions));
}

unsigned cluster_view_places(const struct cluster_view *view)
{
    const struct ring_map *map = cluster_state_map(view->state);
    unsigned layers = map != NULL ? ring_map_layers(map) : 0;
    if (layers == 0)
        return 0;
    return slot_place(layers - 1, ring_map_partitions(map) - 1, ring_map_partitions(map)) + 1;
}

const struct cluster_keyspace *cluster_view_db(const struct cluster_view *view, unsigned db)
{
    return cluster_state_place(view->state, db);
}

_Static_assert(CLUSTER_KEYSPACES_MAX == NODE_SPACES, "each has its place");
_Static_assert(CLUSTER_FOUND_KEYSPACES_MAX == NODE_DBS, "SELECT's numbers");
_Static_assert(CLUSTER_NUMBER_MAX == NODE_NUMBER_MAX, "given numbers");
_Static_assert(CLUSTER_KEYSPACE_BYTES_MAX == NODE_SPACE_NAME_BYTES_MAX, "names fit");
/* NOLINTNEXTLINE(misc-redundant-expression): that they are the same today is no promise */
_Static_assert(CLUSTER_TTL_MS_MAX == NODE_SPACE_TTL_MS_MAX, "as on a node alone");
/* NOLINTNEXTLINE(misc-redundant-expression): likewise */
_Static_assert(CLUSTER_HISTORY_SECONDS_MAX == NODE_HISTORY_SECONDS_MAX, "as on a node alone");

bool cluster_view_keyspaces(const struct cluster_view *view, const struct node *node,
                            struct node_keyspaces *ret_keyspaces)
{
    const struct node_keyspaces *now = &node->keyspaces;
    struct node_keyspaces *k = ret_keyspaces;
    bool other = false;
    *k = *now;
    k->next_id = cluster_state_keyspace_last(view->state) + 1;
    for (unsigned db = 0; db < NODE_SPACES; db++) {
        const struct cluster_keyspace *keyspace = cluster_view_db(view, db);
        bool named = keyspace != NULL && db >= NODE_DBS;
        if (keyspace == NULL && db < NODE_DBS)
            continue;
        k->id[db] = keyspace != NULL ? keyspace->incarnation : NODE_SPACE_NONE;
        k->born[db] = named ? keyspace->id : 0;
        k->ttl_ms[db] = keyspace != NULL ? keyspace->ttl_ms : 0;
        k->home[db] = keyspace != NULL ? keyspace->home : SLOT_NO_HOME;
        k->number[db] = named ? keyspace->number : 0;
        k->history[db] = keyspace != NULL ? keyspace->history : 0;
        k->history_seconds[db] = keyspace != NULL ? keyspace->history_seconds : 0;
        k->limit[db] = keyspace != NULL ? keyspace->limit : (struct size_limit){0};
        memset(k->name[db], 0, sizeof(k->name[db]));
        if (named)
            memcpy(k->name[db], keyspace->name, strlen(keyspace->name));
        other = other || k->id[db] != node_keyspace(node, db) || k->born[db] != now->born[db] ||
                k->ttl_ms[db] != now->ttl_ms[db] || k->home[db] != now->home[db] ||
                k->number[db] != now->number[db] || k->history[db] != now->history[db] ||
                k->history_seconds[db] != now->history_seconds[db] ||
                !size_limit_equal(k->limit[db], now->limit[db]);
    }
    return other;
}
