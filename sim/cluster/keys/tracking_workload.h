/* The clients of sim/cluster/keys/tracking_clients.h, on a standalone node or on four nodes, so
 * that each lacks some replicas. Most faults empty all caches, which would hide a lost
 * invalidation. So a run leaves seconds between its bursts of faults. */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_tracking;
