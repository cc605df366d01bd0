/* Gives disk space back after collections have shrunk or were swept. Tombstones are small, so in an
 * idle engine they would neither fill the table nor cause a compaction. Once the shrinking pauses,
 * and covers a large part of the tier, the engine flushes and requests compactions.
 *
 * Growth is subtracted, because it causes compactions by itself. So a queue of steady length
 * requests none, and does not delay those for other keys. */
#include "store/engine_scan.h"

#define ROW_BYTES  2048 /* a long tree node counts as one row for each of these */
#define PAUSE_MS   1000 /* shrinking has paused if this time has freed at most PAUSE_ROWS */
#define PAUSE_ROWS 64
#define CHECK_MS   10000 /* interval between checks of the tier's size */

/* A requested compaction moves tombstones down by only one level. So the request is repeated until
 * the tier fails to shrink REPEATS times in a row, once for each possible level. */
#define REPEATS   6
#define REPEAT_MS 10000

#define PASSED_ROWS_MIN                                                                       \
    500000                  /* passing them costs as much as the smallest flush or compaction \
                             */
#define PASSED_ROW_BYTES 32 /* and each further one as much as writing these */
#define PASSED_FOR_LIVE  4  /* dead rows in the table that cost less than a live one in the tier */

static uint64_t rows_of(uint64_t bytes)
{
    return bytes > ROW_BYTES ? bytes / ROW_BYTES : 1;
}

void engine_reclaim_note(struct engine *e, const struct engine_tally *tally,
                         const struct table_before *before, const struct record *after)
{
    uint64_t added = after->flags & RECORD_TOMBSTONE ? 0 : rows_of(after->value.len);
    uint64_t freed = e->reclaim.rows;
    if (before->known == TABLE_LIVE)
        freed += rows_of(before->value_bytes);
    else if (before->known == TABLE_UNKNOWN && added == 0) /* assume the average size */
        freed += tally->live > 0 && tally->bytes > 0
                     ? rows_of((uint64_t)(tally->bytes / tally->live))
                     : 1;
    e->reclaim.rows = freed > added ? freed - added : 0;
}

static void tidy_run(struct work *work)
{
    struct engine *e = container_of(work, struct engine, reclaim.work);
    BUFFER_AUTO struct buffer low = {0}, high = {0};
    const struct slice none = slice_make(NULL, 0);
    row_key_encode(&low, 0, 0, 0, none);
    row_key_encode(&high, e->options.partitions, 0, 0, none);
    e->tier->ops->tidy(e->tier, &(struct tier_range){buffer_slice(&low), buffer_slice(&high)});
}

static void tidy_done(struct work *work)
{
    struct engine *e = container_of(work, struct engine, reclaim.work);
    e->works--;
    e->reclaim.state = RECLAIM_COUNTS;
}

static void tidy_begin(struct engine *e)
{
    struct engine_reclaim *r = &e->reclaim;
    struct tier_stats stats;
    e->tier->ops->stats(e->tier, &stats);
    if (r->state == RECLAIM_FLUSHES || stats.disk_bytes < r->least_bytes) {
        r->least_bytes = stats.disk_bytes;
        r->repeats = REPEATS;
    } else {
        r->repeats--;
    }
    r->repeat_ms = e->now_ms + REPEAT_MS;
    r->state = RECLAIM_TIDIES;
    r->work = (struct work){.run = tidy_run, .done = tidy_done, .klass = WORK_FLUSH};
    engine_submit(e, &r->work);
}

/* Eviction passes its own tombstones in each lap. They are cleared away once that has cost as much
 * as clearing them does. */
void engine_reclaim_passed(struct engine *e, uint64_t hot, uint64_t cold, uint64_t live)
{
    struct engine_reclaim *r = &e->reclaim;
    uint64_t checks = r->passed_cold / PASSED_ROWS_MIN;
    r->passed_hot += hot > PASSED_FOR_LIVE * live ? hot - PASSED_FOR_LIVE * live : 0;
    r->passed_cold += cold > live ? cold - live : 0;
    if (r->passed_hot > PASSED_ROWS_MIN + table_active_bytes(e->table) / PASSED_ROW_BYTES) {
        r->passed_hot = 0;
        e->flush_wanted = true;
    }
    if (r->passed_cold / PASSED_ROWS_MIN == checks || r->state != RECLAIM_COUNTS)
        return;
    struct tier_stats stats;
    e->tier->ops->stats(e->tier, &stats);
    if (r->passed_cold > stats.disk_bytes / PASSED_ROW_BYTES) {
        r->passed_cold = 0;
        r->repeats += r->repeats == 0;
        r->repeat_ms = 0;
    }
}

void engine_reclaim_turn(struct engine *e)
{
    struct engine_reclaim *r = &e->reclaim;
    if ((r->state == RECLAIM_FLUSHES && e->flushed_lsn >= r->lsn) ||
        (r->repeats > 0 && r->state == RECLAIM_COUNTS && e->now_ms >= r->repeat_ms))
        tidy_begin(e);
    if (likely(r->rows < SCAN_DEAD_ROWS) || r->state != RECLAIM_COUNTS || e->now_ms < r->due_ms)
        return;
    bool shrinks = r->rows > r->checked_rows + PAUSE_ROWS;
    r->checked_rows = r->rows;
    r->due_ms = e->now_ms + (shrinks ? PAUSE_MS : CHECK_MS);
    if (shrinks)
        return;
    struct tier_stats stats;
    e->tier->ops->stats(e->tier, &stats);
    if (!scan_dead_many(r->rows, 0, stats.disk_bytes))
        return;
    *r = (struct engine_reclaim){.state = RECLAIM_FLUSHES, .lsn = e->lsn};
    engine_flush(e, e->lsn);
}
