/* The setting redis-mode across a cluster, and what status says of it.
 *
 * A node announces WIRE_FEATURE_ONE_REDIS while its setting is `standalone`. Nodes bootstrap
 * together only if they agree, and a node joins only if it agrees with some member. A member may
 * restart with the other value, since that is how a running cluster changes its mode. Status then
 * advises to finish the change. The layout of existing keyspaces never follows the setting. */
#pragma once

#include "cluster/state/cluster_state.h"
#include "node/node.h"
#include "wire/version.h"

/* Whether a node that announces these features has redis-mode standalone. */
static inline bool cluster_one_redis(uint64_t features)
{
    return (features >> WIRE_FEATURE_ONE_REDIS & 1) != 0;
}

/* Returns the first member with redis-mode standalone, or the first without it; NULL if none. */
const struct cluster_member *cluster_redis_mode_member(const struct cluster_state *s,
                                                       bool one_redis);
/* Returns true, with advice in `text`, if the members disagree. */
bool cluster_redis_mode_step(const struct cluster_state *s, char text[CLUSTER_REASON_BYTES]);
/* Appends "standalone", and which numbered databases have no home. Appends nothing in the other
 * mode. Any thread may call it. */
void cluster_redis_mode_say(const struct node *node, struct buffer *out);
