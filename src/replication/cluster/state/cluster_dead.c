#include "cluster/state/cluster_dead.h"

#include "cluster/state/cluster_private.h"

static bool is_awaited(const struct cluster_state *s, struct ring_dead dead, uint64_t node)
{
    return ring_is_dead(dead, node) && ring_map_member(s->map, node)->state != RING_REMOVING;
}

/* Returns the first awaited member of `set` that is not in `but`, or 0. */
static uint64_t first_awaited(const struct cluster_state *s, struct ring_dead dead,
                              const struct ring_set *set, const struct ring_set *but)
{
    for (unsigned i = 0; i < set->count; i++)
        if (!ring_set_has_node(but, set->list[i].node) && is_awaited(s, dead, set->list[i].node))
            return set->list[i].node;
    return 0;
}

/* A replica that `next` replaces on the same node is damaged, and does not count. */
static bool has_majority(const struct cluster_state *s, struct ring_dead dead, unsigned layer,
                         const struct ring_set *set, const struct ring_set *next)
{
    unsigned live = 0;
    for (const struct ring_replica *r = set->list; r < set->list + set->count; r++) {
        bool replaced =
            ring_set_has_node(next, r->node) && ring_set_replica(next, r->node) != r->id;
        live += !replaced && !ring_is_dead(dead, r->node) && !cluster_replica_lost(s, layer, r);
    }
    return 2 * live > set->count;
}

bool cluster_dead_spare(const struct cluster_state *s, struct ring_dead dead, unsigned layer,
                        const struct ring_set *set)
{
    return has_majority(s, dead, layer, set, set);
}

uint64_t cluster_dead_needed(const struct cluster_state *s, struct ring_dead dead, unsigned layer,
                             const struct ring_set *from, const struct ring_set *to)
{
    static const struct ring_set none;
    const struct ring_dead targets = ring_dead_targets(dead);
    uint64_t node = first_awaited(s, targets, to, from);
    if (node == 0 && cluster_state_is_quorum(s, layer))
        node = first_awaited(s, dead, from, to);
    if (node == 0 && !has_majority(s, dead, layer, from, to))
        node = first_awaited(s, dead, from, &none);
    if (node == 0 && !has_majority(s, targets, layer, to, to))
        node = first_awaited(s, targets, to, &none);
    return node;
}

uint64_t cluster_dead_target(struct ring_dead dead, const struct ring_row *row)
{
    if (row->stage == RING_CLEANUP || row->stage == RING_REBUILD)
        return 0;
    for (const struct ring_replica *r = row->other.list; r < row->other.list + row->other.count;
         r++)
        if (ring_set_replica(&row->owners, r->node) != r->id &&
            ring_is_dead(ring_dead_targets(dead), r->node))
            return r->node;
    return 0;
}

uint64_t cluster_dead_stalls(const struct cluster_state *s, struct ring_dead dead, unsigned layer,
                             const struct ring_row *row)
{
    if (row->stage == RING_SETTLED || row->stage == RING_REBUILD)
        return 0;
    if (row->stage == RING_CLEANUP)
        return cluster_dead_needed(s, dead, layer, &row->other, &row->owners);
    uint64_t target = cluster_dead_target(dead, row);
    return target != 0 ? target : cluster_dead_needed(s, dead, layer, &row->owners, &row->other);
}

struct cluster_wait cluster_dead_wait(const struct cluster_state *s, struct ring_dead dead,
                                      unsigned layer, const struct ring_move *move)
{
    const struct ring_set *from = &ring_map_row(s->map, layer, move->partition)->owners;
    struct ring_set to = *from;
    uint64_t stays = 0;
    bool optional = move->added_count == move->removed_count;
    for (unsigned i = 0; i < move->removed_count; i++) {
        bool eligible = ring_member_eligible(ring_map_member(s->map, move->removed[i]));
        optional &= eligible;
        if (eligible && ring_is_dead(dead, move->removed[i]))
            stays = move->removed[i];
        for (unsigned j = 0; j < to.count; j++)
            if (to.list[j].node == move->removed[i])
                to.list[j] = to.list[--to.count];
    }
    for (unsigned i = 0; i < move->added_count; i++) {
        to.list[to.count++] = (struct ring_replica){.node = move->added[i]};
        optional &= !ring_is_dead(ring_dead_targets(dead), move->added[i]) ||
                    ring_map_member(s->map, move->added[i])->state != RING_JOINING;
    }
    uint64_t node = cluster_dead_needed(s, dead, layer, from, &to);
    node = node != 0 ? node : stays;
    return (struct cluster_wait){.node = node, .optional = node != 0 && optional};
}
