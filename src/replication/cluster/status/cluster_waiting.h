/* Counts the moves that wait for dead members, for CLUSTER MOVES and CLUSTER PLAN. */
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

/* The fields `waiting` and `waiting_for` end a map, and are only there if a move waits. */
static inline unsigned cluster_waiting_fields(const struct cluster_waiting *w)
{
    return w->moves > 0 ? 2 : 0;
}

void cluster_waiting_reply(const struct cluster_waiting *w, const struct cluster_view *view,
                           struct reply *out);
