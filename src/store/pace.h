/* Long passes over rows offer their processor to other threads every so often.
 *
 * A lower priority is not enough for that: a thread that Linux has let run keeps its processor
 * until the next tick, up to 4 ms, while a shard waits. Here it keeps it for about 100 µs.
 *
 * Only threads with a lower priority than the process has do so, and only while they run for at
 * least a quarter of the time: so on a busy machine they get what their priority gives them. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A thread is ahead of its quarter, or behind it, by at most so much. */
#define PACE_CREDIT_US 50000

/* The calling thread has worked on a row of so many bytes. It holds no lock. */
void pace_row(size_t bytes);

/* What pace_row() decides by. Zeros at first. */
struct pace_share {
    uint64_t wall_us, ran_us; /* when it was asked last */
    int64_t credit_us;        /* so long it may still be without a processor */
};

/* wall_us: a monotonic clock. ran_us: the thread's processor time. */
bool pace_may_yield(struct pace_share *share, uint64_t wall_us, uint64_t ran_us);
