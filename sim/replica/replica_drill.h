/* The last phase of the workload `replica`. Most runs end with one of the DRILLS in
 * replica_drill.c, which arrange situations that random faults rarely produce. The replicas are
 * healthy before it, and must converge after it.
 *
 * It has its own random generator, so it does not affect the earlier phases. */
#pragma once

#include "sim/replica/replica_apart.h"

void replica_drill(const struct replica_apart *a);
