/* A latch: a FIFO lock whose holder can see that there are waiters. Without waiters, taking and
 * releasing it are one atomic operation each.
 *
 * Once a wait has timed out, further timed waits fail at once until the latch is released. So a
 * holder that is busy for long delays each other thread only once. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"

enum latch_state { LATCH_FREE, LATCH_TAKEN, LATCH_WANTED };

struct latch {
    _Atomic enum latch_state state; /* LATCH_WANTED is set and cleared only under `lock` */
    pthread_mutex_t lock;
    struct list_head waiters;
    bool overdue;
    unsigned spin_us;
};

/* The caller holds the new latch. Waiters poll for spin_us before they sleep. */
void latch_init(struct latch *l, unsigned spin_us);
void latch_done(struct latch *l);

/* Returns false if the latch was not acquired by `until_us` (monotonic). 0: don't wait; UINT64_MAX:
 * no limit. */
bool latch_take(struct latch *l, uint64_t until_us);
void latch_give(struct latch *l);

/* Whether a thread has waited for the latch since its holder took it. */
static inline bool latch_wanted(struct latch *l)
{
    return atomic_load_explicit(&l->state, memory_order_relaxed) == LATCH_WANTED;
}
