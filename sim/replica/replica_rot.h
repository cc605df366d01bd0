/* Tests the comparison of rows (scrub) in the workload `replica`. With healthy disks it must find
 * nothing. At the end one replica's disk loses or corrupts a row, and a comparison must find and
 * repair exactly that row. */
#pragma once

#include "sim/replica/replica_apart.h"

/* Implements replica_ops.compared. ctx is the host that led the comparison. */
void host_compared(void *ctx, const struct replica_compared *c);
/* Begins and ends with healthy, equal replicas. */
void replica_rot(const struct replica_apart *a);
