/* Checks the collections of one simulated node, as its cold tier has them. The caller has flushed
 * all shards, and nothing was written since. */
#pragma once

#include "sim/node/cluster_app.h"

/* Returns the first fault, or NULL. Each live collection must pass verify_collection() and own its
 * object, and each tree node must have an object. With `swept`, each object must also belong to a
 * live collection. */
const char *cluster_trees_fault(struct cluster_host *h, bool swept);

/* How many rows the tier has in that keyspace, without tombstones. */
uint64_t cluster_trees_rows(struct cluster_host *h, uint32_t keyspace);
/* Hashes the incarnation's live keys and tree nodes, with their stamps. Equal on all replicas. */
uint64_t cluster_trees_hash(struct cluster_host *h, uint32_t incarnation);
