/* A rate for bytes that several senders of a node share, on whatever threads: each takes its place
 * in one queue, so that none of them starves, and is told when its turn comes. Up to PACE_BURST_US
 * that were not used are made good.
 *
 * Plain value, zeroed is no limit. A place that is not used is lost: it delays the others once. */
#pragma once

#include <stdint.h>

#define PACE_BURST_US 100000

struct pace {             /* both atomic */
    uint64_t bytes_per_s; /* 0: no limit */
    uint64_t free_us;     /* all that was taken has gone by then */
};

/* From now on; who waits by the former rate (pace_rate()) takes his place anew. */
void pace_set(struct pace *p, uint64_t bytes_per_s, uint64_t now_us);
uint64_t pace_rate(const struct pace *p);
/* When so many bytes may go: now_us or later. */
uint64_t pace_take(struct pace *p, uint64_t bytes, uint64_t now_us);
