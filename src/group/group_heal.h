/* What cluster/cluster_heal.h needs of a shard's replicas. */
#pragma once

#include "group/group.h"
#include "group/groups.h"

/* A read of the replica's rows has ended with `st`. Returns true if that is damage which this node
 * heals. The replica is then marked, and need not stop. */
bool group_heals(struct group *g, int st);
/* Begins to clear a place whose rows are damaged, unless a replica is there or is still ending. */
void groups_clear_vacant(struct groups *gs, uint32_t place);
