#include "net/latch.h"

#include "base/check.h"
#include "net/os.h"
#include "net/thread.h"

struct waiter {
    struct list_node link;
    pthread_cond_t woken;
    atomic_bool granted;
};

void latch_init(struct latch *l, unsigned spin_us)
{
    *l = (struct latch){.state = LATCH_TAKEN, .spin_us = spin_us};
    pthread_mutex_init(&l->lock, NULL);
    list_init(&l->waiters);
}

void latch_done(struct latch *l)
{
    CHECK(list_empty(&l->waiters));
    pthread_mutex_destroy(&l->lock);
}

static bool move(struct latch *l, enum latch_state from, enum latch_state to)
{
    return atomic_load_explicit(&l->state, memory_order_relaxed) == from &&
           atomic_compare_exchange_strong(&l->state, &from, to);
}

static void spin(struct latch *l, struct waiter *w)
{
    pthread_mutex_unlock(&l->lock);
    uint64_t until_us = os_mono_us() + l->spin_us;
    while (os_mono_us() < until_us)
        if (atomic_load(&w->granted) && pthread_mutex_trylock(&l->lock) == 0)
            return;
    pthread_mutex_lock(&l->lock);
}

/* The caller holds l->lock. Returns false on a timeout. */
static bool wait_in_line(struct latch *l, uint64_t until_us)
{
    const struct timespec until = {(time_t)(until_us / 1000000), (long)(until_us % 1000000) * 1000};
    struct waiter w = {0};
    list_node_init(&w.link);
    thread_cond_init(&w.woken);
    list_push_back(&l->waiters, &w.link);
    if (l->spin_us > 0)
        spin(l, &w);
    for (int error = 0; error == 0 && !atomic_load(&w.granted);)
        error = until_us == UINT64_MAX ? pthread_cond_wait(&w.woken, &l->lock)
                                       : pthread_cond_timedwait(&w.woken, &l->lock, &until);
    list_remove(&w.link);
    pthread_cond_destroy(&w.woken);
    l->overdue = !atomic_load(&w.granted);
    return !l->overdue;
}

bool latch_take(struct latch *l, uint64_t until_us)
{
    if (move(l, LATCH_FREE, LATCH_TAKEN))
        return true;
    if (until_us == 0)
        return false;
    pthread_mutex_lock(&l->lock);
    bool taken = atomic_exchange(&l->state, LATCH_WANTED) == LATCH_FREE;
    if (taken)
        atomic_store(&l->state, LATCH_TAKEN);
    else if (until_us == UINT64_MAX || !l->overdue)
        taken = wait_in_line(l, until_us);
    pthread_mutex_unlock(&l->lock);
    return taken;
}

void latch_give(struct latch *l)
{
    if (move(l, LATCH_TAKEN, LATCH_FREE))
        return;
    pthread_mutex_lock(&l->lock);
    CHECK(latch_wanted(l));
    l->overdue = false;
    struct list_node *first = list_pop_front(&l->waiters);
    if (list_empty(&l->waiters))
        atomic_store(&l->state, first != NULL ? LATCH_TAKEN : LATCH_FREE);
    if (first != NULL) {
        struct waiter *w = list_entry(first, struct waiter, link);
        atomic_store(&w->granted, true);
        pthread_cond_signal(&w->woken);
    }
    pthread_mutex_unlock(&l->lock);
}
