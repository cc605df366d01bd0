/* An engine's memory, while it runs: the sizes of table and cache over a tier, and without a tier
 * a limit that evicts keys or refuses writes. */
#pragma once

#include "store/engine.h"
#include "store/table_evict.h"

/* As in engine_options. `strict`: the cache is smaller by what the indexes take, and free memory
 * beyond the two sizes goes back to the system. */
void engine_resize(struct engine *e, uint64_t table_bytes, uint64_t cache_bytes, bool strict);
/* Gives up the filter of cold keys, as when it is full: the tier is asked for absent keys too.
 * Simulations have too few keys to evict any, and reach the code for cold reads this way. */
void engine_saturate(struct engine *e);

/* Told of each key that is evicted, before it goes. Must not call the engine. */
struct engine_evictions {
    void (*evicted)(struct engine_evictions *x, const struct key *key);
};

/* Without a tier. From now on engine_limit() bounds the memory, in place of table_bytes and
 * cache_bytes; x == NULL ends that.
 *
 * Each engine_turn() frees a bounded amount while engine_usage() is above the limit. Writers may
 * get ahead of that by a 32nd of the limit and two chunks; then engine_pressure() makes them wait.
 * When the live rows exceed the limit and the policy may evict none, engine_flush_error() is
 * ST_NOMEM. Memory that the sweep or a drop is about to free causes no eviction. */
void engine_evict(struct engine *e, struct evict_policy policy, struct engine_evictions *x);
void engine_limit(struct engine *e, uint64_t bytes);
struct table_usage engine_usage(const struct engine *e);
