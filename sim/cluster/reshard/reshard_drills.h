/* The workload `reshard_drills`: scripted situations in which a home spreads (reshard_scene.h).
 * Each seed runs one drill of the table in reshard_drills.c, in turn. A failure has the name of its
 * drill, or `copy` (reshard_compare.h). */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_reshard_drills;
