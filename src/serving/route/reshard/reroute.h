/* Commands that are under way while their keyspace gets another layout: a home spreads, or
 * KEYSPACE ALTER ... PARTITIONS flushes it.
 *
 * The old partition answers MACHINE_STALE, and the route retries until its view has the new layout.
 * Then it ends all unapplied items with ROUTE_REHOMED, and a second route takes over:
 *
 *   keys of one partition   to that partition
 *   keys of several         to the keyspace's lane, as a transaction (lane_txn.h)
 *   WATCH of several        answered with versions that no key has, so its EXEC fails
 *   AT LOCAL or RECEIPT     refused if their keys are apart, as they will be from now on
 *
 * The items get the order that the new layout gives any pipeline: that within a partition, and that
 * of pushes. A script, EXEC or transaction also keeps its place among other partitions' items.
 *
 * A write that may have been applied is repeated only if the former home can tell (recall.h). */
#pragma once

#include "machine/machine_bytes.h"
#include "route/route.h"

/* Whether a route that is over has items with ROUTE_REHOMED. */
bool reroute_needed(const struct route *r);
/* Frees `old`, and returns an unsent route with the same items and deadline. Those that had another
 * outcome keep it. `token`: the session's, or NULL. */
struct route *reroute(struct route *old, const uint64_t *token);

/* Gives the request the current incarnations and homes. Returns false if a keyspace is gone. */
bool reroute_renew(struct machine_opened *o, const struct machine_spaces *now);
void reroute_encode(struct buffer *out, const struct machine_opened *o);
