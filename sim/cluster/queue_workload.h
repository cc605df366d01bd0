/* The workloads `queue`, `etcd` and `feed`: collections, blocking commands, etcd's API and the
 * change feed on whole nodes. */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_queue;
extern const struct workload workload_etcd;
extern const struct workload workload_feed;
