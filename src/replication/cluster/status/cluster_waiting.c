#include "cluster/status/cluster_waiting.h"

#include "base/mem.h"
#include "cluster/state/cluster_dead.h"
#include "cluster/state/cluster_next.h"
#include "cluster/view/cluster_look.h"

void cluster_waiting_add(struct cluster_waiting *w, uint64_t node)
{
    if (node == 0)
        return;
    if (w->moves++ == 0)
        w->node = node;
    w->others |= node != w->node;
}

static bool has_removed_owner(const struct ring_map *map, const struct ring_row *row)
{
    for (unsigned i = 0; row != NULL && i < row->owners.count; i++)
        if (ring_map_member(map, row->owners.list[i].node)->state == RING_REMOVING)
            return true;
    return false;
}

static unsigned count_moves(const struct cluster_view *view, bool of_removals,
                            struct cluster_waiting *waiting)
{
    struct ring_dead dead = cluster_look_dead(view);
    const struct ring_map *map = cluster_state_map(view->state);
    unsigned count, all = 0, used = cluster_state_layers(view->state);
    MEM_AUTO struct placement_row *rows =
        mem_alloc(ring_map_partitions(map) * sizeof(struct placement_row));
    for (; used != 0; used &= used - 1) {
        unsigned layer = (unsigned)__builtin_ctz(used);
        if (!cluster_next_rows(view->state, dead, layer, rows))
            return 0;
        MEM_AUTO struct ring_move *moves = ring_diff(map, layer, rows, &count);
        for (unsigned i = 0; i < count; i++) {
            struct cluster_wait wait = cluster_dead_wait(view->state, dead, layer, &moves[i]);
            all += !wait.optional;
            if (!of_removals ||
                has_removed_owner(map, ring_map_row(map, layer, moves[i].partition)))
                cluster_waiting_add(waiting, wait.optional ? 0 : wait.node);
        }
        for (unsigned i = 0; i < ring_map_partitions(map); i++) {
            const struct ring_row *row = ring_map_row(map, layer, i);
            if (!of_removals || has_removed_owner(map, row))
                cluster_waiting_add(waiting, cluster_dead_stalls(view->state, dead, layer, row));
        }
    }
    return all;
}

unsigned cluster_waiting_moves(const struct cluster_view *view, struct cluster_waiting *waiting)
{
    return count_moves(view, false, waiting);
}

struct cluster_waiting cluster_waiting_removals(const struct cluster_view *view)
{
    unsigned count;
    bool removing = false, dead = false;
    struct cluster_waiting waiting = {0};
    const struct ring_member *members = ring_map_members(cluster_state_map(view->state), &count);
    for (const struct ring_member *m = members; m < members + count; m++) {
        removing |= m->state == RING_REMOVING;
        dead |= m->state != RING_REMOVING && ring_is_dead(cluster_look_dead(view), m->id);
    }
    if (removing && dead) /* else spare each health check the placement */
        count_moves(view, true, &waiting);
    return waiting;
}

void cluster_waiting_reply(const struct cluster_waiting *w, const struct cluster_view *view,
                           struct reply *out)
{
    BUFFER_AUTO struct buffer text = {0};
    if (w->moves == 0)
        return;
    buffer_printf(&text, "node %s %s%s", cluster_look_name(view, w->node),
                  cluster_look_reach_phrase(view, w->node),
                  w->others ? ", and other nodes are down too" : "");
    reply_write_bulk(out, slice_str("waiting"));
    reply_write_int(out, w->moves);
    reply_write_bulk(out, slice_str("waiting_for"));
    reply_write_bulk(out, buffer_slice(&text));
}
