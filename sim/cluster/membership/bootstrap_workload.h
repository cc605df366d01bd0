/* Empty nodes start in a random order, meet late and one by one, and are killed meanwhile. Each
 * seed has one way to set them up:
 *
 *   expect    some nodes have `expect`; all list those, as the pods of the chart do
 *   mutual    no node has `expect`, and all list one another
 *   host      one node has no `join`, and may have data; each other node lists the one before it,
 *             and perhaps more
 *   chain     the same lists, which lead to nodes with `expect`
 *   absent    as mutual, but one node starts only after CLUSTER FOUND at some others
 *
 * Checkers:
 *   split     two nodes have the ids of different clusters
 *   early     in `absent`, a cluster exists before CLUSTER FOUND
 *   liveness  the nodes do not all become members once all run */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_bootstrap;
