#include "cluster/status/cluster_outlook.h"

#include "base/mem.h"
#include "cluster/state/cluster_numbers.h"
#include "cluster/view/cluster_look.h"
#include "ring/slot.h"

/* --- stalled partitions --- */

static bool has_live_majority(const struct cluster_facts *f, const struct ring_set *set)
{
    unsigned live = 0;
    for (unsigned i = 0; i < set->count; i++)
        live += cluster_acks(f, set->list[i].node);
    return 2 * live > set->count;
}

/* Whether `node` is in the set and not alive. Node 0 matches any node. */
static bool misses(const struct cluster_facts *f, const struct ring_set *set, uint64_t node)
{
    for (unsigned i = 0; i < set->count; i++) {
        if ((node == 0 || set->list[i].node == node) &&
            cluster_look_how(f->view, set->list[i].node) != CLUSTER_ALIVE)
            return true;
    }
    return false;
}

static bool waits_for(const struct cluster_facts *f, unsigned place, uint64_t node)
{
    const struct ring_row *row = cluster_view_row(f->view, place);
    if (row == NULL || row->stage == RING_REBUILD || cluster_view_quorum(f->view, place))
        return false;
    const struct ring_set *next = row->stage == RING_JOINT ? &row->other : &row->owners;
    return (misses(f, &row->owners, node) || misses(f, next, node)) &&
           has_live_majority(f, &row->owners) && has_live_majority(f, next) &&
           !cluster_row_led(f, place, row);
}

bool cluster_outlook_stalled(const struct cluster_facts *f, unsigned place)
{
    return waits_for(f, place, 0);
}

/* Whether the partition is stalled, with no replica known to be lost. */
static bool may_be_electing(const struct cluster_facts *f, unsigned place)
{
    return cluster_outlook_stalled(f, place) &&
           __atomic_load_n(&f->node->parts[place].blank, __ATOMIC_RELAXED) == 0;
}

struct cluster_stalls cluster_outlook_stalls(const struct cluster_facts *f, uint64_t node)
{
    struct cluster_stalls stalls = {0};
    for (unsigned place = 0; place < cluster_view_places(f->view); place++) {
        if (!waits_for(f, place, node))
            continue;
        if (stalls.count++ == 0)
            stalls.first = place;
        stalls.electing += may_be_electing(f, place);
    }
    return stalls;
}

struct cluster_lost cluster_outlook_unreachable(const struct cluster_facts *f)
{
    struct cluster_lost nodes = {0};
    unsigned count;
    MEM_AUTO const struct ring_member **members = cluster_look_sorted(f->view->state, &count);
    for (unsigned i = 0; i < count; i++) {
        uint64_t id = members[i]->id;
        if (cluster_look_how(f->view, id) != CLUSTER_ALIVE &&
            (members[i]->state != RING_REMOVING || cluster_outlook_stalls(f, id).count > 0))
            cluster_lost_add(&nodes, id);
    }
    return nodes;
}

/* --- what is lost --- */

/* MODE quorum: whether, in each keyspace of the layer, every write at the default level must have
 * reached at least one survivor. */
static bool default_writes_survive(const struct cluster_state *s, unsigned layer,
                                   const struct ring_row *row, unsigned survivors)
{
    unsigned count;
    const struct cluster_keyspace *all = cluster_state_keyspaces(s, &count);
    for (const struct cluster_keyspace *k = all; k < all + count; k++) {
        struct cluster_numbers n = cluster_numbers(s, k);
        if (k->layer == layer &&
            (n.replicas != row->owners.count || n.write + survivors <= n.replicas))
            return false;
    }
    return row->stage == RING_SETTLED;
}

enum cluster_loss cluster_outlook_loss(const struct cluster_facts *f,
                                       const struct cluster_lost *lost, unsigned place,
                                       struct ring_set *ret_survivors)
{
    const struct cluster_state *s = f->view->state;
    const struct ring_row *row = cluster_view_row(f->view, place);
    if (row == NULL)
        return CLUSTER_LOSS_UNTOUCHED;
    unsigned layer = slot_place_layer(place, ring_map_partitions(cluster_state_map(s)));
    enum cluster_loss loss =
        cluster_rebuild_loss(s, lost, layer, row, cluster_outlook_stalled(f, place), ret_survivors);
    if (loss == CLUSTER_LOSS_LATEST && cluster_state_is_quorum(s, layer) &&
        cluster_doubtful(f, place) == 0 &&
        default_writes_survive(s, layer, row, ret_survivors->count))
        return CLUSTER_LOSS_WEAK;
    return loss;
}

unsigned cluster_outlook_count(const struct cluster_facts *f, const struct cluster_lost *lost)
{
    unsigned count = 0;
    for (unsigned place = 0; place < cluster_view_places(f->view); place++) {
        struct ring_set survivors;
        enum cluster_loss loss = cluster_outlook_loss(f, lost, place, &survivors);
        count += loss != CLUSTER_LOSS_UNTOUCHED && loss != CLUSTER_LOSS_ALL &&
                 !may_be_electing(f, place);
    }
    return count;
}

bool cluster_outlook_keeps_more(const struct cluster_view *view)
{
    unsigned count, up = 0;
    const struct cluster_member *members = cluster_state_members(view->state, &count);
    for (unsigned i = 0; i < count; i++)
        up += !ring_is_dead(cluster_look_dead(view), members[i].id);
    return up > 1;
}
