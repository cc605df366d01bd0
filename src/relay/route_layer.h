/* One command for many partitions of a cluster, as items of one route: what scans, counts and
 * flushes have in common. */
#pragma once

#include "machine/machine.h"
#include "route/route.h"

/* Whether the database of the call is known here: else it is replied. */
bool route_layer_known(struct call *c);
/* A route whose items are each of another partition. */
struct route *route_layer_create(struct front *f);
struct machine_head route_layer_head(const struct front *f, enum machine_op op, uint64_t dbs);
/* Items for `count` partitions from `first` on, in the layer that the head's databases are of. scan
 * NULL: none. */
void route_layer_add(struct route *r, const struct front *f, unsigned first, unsigned count,
                     bool write, const struct machine_head *head, const struct machine_scan *scan);
/* The first item that is not done; -1: all are. */
int route_layer_failed(const struct route *r);
