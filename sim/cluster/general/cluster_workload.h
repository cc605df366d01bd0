/* The cluster: see sim/cluster/general/cluster_workload.c. */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_cluster;
extern const struct workload workload_scrub;
extern const struct workload workload_backup;
