/* Clients of a keyspace with SIBLINGS, through any node of a simulated cluster, at levels one and
 * quorum. Each reads a shopping cart with VGET, merges its siblings, adds or removes an item, and
 * writes the cart back with VSET or VDEL. Values and items are the numbers of their writes.
 *
 * Failures:
 *   read      a VGET at quorum misses a write that was acknowledged at quorum before it was sent,
 *             or shows a value that was never written
 *   cart      an item that was added at quorum and never removed is missing
 *   leftover  long after healing, a context still names an actor that has no value (checked in
 *             one run of four, since the floor takes minutes to advance)
 *   reply     a client gets an unexpected reply */
#pragma once

#include "sim/cluster/quorum/cluster_values.h"

#define CLUSTER_CARTS_SPACE "carts"

struct cluster_carts;

/* The clients begin once the keyspace of `values` exists, and create their own. */
struct cluster_carts *cluster_carts_new(struct cluster_sim *s, const struct cluster_values *values);
void cluster_carts_free(struct cluster_carts *carts);

/* Poll this after healing. It stops adding items, and reads and resolves each cart a last time.
 * Returns false when that is done. */
bool cluster_carts_audit(struct cluster_carts *carts);
/* Returns how the replicas differ, or NULL if they are equal. */
const char *cluster_carts_apart(const struct cluster_carts *carts);
uint64_t cluster_carts_done(const struct cluster_carts *carts);
