/* Partitions lose their majority and are rebuilt from their survivors: see rebuild_workload.c. */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_rebuild;
