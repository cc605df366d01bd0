/* The partition of the workload `replica` moves between five nodes, three of which own it: the row
 * of the map, of which each node hears when it does, and the owners that bring moves on. */
#pragma once

#include "sim/replica/replica_rig.h"

void moves_init(struct replica_rig *rig); /* the first nodes own it */
/* The row is settled. nodes: a bit for each that is to own the partition. */
void moves_begin(struct replica_rig *rig, uint64_t nodes);
uint64_t moves_owners(const struct replica_rig *rig); /* a bit for each host */
/* Returns a bit for each node whose replica has ended. begins: new moves may. */
uint64_t moves_step(struct replica_rig *rig, bool begins);
/* Whether its answers count for a majority, as the row is now. */
bool moves_counts(const struct replica_rig *rig, unsigned host);
bool moves_rest(const struct replica_rig *rig); /* none is under way, and all nodes know it */
