/* The table's next memory is made ready on another thread: the system takes its time to clear what
 * is written for the first time, and on a virtual machine also to find it. That is up to some
 * milliseconds in which no client would be served.
 *
 * Under load the table keeps free chunks, and up to a third of garbage in the others. After each
 * quiet period some of both goes back to the system. */
#include "base/pages.h"
#include "store/engine_private.h"

#define PERIOD_MS      1000
#define QUIET_LOAD     2000 /* a period: reads, and writes as told by the log */
#define LOAD_LOG_BYTES 256  /* count as one write */

static void memory_run(struct work *work)
{
    const struct engine_memory *m = container_of(work, struct engine_memory, work);
    pages_ready(m->at, m->bytes);
}

static void memory_finished(struct work *work)
{
    struct engine_memory *m = container_of(work, struct engine_memory, work);
    m->engine->works--;
    m->at = NULL;
}

void engine_memory_ahead(struct engine *e)
{
    struct engine_memory *m = &e->memory;
    if (m->at != NULL || (m->at = table_memory_coming(e->table, &m->bytes)) == NULL)
        return;
    m->engine = e;
    m->work = (struct work){.run = memory_run, .done = memory_finished, .klass = WORK_READ};
    engine_submit(e, &m->work);
}

void engine_memory_turn(struct engine *e)
{
    struct engine_memory *m = &e->memory;
    if (likely(e->now_ms - m->period_ms < PERIOD_MS) || e->tier == NULL)
        return;
    struct engine_stats stats;
    engine_stats(e, &stats);
    uint64_t load = stats.hits + stats.misses + e->lsn / LOAD_LOG_BYTES;
    if (load - m->period_load < QUIET_LOAD)
        table_shrink(e->table);
    m->period_ms = e->now_ms;
    m->period_load = load;
}
