/* Checks how nodes free the strong partitions that they have given up
 * (cluster/driver/cluster_vacant.c).
 *
 *   last_copy     A node clears a partition that was rebuilt without it, while it is removed or
 *                 being removed; or one whose entries no other node has; or any while the cluster
 *                 log has members that it was rebuilt without. First layer only.
 *   vacant_rows   In a cluster at rest, a member keeps rows of a partition that it does not own,
 *                 and of which no backup has an image. */
#pragma once

#include "sim/node/cluster_app.h"

/* Call it with each state that is newer than all before. */
void cluster_clearing_state(struct cluster_sim *s, const struct cluster_state *state);
void cluster_clearing_turn(struct cluster_host *h); /* at a turn's end */

/* Whether the node has rows of the place, in memory or of any generation in its tier. */
bool cluster_clearing_has_rows(struct cluster_host *h, unsigned place);
/* For a cluster that has settled. Returns whether all vacant places are empty, and fails the run if
 * they are not by the deadline. */
bool cluster_clearing_over(struct cluster_sim *s, uint64_t deadline_us);
