#include "sim/node/cluster_clearing.h"

#include <inttypes.h>

#include "base/status.h"
#include "cluster/state/cluster_seed.h"
#include "ring/slot.h"
#include "store/engine_image.h"
#include "store/record.h"
#include "store/tier.h"

static uint64_t index_at(struct cluster_host *h, unsigned place)
{
    return engine_partition(h->parts[place % h->shards].engine, (uint16_t)place)->index;
}

static bool names(const struct ring_row *row, unsigned node)
{
    return ring_set_has_node(&row->owners, node) || ring_set_has_node(&row->other, node);
}

/* --- last copies --- */

void cluster_clearing_state(struct cluster_sim *s, const struct cluster_state *state)
{
    const struct ring_map *map = cluster_state_map(state);
    for (unsigned p = 0; p < s->partitions; p++) {
        const struct ring_row *row = ring_map_row(map, 0, p);
        struct cluster_sim_past *past = &s->past[p];
        bool renewed = row->first && past->owners.count > 0 &&
                       row->owners.list[0].id != past->owners.list[0].id;
        past->forked |= renewed || row->stage == RING_REBUILD;
        for (unsigned node = 1; node <= CLUSTER_SIM_NODES; node++) {
            const struct ring_member *m = ring_map_member(map, node);
            if (m != NULL && m->state != RING_REMOVING)
                past->left_out[node] = false;
            else if (row->stage == RING_REBUILD && ring_set_has_node(&past->owners, node))
                past->left_out[node] = true;
        }
        past->owners = row->owners;
    }
}

/* A node that is down may have the entries if a row names it: the newest, or the one that the
 * clearing node knows. */
static bool is_elsewhere(struct cluster_host *clearer, unsigned p, uint64_t index)
{
    struct cluster_sim *s = clearer->sim;
    unsigned node = process_id(clearer->p);
    const struct ring_row *newest = ring_map_row(cluster_state_map(cluster_sim_newest(s)), 0, p),
                          *known = cluster_view_row(clearer->shard->view, p);
    for (unsigned i = 1; i <= CLUSTER_SIM_NODES; i++) {
        if (i == node || s->p[i] == NULL || s->cluster[i] != s->cluster[node])
            continue;
        struct cluster_host *h = cluster_sim_host(s, i);
        if (h == NULL && (names(newest, i) || (known != NULL && names(known, i))))
            return true;
        if (h == NULL)
            continue;
        const struct group *g = groups_find(cluster_host_groups(h, p), p);
        struct group_status status = {0};
        if (g != NULL)
            group_status(g, &status);
        if (g != NULL && (status.raft.last_index >= index || index_at(h, p) >= index))
            return true;
    }
    return false;
}

static void check_cleared(struct cluster_host *h, unsigned p, uint64_t index)
{
    struct cluster_sim *s = h->sim;
    unsigned node = process_id(h->p);
    world_mark(s->world, "vacant_cleared");
    if (s->past[p].left_out[node])
        world_fail(s->world, "last_copy",
                   "node %u clears partition %u, which was rebuilt without it", node, p);
    else if (cluster_seed_count_lost(h->shard->view->state) > 0)
        world_fail(s->world, "last_copy", "node %u clears partition %u before a recovery is over",
                   node, p);
    else if (!s->past[p].forked && !is_elsewhere(h, p, index))
        world_fail(s->world, "last_copy",
                   "node %u clears partition %u, and no other replica has entry %" PRIu64, node, p,
                   index);
}

void cluster_clearing_turn(struct cluster_host *h)
{
    const struct cluster_view *view = h->shard->view;
    if (!cluster_view_clustered(view) || view->quorum_first)
        return;
    for (unsigned p = 0; p < h->sim->partitions; p++) {
        const struct ring_row *row = cluster_view_row(view, p);
        bool vacant = groups_find(cluster_host_groups(h, p), p) == NULL &&
                      (row == NULL || !names(row, process_id(h->p)));
        uint64_t before = h->vacant_index[p];
        h->vacant_index[p] = vacant ? index_at(h, p) : 0;
        if (vacant && before > 0 && h->vacant_index[p] == 0)
            check_cleared(h, p, before);
    }
}

/* --- rows that stay --- */

bool cluster_clearing_has_rows(struct cluster_host *h, unsigned place)
{
    BUFFER_AUTO struct buffer start = {0}, end = {0};
    struct tier *tier = process_tier(h->p);
    struct tier_iter *it;
    struct slice row, value;
    row_key_encode(&start, (uint16_t)place, 0, 0, slice_make(NULL, 0));
    row_key_encode(&end, (uint16_t)place, UINT32_MAX, 0, slice_make(NULL, 0)); /* the watermark */
    if (index_at(h, place) > 0 ||
        tier->ops->iter(tier, NULL, buffer_slice(&start), buffer_slice(&end), 0, &it) != 0)
        return true;
    int st = tier->ops->iter_next(it, &row, &value);
    tier->ops->iter_close(it);
    return st != ST_NOTFOUND;
}

bool cluster_clearing_over(struct cluster_sim *s, uint64_t deadline_us)
{
    const struct cluster_state *state = cluster_sim_newest(s);
    const struct ring_map *map = cluster_state_map(state);
    for (unsigned i = 0; i < s->partitions * ring_map_layers(map); i++) {
        unsigned layer = i / s->partitions,
                 place = slot_place(layer, i % s->partitions, s->partitions);
        const struct ring_row *row = ring_map_row(map, layer, i % s->partitions);
        if (cluster_state_is_quorum(state, layer) || row->owners.count == 0)
            continue;
        for (unsigned node = 1; node <= CLUSTER_SIM_NODES; node++) {
            struct cluster_host *h = cluster_sim_host(s, node);
            if (h == NULL || ring_map_member(map, node) == NULL || names(row, node) ||
                engine_has_image(h->parts[place % h->shards].engine, (uint16_t)place) ||
                !cluster_clearing_has_rows(h, place))
                continue;
            if (world_now_us(s->world) > deadline_us)
                world_fail(s->world, "vacant_rows", "node %u keeps rows of place %u", node, place);
            return false;
        }
    }
    return true;
}
