/* Of the workload `replica`, when all else is over and all is well: in most runs one of DRILLS,
 * what chance hardly ever brings about. Then all must become well again.
 *
 * Its random numbers are its own: the run before it is the same with and without. */
#pragma once

#include "sim/replica/replica_apart.h"

void replica_drill(const struct replica_apart *a);
