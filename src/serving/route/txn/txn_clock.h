/* The time that a transaction's run sees.
 *
 * That is the latest time of its partitions, so it advances with each round of locks. But a script
 * may name a key after TIME or the id of an XADD, and would then ask for another key in every run.
 * So the time is frozen from the second round that finds only absent keys, until a round finds a
 * key that exists or a known key expires. A key that was deleted meanwhile is seen as absent. The
 * time is never before the request began. */
#pragma once

#include <stdint.h>

struct txn_overlay;

struct txn_clock { /* zeroed whenever the transaction starts */
    uint64_t ms;
    unsigned keys, live_keys; /* of the last run */
    unsigned absent_rounds;
};

/* Call before each run with locks. now_ms: the latest time of the partitions. */
uint64_t txn_clock_read(struct txn_clock *clock, const struct txn_overlay *o, uint64_t now_ms);
