/* Decides when a node deletes the rows of partitions that it no longer owns. cluster_vacant.c lists
 * the conditions. */
#pragma once

#include "cluster/driver/cluster_inner.h"

/* Whether this node is removed or being removed. It then keeps its rows, of quorum partitions too:
 * after a rebuild they may be the last. */
bool cluster_vacant_is_removed(const struct cluster_view *view);
/* Whether this node may clear any vacant place now, a damaged one included. Whatever makes the
 * cluster state unreliable for a while has to turn this off. */
bool cluster_vacant_allowed(const struct shard *s);
/* Begins to clear the shard's places that are due. */
void cluster_vacant_look(struct cluster_shard *cs);
/* A move brings the partition back, and its new replica would clear the place. Returns whether it
 * waits for a backup that reads the former rows. */
bool cluster_vacant_delays_return(struct cluster_shard *cs, unsigned place);
