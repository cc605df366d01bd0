/* Checks that a strong keyspace's replicas are equal, once a simulated cluster has settled. */
#pragma once

#include "sim/node/cluster_app.h"

/* Builds the workload's i-th key for a lookup on host `h`, and may store its name in `bytes`.
 * Returns false past the last key. */
typedef bool (*cluster_rows_key)(void *ctx, const struct cluster_host *h, unsigned i,
                                 char bytes[16], struct key *ret_key);

/* Returns NULL if the owners of each key's partition hold the same row, or else what differs. */
const char *cluster_rows_differ(struct cluster_sim *s, cluster_rows_key key, void *ctx);
