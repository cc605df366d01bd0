/* Moves the partition of the workload `replica` between five nodes, three of which own it. Each
 * node learns of a change to the map's row after a random delay. The owners advance the moves. */
#pragma once

#include "sim/replica/replica_rig.h"

void moves_init(struct replica_rig *rig); /* makes the first nodes the owners */
/* Starts a move; the row must be settled. nodes: a bit for each future owner. */
void moves_begin(struct replica_rig *rig, uint64_t nodes);
uint64_t moves_owners(const struct replica_rig *rig); /* returns a bit for each owner */
/* Returns a bit for each node whose replica has ended. New moves start only if `begins` is set. */
uint64_t moves_step(struct replica_rig *rig, bool begins);
/* Returns true if the host's replies count toward a majority in the current row. */
bool moves_counts(const struct replica_rig *rig, unsigned host);
bool moves_rest(const struct replica_rig *rig); /* true if all nodes know that no move runs */
