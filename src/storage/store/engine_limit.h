/* Changes an engine's memory limits at run time. With a cold tier, these are the table and cache
 * sizes. Without one, a single limit evicts keys or refuses writes. */
#pragma once

#include "store/engine.h"
#include "store/table_evict.h"

/* The sizes are as in engine_options. If `strict`, index memory is deducted from the cache, and
 * free memory beyond the two sizes is returned to the OS. */
void engine_resize(struct engine *e, uint64_t table_bytes, uint64_t cache_bytes, bool strict);
/* Makes one pool of the two strict sizes, until the next engine_resize(): the cache uses the memory
 * that the table does not need at the moment. */
void engine_pool(struct engine *e);
/* Adds memory to the pool, if there is one; 0 takes it back. The table may then grow by twice that
 * much, but leaves an eighth of the pool to the cache. During a backup, its buffers get this memory
 * instead. */
void engine_pool_extend(struct engine *e, uint64_t bytes);
/* Discards the cold-key filter as if it were full, so lookups of absent keys read the tier too.
 * Simulations use this to exercise cold reads, because they have too few keys to evict any. */
void engine_saturate(struct engine *e);
/* The cache evicts nothing, and may exceed its size, until each call with true has had one with
 * false. */
void engine_cache_keep(struct engine *e, bool keep);
/* If its size is strict, the cache leaves this much of it unused, but at most seven eighths.
 * A loan of more than half of the cache suspends the pool. */
void engine_cache_lend(struct engine *e, uint64_t bytes);
/* A further loan, which never suspends the pool. */
void engine_cache_yield(struct engine *e, uint64_t bytes);
/* Call when a command has fetched its rows `rounds` times in vain. After a few, both loans are void
 * for some seconds, so that no command is refused because of them. */
void engine_cache_recall(struct engine *e, unsigned rounds);
bool engine_cache_is_recalled(const struct engine *e);
/* Nothing is evicted within a turn. So once the reads of all shards have loaded this much,
 * further rows are ST_COLD until the caches have made room. Fetches wait likewise at a quarter of
 * it. The engine of the first shard keeps the count. Without this call there is no limit. */
void engine_limit_loads(struct engine *e, struct engine *first, uint64_t bytes);
/* Exempts the key's fetch, if any, from that limit. A caller of engine_cache_keep() must do so for
 * each row that it waits for, since no room is made meanwhile. */
void engine_fetch_urge(struct engine *e, const struct key *key);
/* changed() gets the growth of the rows that reads have loaded and that no turn has made room for
 * yet. It is called on the engine's thread, in steps of 64 KiB or more. */
void engine_watch_loads(struct engine *e, void (*changed)(void *ctx, int64_t bytes), void *ctx);
/* The length of the longest value that was put since the last call. */
uint64_t engine_take_longest(struct engine *e);

/* evicted() is called before each key is evicted. It must not call the engine. */
struct engine_evictions {
    void (*evicted)(struct engine_evictions *x, const struct key *key);
};

/* Enables eviction in an engine without a cold tier. engine_limit() then bounds the memory instead
 * of table_bytes and cache_bytes. x == NULL disables eviction.
 *
 * Each engine_turn() frees a bounded amount while engine_usage() is above the limit. Writers may
 * get ahead of that by a 32nd of the limit and two chunks; then engine_pressure() makes them wait.
 * When the live rows exceed the limit and the policy may evict none, engine_flush_error() is
 * ST_NOMEM. Memory that the sweep or a drop is about to free causes no eviction. */
void engine_evict(struct engine *e, struct evict_policy policy, struct engine_evictions *x);
void engine_limit(struct engine *e, uint64_t bytes);
/* Its `fresh_bytes` include the results of scans. */
struct table_usage engine_usage(const struct engine *e);
