/* Tracks the floor, the stamp below which tombstones may be purged, in the workload `replica`. */
#pragma once

#include "sim/replica/replica_host.h"

/* Passes the highest floor of any replica to the checker, and checks the writes below it. */
void hosts_floor(struct replica_rig *rig);
/* Call when the core puts a record. The core marks its dot as seen only afterwards, so this can
 * check writes that are new to the replica. */
void host_hears(const struct replica_host *h, const struct meaning *m);
