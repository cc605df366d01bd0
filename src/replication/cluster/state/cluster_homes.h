/* Keyspaces with PARTITIONS 1 in a cluster: which partition becomes a home (ring/slot.h), and how
 * homes are shown.
 *
 * The proposer chooses the home, and its command names it. If the cluster log chose, builds that
 * plan leaders differently would get different states. A home stays where it is when leaders
 * change; its partition moves like any other. */
#pragma once

#include "cluster/state/cluster_state.h"

#define CLUSTER_FOUND_HOME 0x80 /* flag in a keyspace's place byte in CLUSTER_FOUND */

bool cluster_has_homes(const struct cluster_state *s);
/* Chooses a new home in the layer, which need not exist yet. Prefers the partition whose planned
 * leader leads the fewest homes, then the one that is home to the fewest keyspaces. */
uint16_t cluster_home_choose(const struct cluster_state *s, unsigned layer);
/* Chooses homes for the numbered databases of a new cluster, evenly over the planned leaders and
 * over each leader's shards. `draft` is a scratch state with the founders as members. */
void cluster_homes_plan(struct cluster_state *draft, unsigned shards,
                        uint16_t ret_homes[CLUSTER_FOUND_KEYSPACES_MAX]);
/* "keyspace 0 in partition 3, jobs in partition 1"; nothing if there are no homes. `brief` says
 * "partition" only once. */
void cluster_homes_say(const struct cluster_state *s, bool brief, struct buffer *out);
