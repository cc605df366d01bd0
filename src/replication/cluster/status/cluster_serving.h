/* Whether a load balancer should send clients to this node (/healthz).
 *
 * A member serves if its clients can use all partitions, or can use some and the node reaches at
 * least half of the members. The second case keeps nodes in the balancer when partitions are down
 * cluster-wide, but excludes a minority that is cut off with a few partitions.
 *
 * Reachability is judged by links, which stay up during a false suspicion by gossip. An election
 * has no effect: a partition counts as led for NODE_LEADERLESS_US after it lost its leader. Nor has
 * a full disk, since reads and deletes still work. */
#pragma once

#include "cluster/status/cluster_health.h"

/* Whether `node` is this node, or is linked to it and has a working disk. Any thread. */
bool cluster_reaches(const struct cluster_facts *f, struct env *links, uint64_t node);

/* The node must have loaded its data, and be standalone or a member. If the result is false, `why`
 * has the reason, without a final period. With `links` NULL, all links count as up. Any thread. */
bool cluster_serving(const struct cluster_facts *f, struct env *links, char *why, size_t why_bytes);

/* Whether this member does not serve, and reaches no majority of the members. Any thread. */
bool cluster_lacks_members(const struct cluster_facts *f, struct env *links);

/* Whether this member has the hostname and port of another one that it does not reach, or can't
 * rule that out yet. That happens when a pod has lost its volume: the cluster then lacks a replica,
 * although all pods run. `why` and `links` are as above. Any thread. */
bool cluster_displaces(const struct cluster_facts *f, struct env *links, char *why,
                       size_t why_bytes);
