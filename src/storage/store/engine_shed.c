/* Sheds dead rows from memory. Keys that come and go under new names leave tombstones and expired
 * records, which would fill the table and then the cache, however few keys are live. Once they may
 * be half of all records, the engine flushes, and then evicts them.
 *
 * An expired record keeps its value in a quorum keyspace, and where the partition's log has no
 * later entry. So a few of them can take much memory. They are shed once their growth pauses. */
#include "store/engine_private.h"

#define CHECK_MS   10000
#define GROWTH_MIN 32768 /* records since the last run */
/* Each dead row pays for this much of what a run flushes, walks, and causes to be compacted. */
#define DEATH_BYTES    1024

#define KEPT_BYTES_MIN (1u << 20)
#define KEPT_PART      8  /* of the table's memory: less than that is not worth a flush */
#define PAUSE_PART     32 /* less growth is a pause; steady expiry has one in so many checks */

/* Whether the key may count as absent without a read of the tier. A quorum replica compares the
 * versions of dead rows, and the sweep has to find an expired head in order to delete it. */
static bool is_void(void *ctx, const struct key *key, const struct record *record)
{
    struct engine *e = ctx;
    uint64_t judge_ms = engine_part(e, key->partition)->pub.judge_ms;
    return !engine_keeps_deleted(e, key->partition) && !record_typed(record) &&
           !record_live(record, judge_ms != 0 ? judge_ms : e->now_ms);
}

static bool are_values_due(struct engine_shed *s, const struct table_stats *table)
{
    bool pauses = s->kept_bytes - s->checked_bytes < s->kept_bytes / PAUSE_PART;
    s->checked_bytes = s->kept_bytes;
    return pauses && s->kept_bytes >= KEPT_BYTES_MIN &&
           s->kept_bytes >= (table->active_bytes + table->clean_bytes) / KEPT_PART;
}

static bool is_due(struct engine *e)
{
    struct table_stats table;
    struct tier_stats tier;
    table_stats(e->table, &table);
    if (table.records < e->shed.records)
        e->shed.records = table.records;
    if (e->tier == NULL || e->warm != NULL)
        return false;
    if (are_values_due(&e->shed, &table))
        return true;
    if (table.records < e->shed.records + GROWTH_MIN || e->shed.deaths < table.records / 2)
        return false;
    e->tier->ops->stats(e->tier, &tier);
    return e->shed.deaths >=
           (table.active_bytes + table.index_bytes + tier.disk_bytes) / DEATH_BYTES;
}

void engine_shed_turn(struct engine *e)
{
    struct engine_shed *s = &e->shed;
    if (!s->running && is_due(e)) {
        *s = (struct engine_shed){.running = true, .lsn = e->lsn};
        e->flush_wanted = true;
        return;
    }
    if (s->running) {
        if (e->flushed_lsn < s->lsn ||
            table_shed(e->table, &s->cursor, ENGINE_WALK_ROWS, is_void, e))
            return;
        struct table_stats table;
        table_stats(e->table, &table);
        s->records = table.records;
        s->running = false;
    }
    s->due_ms = e->now_ms + CHECK_MS;
}
