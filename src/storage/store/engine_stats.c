/* How much memory the engine uses, the write pressure that follows from it, and its statistics. */
#include "store/engine_private.h"
#include "store/table_evict.h"

static unsigned per_mille(uint64_t bytes, uint64_t soft, uint64_t hard)
{
    if (bytes <= soft)
        return 0;
    if (bytes >= hard)
        return 1000;
    return 1 + (unsigned)((bytes - soft) * 998 / (hard - soft));
}

uint64_t engine_unflushed_bytes(const struct engine *e)
{
    return table_active_bytes(e->table) + e->frozen_bytes;
}

uint64_t engine_table_bytes(const struct engine *e)
{
    return e->options.table_bytes;
}

void engine_log_bytes(struct engine *e, uint64_t bytes)
{
    e->options.log_bytes = bytes;
}

unsigned engine_pressure(const struct engine *e)
{
    uint64_t bytes = engine_unflushed_bytes(e);
    if (e->tier == NULL)
        return bytes >= e->limit.full_bytes ? 1000 : 0;
    uint64_t hard = e->limit.table_bytes;
    return per_mille(bytes, hard / ENGINE_SOFT_DENOMINATOR * ENGINE_SOFT_NUMERATOR, hard);
}

void engine_stats(const struct engine *e, struct engine_stats *ret_stats)
{
    struct table_stats table;
    table_stats(e->table, &table);
    struct engine_stats stats = e->counted;
    stats.hits += table.hits;
    stats.misses += table.misses;
    stats.records = table.records;
    stats.table_bytes = table.active_bytes;
    stats.frozen_bytes = table.frozen_bytes;
    stats.cache_bytes = table.clean_bytes;
    stats.index_bytes = table.index_bytes + e->sort_bytes + e->cold_keys.bytes;
    stats.ordered_bytes = table.ordered_bytes;
    stats.evictions = table.evictions;
    stats.limited_bytes = e->tier == NULL ? table_usage(e->table).bytes : 0;
    stats.warming = engine_warming(e);
    *ret_stats = stats;
}
