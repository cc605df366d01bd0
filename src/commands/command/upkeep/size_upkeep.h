/* What a shard does for the keyspaces that have a size limit, or whose size is wanted:
 *
 *   - It counts the partitions whose weight is unknown (store/engine_tally.h), first those that it
 *     leads. Followers count too, so that a new leader knows the weight at once.
 *   - In each round (node/sizes.h) it reports the partitions that it leads to its own node. Other
 *     nodes get the report if it has changed, and at least every second.
 *   - It evicts its part of the round's bytes (eviction.h).
 *
 * This takes at most half of the shard's time. The sweep creates and drives it. */
#pragma once

struct front;
struct size_upkeep;

struct size_upkeep *size_upkeep_create(struct front *f);
void size_upkeep_turn_end(struct size_upkeep *u);
void size_upkeep_free(struct size_upkeep *u);
