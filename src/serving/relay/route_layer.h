/* One command for many partitions of a cluster, as items of one route: what scans, counts and
 * flushes have in common. */
#pragma once

#include "machine/machine.h"
#include "route/route.h"

/* Whether this node knows the call's database. If not, replies with an error. */
bool route_layer_known(struct call *c);
/* Creates a route with at most one item per partition. */
struct route *route_layer_create(struct front *f);
struct machine_head route_layer_head(const struct front *f, enum machine_op op, uint64_t dbs);
/* Adds items for `count` partitions from `first` on, in the layer of the head's databases. `scan`
 * may be NULL. */
void route_layer_add(struct route *r, const struct front *f, unsigned first, unsigned count,
                     bool write, const struct machine_head *head, const struct machine_scan *scan);
/* Returns the first item whose outcome is not ROUTE_DONE, or -1. */
int route_layer_failed(const struct route *r);
