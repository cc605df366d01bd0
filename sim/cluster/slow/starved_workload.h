/* Twin runs (twins.h) in which a leader is dead, or runs for 10 ms of every 200 or so. Of five
 * nodes, a second one starves at the end. Further failures:
 *
 *   slow_leads  the starved node leads a partition or the cluster log
 *   verdict     another node counts as slow */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_starved;
