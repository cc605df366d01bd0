/* The workloads `queue`, `etcd`, `home`, `atomic`, `feed` and `limits`: collections, blocking
 * commands, etcd's API, homes, ATOMIC, the change feed and refusals on whole nodes. */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_queue;
extern const struct workload workload_deferred;
extern const struct workload workload_etcd;
extern const struct workload workload_home;
extern const struct workload workload_atomic;
extern const struct workload workload_reorder;
extern const struct workload workload_feed;
extern const struct workload workload_cache;
extern const struct workload workload_limits;
extern const struct workload workload_edits;
