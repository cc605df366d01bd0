/* Members that are down together: a whole zone, or more nodes than the status advises on one by
 * one. The status gives such a group one step. */
#pragma once

#include "cluster/status/cluster_health.h"

struct cluster_group {
    const struct ring_member **members; /* not empty; the caller owns the list */
    unsigned count;
};

/* Returns the number of members in the zone if it has a name and several members, all of which are
 * dead or have left. Returns 0 otherwise. */
unsigned cluster_outage_zone(const struct cluster_view *view, const char *zone);

/* Names the members, and counts those that don't fit: "nodes n1, n2", "nodes n1, n2 and 7 more". */
void cluster_outage_names(const struct cluster_view *view, const struct cluster_group *g,
                          char text[CLUSTER_REASON_BYTES]);

/* Counts the partitions that have a voting replica in the group, and no majority. */
unsigned cluster_outage_partitions(const struct cluster_facts *f, const struct cluster_group *g);
/* Whether the group has a voter of the cluster log, and the log has no majority. */
bool cluster_outage_stops_log(const struct cluster_facts *f, const struct cluster_group *g);
