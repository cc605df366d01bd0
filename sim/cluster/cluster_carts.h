/* Clients of a keyspace with SIBLINGS, through any node of a simulated cluster, at levels one and
 * quorum. Each reads a shopping cart with VGET, joins its siblings, adds or removes an item, and
 * writes the cart back with VSET or VDEL. A value is the number of its write, and so is an item.
 *
 * Failures:
 *   read      a VGET at quorum misses a write that was acknowledged at quorum before it was sent,
 *             or shows a value that nobody wrote
 *   cart      an item that was added at quorum, and that nobody removed, is missing
 *   leftover  long after healing a context still names an actor that has no value (looked at in one
 *             run of four, as the floor takes minutes)
 *   reply     an answer that no client should get */
#pragma once

#include "sim/cluster/cluster_values.h"

#define CLUSTER_CARTS_SPACE "carts"

struct cluster_carts;

/* The clients begin once the keyspace of `values` exists, and create their own. */
struct cluster_carts *cluster_carts_new(struct cluster_sim *s, const struct cluster_values *values);
void cluster_carts_free(struct cluster_carts *carts);

/* All is well again: nothing more is added, and each cart is read and resolved a last time. To be
 * called again and again; false: that is done. */
bool cluster_carts_audit(struct cluster_carts *carts);
/* NULL: all replicas have the same. Else what differs. */
const char *cluster_carts_apart(const struct cluster_carts *carts);
uint64_t cluster_carts_done(const struct cluster_carts *carts);
