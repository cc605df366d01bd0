/* Whether a strong keyspace's replicas are equal, once a simulated cluster is at rest. */
#pragma once

#include "sim/cluster/cluster_app.h"

/* The i-th key that there may be, as this host looks for it; its bytes may be kept in `bytes`.
 * false: no more. */
typedef bool (*cluster_rows_key)(void *ctx, const struct cluster_host *h, unsigned i,
                                 char bytes[16], struct key *ret_key);

/* NULL: the owners of each key's partition hold the same row. Else what differs. */
const char *cluster_rows_differ(struct cluster_sim *s, cluster_rows_key key, void *ctx);
