/* Counts the moves that wait for dead members, for CLUSTER MOVES, CLUSTER PLAN and advice. */
#pragma once

#include "cluster/view/cluster_view.h"
#include "wire/reply.h"

struct cluster_waiting {
    unsigned moves;
    uint64_t node; /* the first member that one of them waits for */
    bool others;   /* some wait for another member */
};

/* Counts a move that waits for that member. Does nothing for 0. */
void cluster_waiting_add(struct cluster_waiting *w, uint64_t node);

/* Returns the number of planned moves that have not started yet, except optional ones that wait for
 * a dead member. Adds the others that wait, and those that are stalled, to `waiting`. */
unsigned cluster_waiting_moves(const struct cluster_view *view, struct cluster_waiting *waiting);
/* The waiting moves of partitions that have an owner which is being removed. */
struct cluster_waiting cluster_waiting_removals(const struct cluster_view *view);

/* The fields `waiting` and `waiting_for` end a map, and are only there if a move waits. */
static inline unsigned cluster_waiting_fields(const struct cluster_waiting *w)
{
    return w->moves > 0 ? 2 : 0;
}

void cluster_waiting_reply(const struct cluster_waiting *w, const struct cluster_view *view,
                           struct reply *out);
