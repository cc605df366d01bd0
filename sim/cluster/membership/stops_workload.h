/* Shows that CLUSTER SAFE-TO-STOP is true. Three to five nodes, idle or under a writer, go through
 * some rounds:
 *
 *   1. One node restarts: as it was, from an older copy of its directory, from a snapshot, or from
 *      a snapshot and some seconds later from its own directory again.
 *   2. A random node is asked at once, and then again and again, whether another node may stop.
 *   3. That node stops at the first agreement. Each partition and the cluster log must take
 *      a write.
 *
 * In half of the seeds rows are large and copies slow, so a replica that is counted too early
 * holds writes up for seconds.
 *
 *   ok        a write does not succeed within three seconds of the stop
 *   liveness  the cluster does not agree, or does not settle */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_stops;
