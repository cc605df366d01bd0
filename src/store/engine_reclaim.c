#include "store/engine_reclaim.h"

#include "store/engine_scan.h"

#define PAUSE_MS 1000  /* time without deletes before reclaiming starts */
#define CHECK_MS 60000 /* interval between checks of the tier's size */

/* A requested compaction moves tombstones down by only one level. So the request is repeated until
 * the tier fails to shrink REPEATS times in a row, once for each possible level. */
#define REPEATS   6
#define REPEAT_MS 10000

void engine_reclaim_note(struct engine *e, uint64_t rows)
{
    if (e->tier == NULL)
        return;
    e->reclaim.rows += rows;
    e->reclaim.due_ms = e->now_ms + PAUSE_MS;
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

void engine_reclaim_turn(struct engine *e)
{
    struct engine_reclaim *r = &e->reclaim;
    if ((r->state == RECLAIM_FLUSHES && e->flushed_lsn >= r->lsn) ||
        (r->repeats > 0 && r->state == RECLAIM_COUNTS && e->now_ms >= r->repeat_ms))
        tidy_begin(e);
    if (likely(r->rows < SCAN_DEAD_ROWS) || r->state != RECLAIM_COUNTS || e->now_ms < r->due_ms)
        return;
    struct tier_stats stats;
    e->tier->ops->stats(e->tier, &stats);
    r->due_ms = e->now_ms + CHECK_MS;
    if (!scan_dead_many(r->rows, 0, stats.disk_bytes))
        return;
    *r = (struct engine_reclaim){.state = RECLAIM_FLUSHES, .lsn = e->lsn};
    engine_flush(e, e->lsn);
}
