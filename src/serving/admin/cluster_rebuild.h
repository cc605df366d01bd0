/* What CLUSTER REBUILD shares with CLUSTER REBUILD-LOG: the arguments, and the listing. */
#pragma once

#include "cluster/state/cluster_rebuild.h"
#include "command/cluster_call.h"

bool cluster_rebuild_is_forced(struct call *c);
/* The nodes that the arguments name; without any, the unreachable ones. Fills a zeroed `lost`.
 * Returns false after an error reply. */
bool cluster_rebuild_named(struct call *c, const struct cluster_view *view,
                           struct cluster_lost *lost);
/* Replies with the partitions that have no majority without these nodes, and the advice `next`. */
void cluster_rebuild_list(struct call *c, const struct cluster_view *view,
                          const struct cluster_lost *lost, const char *next);
