/* Detects that this node has no link to any live member. The others continue without it, and its
 * clients can't use the partitions that they lead. Gossip still works, so it does not show this. */
#pragma once

#include "cluster/status/cluster_health.h"

/* Whether `node` is alive but has had no link to this node for longer than a reconnect or an
 * election takes. Returns false if `links` is NULL. */
bool cluster_parted(const struct cluster_facts *f, struct env *links, uint64_t node);
/* Whether cluster_parted() holds for all other live members. */
bool cluster_isolated(const struct cluster_facts *f, struct env *links);
/* For an isolated node: whether its clients can't use the partition. */
bool cluster_isolated_from(const struct cluster_facts *f, unsigned place,
                           const struct ring_row *row);
/* "the certificate of node n3 is refused by node n1 and 1 more" */
void cluster_isolated_why(const struct cluster_facts *f, struct env *links,
                          char text[CLUSTER_REASON_BYTES]);
