#include "store/engine_limit.h"

#include "store/engine_private.h"

#define EVICT_STEP_ROWS     4096 /* eviction work per turn, in rows */
#define SLACK_PART          32
#define COLD_KEYS_PART      32 /* the cold-key filter may use up to 1/32 of the cache */
#define NEVER_LENT_PART     8
#define POOL_LOAN_PART      2 /* of the cache */
#define RECALL_ROUNDS       4
#define RECALL_MS           5000
#define YIELD_SKIPS         15
#define YIELD_WRITTEN_BYTES (64u << 10)
#define ROW_BYTES_MIN       40
#define ROW_SORT_BYTES      16 /* what a flush needs for each row */
#define EVICT_LAG_BYTES     (UINT64_C(2) * TABLE_CHUNK_BYTES)

static uint64_t min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t less(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

/* With a limit, writers wait until the end of the turn rechecks memory usage. */
static void limit_reset(struct engine *e)
{
    struct engine_limit *l = &e->limit;
    l->ceiling_bytes = UINT64_MAX;
    l->refuses = l->watcher == NULL;
    if (e->heads != NULL)
        e->heads->memory_short = false;
    if (l->watcher == NULL)
        l->full_bytes = e->options.table_bytes + e->options.cache_bytes;
    else
        l->full_bytes = 0;
}

void engine_resize(struct engine *e, uint64_t table_bytes, uint64_t cache_bytes, bool strict)
{
    e->options.table_bytes = table_bytes;
    e->options.cache_bytes = cache_bytes;
    e->limit.strict = strict;
    e->limit.pooled = false;
    e->limit.yield_skips = 0;
    e->limit.table_bytes = table_bytes;
    hash_filter_limit(&e->cold_keys, cache_bytes / COLD_KEYS_PART);
    table_cache_resize(e->table, e->tier != NULL ? cache_bytes : 0);
    table_spare_limit(e->table, UINT64_MAX);
    limit_reset(e);
}

void engine_pool(struct engine *e)
{
    CHECK(e->limit.strict);
    e->limit.pooled = true;
    e->limit.yield_skips = 0;
}

void engine_pool_extend(struct engine *e, uint64_t bytes)
{
    e->limit.extra_bytes = bytes;
}

void engine_saturate(struct engine *e)
{
    hash_filter_done(&e->cold_keys);
}

void engine_cache_keep(struct engine *e, bool keep)
{
    table_cache_keep(e->table, keep);
}

void engine_cache_lend(struct engine *e, uint64_t bytes)
{
    if (bytes != e->limit.lent_bytes)
        e->limit.yield_skips = 0;
    e->limit.lent_bytes = bytes;
}

void engine_cache_yield(struct engine *e, uint64_t bytes)
{
    if (bytes != e->limit.yielded_bytes)
        e->limit.yield_skips = 0;
    e->limit.yielded_bytes = bytes;
}

void engine_cache_recall(struct engine *e, unsigned rounds)
{
    if (rounds < RECALL_ROUNDS)
        return;
    e->limit.yield_skips = 0;
    e->limit.recalled_until_ms = e->now_ms + RECALL_MS;
}

bool engine_cache_is_recalled(const struct engine *e)
{
    return e->now_ms < e->limit.recalled_until_ms;
}

void engine_limit_loads(struct engine *e, struct engine *first, uint64_t bytes)
{
    CHECK(e->all_loaded == NULL || e->all_loaded == &first->all_loaded_bytes);
    if (e->all_loaded == NULL)
        __atomic_add_fetch(&first->all_loaded_bytes, e->loads.told_bytes, __ATOMIC_RELAXED);
    e->all_loaded = &first->all_loaded_bytes;
    __atomic_store_n(&e->load_bytes_max, bytes, __ATOMIC_RELAXED);
}

uint64_t engine_take_longest(struct engine *e)
{
    uint64_t bytes = e->limit.longest_bytes;
    e->limit.longest_bytes = 0;
    return bytes;
}

void engine_evict(struct engine *e, struct evict_policy policy, struct engine_evictions *x)
{
    CHECK(e->tier == NULL);
    e->limit.watcher = x;
    table_evict_policy(e->table, policy);
    table_spare_limit(e->table, UINT64_MAX);
    limit_reset(e);
}

void engine_limit(struct engine *e, uint64_t bytes)
{
    e->limit.bytes = bytes;
}

struct table_usage engine_usage(const struct engine *e)
{
    struct table_usage usage = table_usage(e->table);
    usage.fresh_bytes += e->scanned_bytes;
    return usage;
}

/* --- with a cold tier --- */

/* Sets the table's limit, and returns the pool's memory for rows. */
static uint64_t pool_divide(struct engine *e, uint64_t records, uint64_t index_bytes)
{
    struct engine_limit *l = &e->limit;
    uint64_t own = e->options.table_bytes;
    uint64_t extra = e->drops_kept == 0 ? l->extra_bytes : 0; /* a backup keeps drops */
    uint64_t sort_bytes = min(records, engine_unflushed_bytes(e) / ROW_BYTES_MIN) * ROW_SORT_BYTES;
    uint64_t pool = own + less(e->options.cache_bytes + extra, index_bytes + sort_bytes);
    l->table_bytes = own + min(2 * extra, less(pool - pool / NEVER_LENT_PART, own));
    return pool;
}

static __attribute__((noinline)) void cache_yield(struct engine *e)
{
    struct engine_limit *l = &e->limit;
    struct table_stats table;
    table_stats(e->table, &table);
    uint64_t indexes = table.index_bytes + table.ordered_bytes + table.ghost_bytes + e->sort_bytes +
                       e->changed_bytes + e->filters_bytes + e->cold_keys.bytes;
    uint64_t unflushed = engine_unflushed_bytes(e), table_bytes = e->options.table_bytes;
    uint64_t cache_bytes = less(e->options.cache_bytes, indexes);
    l->table_bytes = table_bytes;
    bool recalled = engine_cache_is_recalled(e);
    uint64_t loans = recalled ? 0 : l->lent_bytes + l->yielded_bytes;
    if (l->pooled && (recalled || l->lent_bytes <= e->options.cache_bytes / POOL_LOAN_PART)) {
        table_bytes = unflushed;
        cache_bytes = less(pool_divide(e, table.records, indexes + loans), unflushed);
    } else {
        uint64_t kept_bytes = cache_bytes / NEVER_LENT_PART;
        cache_bytes = kept_bytes + less(cache_bytes - kept_bytes, loans);
    }
    table_cache_limit(e->table, cache_bytes > 0 ? cache_bytes : 1); /* 0 would disable the cache */
    table_spare_limit(e->table, table_bytes + cache_bytes);

    /* The turn's own step evicts a few rows for each one written: too little if those are longer.
     */
    if (table.clean_bytes > cache_bytes + EVICT_LAG_BYTES && unflushed > l->unflushed_bytes)
        table_step(e->table, (unsigned)((unflushed - l->unflushed_bytes) / ROW_BYTES_MIN));
    l->unflushed_bytes = unflushed;
    l->yield_skips = l->pooled ? 0 : YIELD_SKIPS; /* without a pool, its size changes slowly */
}

/* --- without a tier --- */

static void on_evicted(void *ctx, const struct key *key, const struct record *record)
{
    struct engine *e = ctx;
    if (!record_live(record, e->now_ms)) {
        engine_expired(e, key, record, false);
        return;
    }
    if (record_typed(record) && e->heads != NULL)
        e->heads->replaced(e->heads, key, record->value, NULL);
    const struct table_before before = {.known = TABLE_LIVE,
                                        .value_bytes = (uint32_t)record->value.len,
                                        .expire_ms = record_expiry(record)};
    engine_keyspace_change(engine_keyspace(e, key->keyspace), key->bytes.len, &before,
                           &(struct record){.flags = RECORD_TOMBSTONE});
    e->limit.watcher->evicted(e->limit.watcher, key);
}

/* The memory limit, plus the size of the tree nodes that the sweep is about to delete. */
static uint64_t target_bytes(const struct engine *e)
{
    return e->limit.bytes + (e->heads != NULL ? e->heads->garbage_bytes : 0);
}

/* Returns false if usage is above the target and nothing more can be freed. */
static bool evict_some(struct engine *e, uint64_t urgent_bytes)
{
    uint64_t bytes;
    for (unsigned rows = 0, work; rows < EVICT_STEP_ROWS; rows += work) {
        if ((bytes = table_usage(e->table).bytes) <= target_bytes(e))
            break;
        if ((work = table_evict(e->table, bytes > urgent_bytes, on_evicted, e)) == 0)
            return false;
    }
    return true;
}

/* After the limit is lowered, the ceiling for writers drops by only half of the bytes freed, so
 * writes can continue during eviction. */
static __attribute__((noinline)) bool evict_turn(struct engine *e)
{
    struct engine_limit *l = &e->limit;
    uint64_t slack = l->bytes / SLACK_PART + TABLE_CHUNK_BYTES;
    uint64_t before = table_usage(e->table).bytes;
    bool drops = !list_empty(&e->drops);
    bool stuck = !drops && !evict_some(e, l->bytes + slack / 2);
    struct table_usage u = table_usage(e->table);
    l->refuses = stuck && u.bytes - u.hole_bytes > target_bytes(e);

    uint64_t ceiling = stuck ? UINT64_MAX : less(l->ceiling_bytes, less(before, u.bytes) / 2);
    ceiling = ceiling < u.bytes + slack ? ceiling : u.bytes + slack;
    l->ceiling_bytes = ceiling > l->bytes + slack ? ceiling : l->bytes + slack;
    if (l->refuses || u.bytes >= l->ceiling_bytes)
        l->full_bytes = 0;
    else /* one extra chunk, because table_active_bytes() counts a new chunk in full */
        l->full_bytes =
            table_active_bytes(e->table) + (l->ceiling_bytes - u.bytes) + TABLE_CHUNK_BYTES;

    if (e->heads != NULL)
        e->heads->memory_short = u.bytes > l->bytes;
    table_spare_limit(e->table, l->bytes + slack);
    return !stuck && u.bytes > target_bytes(e);
}

bool engine_limit_turn(struct engine *e)
{
    if (e->limit.watcher != NULL)
        return evict_turn(e);
    struct engine_limit *l = &e->limit;
    if (l->yield_skips > 0 && engine_unflushed_bytes(e) - l->unflushed_bytes < YIELD_WRITTEN_BYTES)
        l->yield_skips--;
    else if (e->tier != NULL)
        cache_yield(e);
    return false;
}
