/* Opens the cold tier so that its compactions leave busy processors to the shards.
 *
 * RocksDB starts its threads when it is opened first. They inherit the priority of the thread that
 * does it: so that is one of its own, of thread_background(). */
#pragma once

#include "rocks/tier_rocks.h"
#include "store/tier.h"

/* As tier_rocks_open(). */
int cold_tier_open(const struct tier_rocks_options *options, char *error, size_t error_bytes,
                   struct tier **ret_tier);
