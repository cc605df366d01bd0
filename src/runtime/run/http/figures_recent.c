#include "run/http/figures_recent.h"

#include "run/http/figures_board.h"

/* Returns the increase since *before, and updates it. A decrease means CONFIG RESETSTAT. */
static uint64_t grown(uint64_t *before, uint64_t now)
{
    uint64_t by = now < *before ? now : now - *before;
    *before = now;
    return by;
}

static void spread(struct histogram *before, const struct histogram *now, int64_t *ret_p50_us,
                   int64_t *ret_p99_us)
{
    struct histogram since = *now;
    histogram_less(&since, before);
    *before = *now;
    *ret_p50_us = since.count == 0 ? -1 : (int64_t)(histogram_percentile(&since, 50) / 1000);
    *ret_p99_us = since.count == 0 ? -1 : (int64_t)(histogram_percentile(&since, 99) / 1000);
}

void figures_recent_add(struct figures_recent *r, const struct server_figures *now)
{
    struct recent_point p = {.at_us = now->at_us};
    uint64_t us = now->at_us - r->at_us;
    bool first = r->at_us == 0;
    if (!first && us < RECENT_POINT_US)
        return;
    uint64_t hits = grown(&r->hits, now->node.engine.hits);
    uint64_t reads = hits + grown(&r->misses, now->node.engine.misses);
    p.requests_per_s = grown(&r->requests, now->node.metrics.commands_processed) * 1000000 / us;
    p.errors_per_s = (grown(&r->errors, now->node.metrics.error_replies) * 1000000 + us - 1) / us;
    p.hit_permille = reads == 0 ? -1 : (int64_t)(hits * 1000 / reads);
    spread(&r->read_ns, &now->took_ns[FIGURES_READS], &p.read_p50_us, &p.read_p99_us);
    spread(&r->write_ns, &now->took_ns[FIGURES_WRITES], &p.write_p50_us, &p.write_p99_us);
    r->at_us = now->at_us;
    if (first) /* there is nothing to compare with */
        return;
    if (r->count == RECENT_POINTS)
        r->first = (r->first + 1) % RECENT_POINTS;
    else
        r->count++;
    r->points[(r->first + r->count - 1) % RECENT_POINTS] = p;
}
