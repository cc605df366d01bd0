/* Why a cluster would not survive the loss of one node or one zone, and what to do about it.
 *
 * These are warnings, and no reasons of cluster_health(): they change neither its word nor the exit
 * status of `torc status`, since a keyspace with one replica may be what its owner wants. A
 * standalone node has none. If health has no reason and some member may not fail, there is one. */
#pragma once

#include "cluster/cluster_health.h"

#define CLUSTER_TWO_NODES_TEXT                                                                    \
    "Automatic failover needs a third node: while one of two is down, the other does not serve. " \
    "If one is lost for good, promote the survivor: restart it with --found-anew"

#define CLUSTER_WARNINGS_MAX 8 /* further ones show when these are dealt with */

struct cluster_warning {
    char text[CLUSTER_REASON_BYTES]; /* a sentence without its end */
    struct cluster_advice remedy;
};

struct cluster_warnings {
    unsigned count;
    struct cluster_warning list[CLUSTER_WARNINGS_MAX];
};

/* The facts are cluster_look_risky()'s. */
void cluster_warnings(const struct cluster_facts *f, const struct cluster_health *h,
                      struct cluster_warnings *ret_warnings);
