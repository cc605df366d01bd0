/* Which moves need a dead member. The state does not record that a member is dead until it is
 * removed, so the caller says which ones are. That opinion only decides what is proposed, and never
 * what a command of the cluster log does. Where a move leads, a member that can't write counts as
 * dead. */
#pragma once

#include "cluster/state/cluster_state.h"
#include "ring/diff.h"

/* Returns a dead member that the move between these sets can't end without, or 0. That is:
 * - one that is to get a replica;
 * - one that either set needs for a majority;
 * - in a quorum layer, one that is to give up its replica.
 * A member that is being removed is never waited for. New replicas in `to` may have the id 0. */
uint64_t cluster_dead_needed(const struct cluster_state *s, struct ring_dead dead, unsigned layer,
                             const struct ring_set *from, const struct ring_set *to);
/* The same for the row's move that is under way. Returns 0 if there is none. */
uint64_t cluster_dead_stalls(const struct cluster_state *s, struct ring_dead dead, unsigned layer,
                             const struct ring_row *row);
/* Returns a dead member to which the row's move is bringing a replica, or 0. */
uint64_t cluster_dead_target(struct ring_dead dead, const struct ring_row *row);
/* Whether a majority of the set is alive and has its disks. */
bool cluster_dead_spare(const struct cluster_state *s, struct ring_dead dead, unsigned layer,
                        const struct ring_set *set);

struct cluster_wait {
    uint64_t node; /* the dead member that the move waits for; 0: it may begin */
    bool optional; /* it only evens out the load, so no join, leave or removal waits with it */
};

/* For a planned move. It also waits if it would take a replica from a dead member that stays. */
struct cluster_wait cluster_dead_wait(const struct cluster_state *s, struct ring_dead dead,
                                      unsigned layer, const struct ring_move *move);
