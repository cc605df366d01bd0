/* The floor below which deletes may be forgotten, at all replicas of the workload `replica`. */
#pragma once

#include "sim/replica/replica_host.h"

/* The checker learns how far the floor of any replica is, and looks at what is below it. */
void hosts_floor(struct replica_rig *rig);
/* The core puts this record. Only afterwards it counts the record's dot as seen, so this can tell
 * whether the replica hears of the write for the first time. */
void host_hears(const struct replica_host *h, const struct meaning *m);
