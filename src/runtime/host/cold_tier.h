/* Opens the cold tier so that its compactions yield the CPU to the shards.
 *
 * RocksDB starts its threads on the first open, and they inherit the opening thread's priority. So
 * it is opened on a separate thread that has called thread_background(). */
#pragma once

#include "rocks/tier_rocks.h"
#include "store/tier.h"

/* As tier_rocks_open(). */
int cold_tier_open(const struct tier_rocks_options *options, char *error, size_t error_bytes,
                   struct tier **ret_tier);
