/* The workloads `queue`, `etcd`, `feed` and `limits`: collections, blocking commands, etcd's API,
 * the change feed and refusals on whole nodes. */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_queue;
extern const struct workload workload_etcd;
extern const struct workload workload_feed;
extern const struct workload workload_limits;
