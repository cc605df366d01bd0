/* The workloads `queue`, `etcd`, `home`, `feed` and `limits`: collections, blocking commands,
 * etcd's API, homes, the change feed and refusals on whole nodes. */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_queue;
extern const struct workload workload_etcd;
extern const struct workload workload_home;
extern const struct workload workload_feed;
extern const struct workload workload_limits;
