/* torc import redis://... --verify: compares a source with Torc, and changes neither.
 *
 * It reads a page of keys from both and compares 64-bit digests, so memory does not grow with the
 * data. A key that is written meanwhile may differ; one that expires meanwhile does not.
 *
 * Types, values and expiry times count, held ones (follow/held.h) as their true time. What Redis
 * does not replicate exactly is ignored: a HyperLogLog's encoding, a group's entries-read,
 * consumers without pending entries, and the times and counts of deliveries. */
#pragma once

#include "client/args.h"
#include "transfer/redis_source.h"

/* Prints the differences and a summary. The source has one node. */
int compare_run(const struct args *args, struct redis_source *source, struct client *target,
                struct failure *failure, bool *ret_equal);
