/* Makes long passes over rows yield the CPU periodically.
 *
 * A low priority is not enough: once scheduled, a thread keeps the CPU until Linux's next tick, up
 * to 4 ms, while a shard waits. Yielding cuts this to about 100 µs.
 *
 * Only threads with a lower priority than the process yield, and only while they run at least a
 * quarter of the time. On a busy machine they therefore still get their priority's share. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Bounds how far a thread can be ahead of or behind its 25% CPU share. */
#define PACE_CREDIT_US 50000

/* Reports that this thread has processed a row of this size. May yield, so the caller must hold no
 * lock. */
void pace_row(size_t bytes);

/* Per-thread state of pace_row(). Starts zeroed. */
struct pace_share {
    uint64_t wall_us, ran_us; /* clock readings at the last pace_may_yield() */
    int64_t credit_us;        /* how much longer the thread can afford to be off the CPU */
};

/* wall_us: a monotonic clock. ran_us: the thread's processor time. */
bool pace_may_yield(struct pace_share *share, uint64_t wall_us, uint64_t ran_us);
