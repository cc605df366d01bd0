/* The cluster's function libraries (node/libraries.h). They are part of its state, so every member
 * gets them, also one that joins later or was away. route/nodes/libraries_lease.h keeps a node from
 * using outdated ones.
 *
 * Clients of a Redis Cluster send a change to every primary, and fail if one refuses it. So each
 * other node may repeat a change once, while it is in effect. The state has the latest senders:
 *
 *   senders:  n x (u64 hash of the change | u64 node), oldest first; node 0: it was applied */
#pragma once

#include "cluster/state/cluster_state.h"

struct node;

/* The epoch of their last change; 0: there was none. */
uint64_t cluster_libraries_epoch(const struct cluster_state *s);
struct slice cluster_libraries(const struct cluster_state *s);

/* Whether a change that libraries_apply() refuses is accepted as such a repeat. */
bool cluster_libraries_may_repeat(const struct cluster_state *s, const struct cluster_libraries *c);

/* Raises node->libraries_epoch to that of a state, before the state is published or confirmed to
 * other nodes. Only the cluster's shard calls this. */
void cluster_libraries_note(struct node *node, const struct cluster_state *s);
/* Encodes the next command by which a formerly standalone node brings its libraries into its new
 * cluster, before any member is admitted. Returns false if none is needed. */
bool cluster_libraries_bring(const struct node *node, const struct cluster_state *s,
                             struct buffer *out);
