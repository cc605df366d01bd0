/* Picks a random live key of a keyspace from memory, for RANDOMKEY. */
#include "base/status.h"
#include "store/engine_private.h"

struct random_want {
    uint32_t keyspace;
    uint64_t now_ms;
};

static bool random_accept(void *ctx, const struct key *key, const struct record *record)
{
    const struct random_want *want = ctx;
    return key->keyspace == want->keyspace && record_live(record, want->now_ms);
}

/* See engine.cold_keys. */
static bool table_has_all_keys(const struct engine *e)
{
    if (e->cold_keys.count > 0 || e->cold_keys.saturated)
        return false;
    for (unsigned p = e->options.shard; p < e->used; p += e->options.shards)
        if (e->parts[p].unread)
            return false;
    return true;
}

int engine_random(struct engine *e, uint32_t keyspace, uint64_t random, uint64_t now_ms,
                  struct buffer *out)
{
    uint64_t keys, expiring;
    if (engine_count_known(e, keyspace, &keys, &expiring) == 0 && keys == 0)
        return ST_NOTFOUND;
    /* Choose the cold tier in proportion to its share of the rows. On ST_COLD the caller scans from
     * a random position. */
    struct table_stats stats;
    table_stats(e->table, &stats);
    uint64_t all = stats.records + e->tier_rows_estimate;
    if (all > 0 && random % all >= stats.records && !table_has_all_keys(e))
        return ST_COLD;
    struct random_want want = {.keyspace = keyspace, .now_ms = now_ms};
    struct key key;
    if (table_random(e->table, random, random_accept, &want, &key) != 0)
        return ST_COLD; /* too few rows in memory are live keys of this keyspace */
    buffer_append_slice(out, key.bytes);
    return 0;
}
