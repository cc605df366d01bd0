/* The clients of the workload `cache`, in a keyspace with MAXSIZE and the policy volatile-lru.
 * A run is one of three kinds. Its keys are written in all ways, and either fit or don't; or they
 * don't fit, and clients never make the keyspace smaller.
 *
 * `tally`: a replica's known weight of a partition is above a recount, or too far below it.
 * `evicted`: keys are evicted although all fit, or down to far below the limit; or a key is gone
 * that was rewritten without a TTL.
 *
 * `oversize`: after the faults, a run of the last kind on three nodes writes slowly while one link
 * is broken, and the size rises far above the limit. It first writes keys with a TTL, and then keys
 * without one, for which the limit is a quota. `undersize`: the size falls far below it meanwhile,
 * or the quota refuses writes before it is full.
 *
 * In the end all nodes must come to know the size, and it must be within the limit. */
#pragma once

#include "sim/cluster/queue/queue_client.h"

struct cache_clients *cache_clients_new(struct queue_scene *scene);
void cache_clients_free(struct cache_clients *c);
bool cache_clients_ready(struct cache_clients *c); /* whether the phase is over */
