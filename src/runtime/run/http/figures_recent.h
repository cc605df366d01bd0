/* Metrics of the last minutes: one point every RECENT_POINT_US, computed from the increase of the
 * counters in server_figures. A plain value, empty when zeroed. One thread at a time. */
#pragma once

#include <stdint.h>

#include "base/histogram.h"

#define RECENT_POINTS   60
#define RECENT_POINT_US 5000000

struct server_figures;

struct recent_point {
    uint64_t at_us; /* monotonic: the end of the point's interval */
    uint64_t requests_per_s;
    uint64_t errors_per_s; /* rounded up, so that a single error shows */
    int64_t read_p50_us, read_p99_us, write_p50_us, write_p99_us; /* -1: no samples */
    int64_t hit_permille; /* share of record reads served from memory; -1: no reads */
};

struct figures_recent {
    unsigned first, count; /* ring buffer; `first` is the oldest point */
    struct recent_point points[RECENT_POINTS];
    /* The counters' values at the last point. */
    uint64_t at_us, requests, errors, hits, misses;
    struct histogram read_ns, write_ns;
};

void figures_recent_add(struct figures_recent *r, const struct server_figures *now);

/* Returns the i-th oldest point. */
static inline const struct recent_point *figures_recent_at(const struct figures_recent *r,
                                                           unsigned i)
{
    return &r->points[(r->first + i) % RECENT_POINTS];
}
