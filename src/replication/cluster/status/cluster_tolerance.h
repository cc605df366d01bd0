/* Why a cluster would not survive the loss of one node or one zone, and what to do about it.
 *
 * These warnings affect neither cluster_health() nor the exit status of `torc status`, since a
 * keyspace with one replica may be intended. A standalone node has none. A healthy cluster that
 * can't tolerate some member's failure always has at least one. */
#pragma once

#include "cluster/status/cluster_health.h"

#define CLUSTER_TWO_NODES_TEXT                                                                    \
    "Automatic failover needs a third node: while one of two is down, the other does not serve. " \
    "If one is lost for good, promote the survivor: restart it with --found-anew"

#define CLUSTER_WARNINGS_MAX 8

struct cluster_warning {
    char text[CLUSTER_REASON_BYTES]; /* a sentence without the final period */
    struct cluster_advice remedy;
};

struct cluster_warnings {
    unsigned count;
    unsigned omitted; /* if not 0, the list's last entry gives this count */
    struct cluster_warning list[CLUSTER_WARNINGS_MAX + 1];
};

/* `f` comes from cluster_look_risky(). */
void cluster_warnings(const struct cluster_facts *f, const struct cluster_health *h,
                      struct cluster_warnings *ret_warnings);
