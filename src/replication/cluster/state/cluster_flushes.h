/* Decides which records survive a flush of a quorum keyspace: those of earlier incarnations whose
 * base (replica/version.h) has a later stamp than the flush. They count as part of the current
 * incarnation.
 *
 * Each keyspace's setting quorum.ID (cluster_numbers.h) has these fields:
 *
 *   flushed   the stamp of its last flush; never decreases
 *   was       its incarnation before the first flush that had a stamp
 *   since     of the incarnations up to this number, only `was` belongs to the keyspace
 *
 * An old incarnation's number identifies its keyspace. Once WIRE_FEATURE_FLUSHES is on, the ids of
 * a quorum keyspace are congruent to its place, modulo CLUSTER_KEYSPACES_MAX. So a node may miss
 * any number of flushes. All quorum keyspaces together can be flushed 33 million times: once a
 * second for a year. */
#pragma once

#include "cluster/state/cluster_state.h"

bool cluster_stamps_on(const struct cluster_state *s); /* whether WIRE_FEATURE_FLUSHES is on */

/* Returns the current incarnation that inherits the records of the old `incarnation` whose base
 * stamp is above *ret_stamp. Returns 0 if none of its records survive. */
uint32_t cluster_outlived(const struct cluster_state *s, unsigned layer, uint32_t incarnation,
                          uint64_t *ret_stamp);
/* Among the layer's keyspaces whose last flush is older than `stamp`, returns the highest current
 * incarnation. Returns 0 if there is no such keyspace. */
uint32_t cluster_flushed(const struct cluster_state *s, unsigned layer, uint64_t stamp);
