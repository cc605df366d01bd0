/* torc import redis://... --verify: compares a source with Torc, and changes neither.
 *
 * It reads a page of keys from both and compares 64-bit digests, so memory does not grow with the
 * data. A key that is written meanwhile may differ; one that expires meanwhile does not.
 *
 * Types, values and expiry times count, held ones (follow/held.h) as their true time. What Redis
 * does not replicate exactly is ignored: a HyperLogLog's encoding, a group's entries-read,
 * consumers without pending entries, and the times and counts of deliveries. Torc may lack the
 * pending entries that an import leaves out.
 *
 * Reads make a full cache evict. So for each key that a master has evicted meanwhile, Torc may have
 * one key of its slots too many. The count starts at the first masters_count_evictions(). */
#pragma once

#include "client/args.h"
#include "transfer/masters.h"

/* Prints the differences and a summary. */
int compare_run(const struct args *args, struct masters *source, struct client *target,
                struct failure *failure, bool *ret_equal);
/* Compares some keys with the target's current keyspace, and prints nothing. Adds to *count those
 * that the source has, and that differ. Reorders `keys`. */
int compare_count_changed(struct masters *source, const char *database, struct client *target,
                          struct resp_reply *keys, uint64_t *count, struct failure *failure);
