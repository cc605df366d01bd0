/* Partitions lose their majority and are rebuilt from their survivors: see rebuild_workload.c. */
#pragma once

#include "sim/workload.h"

extern const struct workload workload_rebuild;
