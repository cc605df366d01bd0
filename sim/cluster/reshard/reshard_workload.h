/* The workload `reshard`: homes spread under faults, with tiny pages.
 *
 * The seed picks another workload, the base, whose nodes, clients and checkers run. Its keyspaces
 * begin as homes (world_reshards()). An operator orders them to spread, again after each cancel.
 * A home spreads only once, so a run is short and takes only a share of its plan's faults. Instead,
 * most attempts meet a fault that is aimed at one of their steps, and the operator cancels many
 * under the seal, in a race with SWITCH.
 *
 * Failures: those of the base, `copy` (reshard_compare.h), and `liveness` if a home does not spread
 * after healing although no clock has jumped. */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_reshard;
