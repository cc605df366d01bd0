/* Whole nodes with keyspaces of both kinds: see quorum_workload.c. */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_quorum;
