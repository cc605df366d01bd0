#include "host/executor.h"

#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "net/thread.h"

#define CLASSES 3 /* with threads of their own */

static const char *const THREAD_NAMES[CLASSES] = {
    [WORK_READ] = "torc-read", [WORK_FLUSH] = "torc-flush", [WORK_COUNT] = "torc-count"};

struct queue {
    pthread_mutex_t lock;
    pthread_cond_t some;
    struct work *first, *last;
    struct work *first_held, *last_held; /* scans that wait for another one to end */
    unsigned scans, scans_max;           /* that run */
    unsigned waiting;                    /* threads that sleep */
    bool stopping;
    enum work_class klass;
};

struct executor {
    struct queue queues[CLASSES];
    pthread_t *threads;
    unsigned thread_count;
};

static void append(struct work **first, struct work **last, struct work *work)
{
    work->next = NULL;
    if (*first == NULL)
        *first = work;
    else
        (*last)->next = work;
    *last = work;
}

/* Returns NULL if nothing may run now. */
static struct work *queue_next(struct queue *q)
{
    struct work *work = q->first_held;
    if (work != NULL && q->scans < q->scans_max) {
        q->first_held = work->next;
        return work;
    }
    while ((work = q->first) != NULL) {
        q->first = work->next;
        if (work->klass != WORK_SCAN || q->scans < q->scans_max)
            break;
        append(&q->first_held, &q->last_held, work);
    }
    return work;
}

/* A thread that has ended a scan takes the next held one itself, so no other has to be woken. */
static struct work *queue_take(struct queue *q, bool scanned)
{
    struct work *work;
    pthread_mutex_lock(&q->lock);
    q->scans -= scanned;
    while ((work = queue_next(q)) == NULL && !q->stopping) {
        q->waiting++;
        pthread_cond_wait(&q->some, &q->lock);
        q->waiting--;
    }
    q->scans += work != NULL && work->klass == WORK_SCAN;
    pthread_mutex_unlock(&q->lock);
    return work;
}

static void *worker(void *argument)
{
    struct queue *q = argument;
    thread_name(THREAD_NAMES[q->klass]);
    if (q->klass != WORK_READ)
        thread_background();
    struct work *work;
    for (bool scanned = false; (work = queue_take(q, scanned)) != NULL;) {
        struct executor_owner *owner = work->owner;
        scanned = work->klass == WORK_SCAN;
        work->run(work);
        mailbox_put_always(&owner->finished, work);
        owner->wake(owner);
    }
    return NULL;
}

static void queue_init(struct queue *q, enum work_class klass)
{
    pthread_mutex_init(&q->lock, NULL);
    pthread_cond_init(&q->some, NULL);
    q->klass = klass;
}

int executor_create(unsigned readers, unsigned flushers, struct executor **ret_executor)
{
    CHECK(readers > 0);
    CHECK(flushers > 0);
    struct executor *e = mem_zalloc(sizeof(*e));
    for (unsigned i = 0; i < CLASSES; i++)
        queue_init(&e->queues[i], i);
    e->queues[WORK_READ].scans_max = readers > 1 ? readers / 2 : 1;
    unsigned count = readers + 2 * flushers;
    e->threads = mem_zalloc(count * sizeof(*e->threads));
    for (unsigned i = 0; i < count; i++) {
        enum work_class background = i < readers + flushers ? WORK_FLUSH : WORK_COUNT;
        struct queue *q = &e->queues[i < readers ? WORK_READ : background];
        int err = thread_start(&e->threads[i], worker, q);
        if (err != 0) {
            executor_free(e);
            return status_from_errno(err);
        }
        e->thread_count++;
    }
    *ret_executor = e;
    return 0;
}

void executor_free(struct executor *e)
{
    if (e == NULL)
        return;
    for (unsigned i = 0; i < CLASSES; i++) {
        pthread_mutex_lock(&e->queues[i].lock);
        e->queues[i].stopping = true;
        pthread_cond_broadcast(&e->queues[i].some);
        pthread_mutex_unlock(&e->queues[i].lock);
    }
    for (unsigned i = 0; i < e->thread_count; i++)
        pthread_join(e->threads[i], NULL);
    for (unsigned i = 0; i < CLASSES; i++) {
        pthread_mutex_destroy(&e->queues[i].lock);
        pthread_cond_destroy(&e->queues[i].some);
    }
    free(e->threads);
    free(e);
}

void executor_owner_init(struct executor_owner *owner, struct executor *executor,
                         void (*wake)(struct executor_owner *owner))
{
    *owner = (struct executor_owner){
        .executor = executor,
        .finished = mailbox_make(struct work, next, SIZE_MAX),
        .wake = wake,
    };
}

void executor_submit(struct executor_owner *owner, struct work *work)
{
    struct queue *q = &owner->executor->queues[work->klass == WORK_SCAN ? WORK_READ : work->klass];
    work->owner = owner;
    atomic_fetch_add_explicit(&owner->under_way, 1, memory_order_relaxed);
    pthread_mutex_lock(&q->lock);
    CHECK(!q->stopping);
    append(&q->first, &q->last, work);
    if (q->waiting > 0)
        pthread_cond_signal(&q->some);
    pthread_mutex_unlock(&q->lock);
}

unsigned executor_finish(struct executor_owner *owner)
{
    unsigned count = 0;
    struct work *work = mailbox_take(&owner->finished);
    while (work != NULL) {
        struct work *next = work->next;
        atomic_fetch_sub_explicit(&owner->under_way, 1, memory_order_release);
        work->done(work); /* may free or submit it again */
        work = next;
        count++;
    }
    return count;
}
