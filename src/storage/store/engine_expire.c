/* Active expiry: each turn scans a part of the table for expired records. */
#include "store/engine_private.h"

static void on_leaves(void *ctx, const struct key *key)
{
    struct engine_expiry *x = ctx;
    x->leaves(x, key);
}

void engine_expiry_watch(struct engine *e, struct engine_expiry *x)
{
    e->expiry = x;
    table_watch_expiring(e->table, x != NULL && x->leaves != NULL ? on_leaves : NULL, x);
    table_expire_within(e->table, x != NULL ? ENGINE_EXPIRY_WATCHED_MS : TABLE_EXPIRE_WITHIN_MS);
}

static enum table_verdict keep_value(struct engine *e, const struct record *record)
{
    e->shed.kept_bytes += record->value.len;
    return TABLE_KEEP;
}

/* Handles an expired record, whose value is no longer needed. With a cold tier, the record stays as
 * a marker that hides the row on disk, and becomes a tombstone when flushed. */
enum table_verdict engine_expired(void *ctx, const struct key *key, const struct record *record,
                                  bool clean)
{
    struct engine *e = ctx;
    e->shed.deaths++;
    if (unlikely(record_typed(record)) && e->heads != NULL)
        e->heads->replaced(e->heads, key, record->value, NULL);
    uint64_t judge_ms = engine_part(e, key->partition)->pub.judge_ms;
    if (judge_ms != 0 && record->expire_ms > judge_ms) { /* the clock is ahead of the log's time */
        if (e->expiry != NULL && e->expiry->late(e->expiry, key, record->expire_ms))
            return TABLE_LATER;
        engine_keyspace(e, key->keyspace)->tally.unknown = true;
        return keep_value(e, record);
    }
    /* Expired change feed events do not count as expired keys. */
    e->counted.expired += !row_keyspace_is_nodes(key->keyspace);
    engine_keyspace_expired(e, key, record, clean);
    if (e->expiry != NULL)
        e->expiry->over(e->expiry, key, record->expire_ms, 0);
    if (engine_keeps_deleted(e, key->partition))
        return keep_value(e, record);
    return e->tier == NULL ? TABLE_FORGET : TABLE_STRIP;
}

void engine_expire_turn(struct engine *e)
{
    uint64_t passed_ms = e->now_ms - e->expire_ms;
    if (passed_ms == 0)
        return;
    if (passed_ms > ENGINE_EXPIRE_MS_MAX)
        passed_ms = ENGINE_EXPIRE_MS_MAX;
    e->expire_ms = e->now_ms;
    table_expire(e->table, e->now_ms, (unsigned)passed_ms * ENGINE_EXPIRE_ROWS_MS, engine_expired,
                 e);
}
