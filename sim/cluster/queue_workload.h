/* The workloads `queue` and `etcd`: collections, blocking commands and etcd's API on whole nodes.
 */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_queue;
extern const struct workload workload_etcd;
