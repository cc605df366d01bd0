/* Comparisons of rows in the workload `replica`. While all disks are fine none may find anything.
 * In the end the disk of one replica loses a row, or changes it: then a comparison must find and
 * mend just that. */
#pragma once

#include "sim/replica/replica_apart.h"

/* As replica_ops.compared; ctx: the host that led it. */
void host_compared(void *ctx, const struct replica_compared *c);
/* Begins and ends when all is well. */
void replica_rot(const struct replica_apart *a);
