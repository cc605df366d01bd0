/* A latch: a lock that goes to its waiters in the order in which they came, and tells its holder
 * that there are some. Without waiters, taking and giving it are one atomic operation each.
 *
 * Once a wait has timed out, further waits with a limit fail at once until the holder gives the
 * latch up. So a holder that is busy for long delays each other thread only once. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"

enum latch_state { LATCH_FREE, LATCH_TAKEN, LATCH_WANTED };

struct latch {
    _Atomic enum latch_state state; /* LATCH_WANTED comes and goes with `lock` */
    pthread_mutex_t lock;
    struct list_head waiters;
    bool overdue;
    unsigned spin_us;
};

/* The caller holds the new latch. Waiters poll for spin_us before they sleep. */
void latch_init(struct latch *l, unsigned spin_us);
void latch_done(struct latch *l);

/* Waits until the monotonic clock shows until_us at most. 0: not at all; UINT64_MAX: no limit. */
bool latch_take(struct latch *l, uint64_t until_us);
void latch_give(struct latch *l);

/* Whether a thread has waited for it since the holder got it. */
static inline bool latch_wanted(struct latch *l)
{
    return atomic_load_explicit(&l->state, memory_order_relaxed) == LATCH_WANTED;
}
