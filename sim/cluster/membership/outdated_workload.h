/* Shows that a node with outdated state harms nobody. Each node has a client that increments a
 * counter in each partition, all the time. A seed plays one scene:
 *
 *   founder   A node starts from a copy of when it was the only member, or still standalone. It may
 * be cut off for some seconds, and may have accept-moved-data, or change the cluster meanwhile.
 *   replicas  A node starts from a copy of when partitions had one replica.
 *   vote      A node starts from a copy of any earlier moment, together with one that was down
 *             during the last writes.
 *   all       All nodes start from copies of one moment.
 *   shut out  Three of five nodes return after the cluster was rebuilt without them. A new node
 *             knows only these.
 *
 * Without accept-moved-data, what a founder's copy answers before its first contact is not judged.
 *
 *   lost      a reply shows that an acknowledged increment is missing
 *   removed   a node that knows of its removal leads, or has admitted a member
 *   diverged  a replica has committed entries that its leader lacks
 *   liveness  the cluster does not settle, or does not serve */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_outdated;
