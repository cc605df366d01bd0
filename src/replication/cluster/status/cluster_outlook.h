/* Predicts what a rebuild (cluster_rebuild.h) would do now. It adds what the cluster log can't
 * know: which nodes are reachable, and which partitions are stalled.
 *
 * A strong partition is stalled if a majority of its nodes is up, another one is unreachable, and
 * it has had no leader for longer than an election should take. Either the nodes are overloaded and
 * still electing, or a replica on a live node does not vote: it is stopped, damaged or lost. Only a
 * leader could replace that replica. */
#pragma once

#include "cluster/state/cluster_rebuild.h"
#include "cluster/status/cluster_health.h"

bool cluster_outlook_stalled(const struct cluster_facts *f, unsigned place);

struct cluster_stalls {
    unsigned count, first; /* stalled partitions; the place of the first */
    unsigned electing;     /* stalled partitions with no replica known to be lost */
};
/* The stalled partitions that wait for this unreachable node; 0: for any. */
struct cluster_stalls cluster_outlook_stalls(const struct cluster_facts *f, uint64_t node);

/* Returns all unreachable members, by name. A member that is already declared dead is listed
 * only if a stalled partition waits for it. */
struct cluster_lost cluster_outlook_unreachable(const struct cluster_facts *f);

/* As cluster_rebuild_loss(), for any place. */
enum cluster_loss cluster_outlook_loss(const struct cluster_facts *f,
                                       const struct cluster_lost *lost, unsigned place,
                                       struct ring_set *ret_survivors);
/* How many partitions would be rebuilt from a survivor, without those that may be electing. */
unsigned cluster_outlook_count(const struct cluster_facts *f, const struct cluster_lost *lost);

/* Whether more than one member is up, so that found-anew would discard the data of some. */
bool cluster_outlook_keeps_more(const struct cluster_view *view);
#define CLUSTER_KEEPS_ALL_TEXT \
    ", but CLUSTER REBUILD-LOG keeps all survivors" /* follows that advice */
