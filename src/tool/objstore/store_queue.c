#include "objstore/store_queue.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "objstore/store_list.h"

struct worker {
    struct store_queue *queue;
    pthread_t thread;
    bool started;
    char name[STORE_NAME_BYTES_MAX + 1]; /* "": the worker is idle */
    struct buffer bytes;
};

struct store_queue {
    store_queue_put_fn *put;
    void *ctx;
    pthread_mutex_t lock; /* guards the fields below, except a busy worker's bytes */
    pthread_cond_t changed;
    bool ending;
    struct failure failed; /* status 0: no failure */
    struct worker workers[STORE_QUEUE_WORKERS];
};

struct store_queue *store_queue_create(store_queue_put_fn *put, void *ctx)
{
    struct store_queue *q = mem_zalloc(sizeof(*q));
    q->put = put;
    q->ctx = ctx;
    pthread_mutex_init(&q->lock, NULL);
    pthread_cond_init(&q->changed, NULL);
    return q;
}

static void *work(void *ctx)
{
    struct worker *w = ctx;
    struct store_queue *q = w->queue;
    pthread_mutex_lock(&q->lock);
    for (;;) {
        while (w->name[0] == '\0' && !q->ending)
            pthread_cond_wait(&q->changed, &q->lock);
        if (w->name[0] == '\0')
            break;
        struct failure failure;
        pthread_mutex_unlock(&q->lock);
        int st = q->put(q->ctx, w->name, buffer_slice(&w->bytes), &failure);
        buffer_free(&w->bytes);
        pthread_mutex_lock(&q->lock);
        if (st < 0 && q->failed.status == 0)
            q->failed = failure;
        w->name[0] = '\0';
        pthread_cond_broadcast(&q->changed);
    }
    pthread_mutex_unlock(&q->lock);
    return NULL;
}

void store_queue_free(struct store_queue *q)
{
    if (q == NULL)
        return;
    pthread_mutex_lock(&q->lock);
    q->ending = true;
    pthread_cond_broadcast(&q->changed);
    pthread_mutex_unlock(&q->lock);
    for (size_t i = 0; i < STORE_QUEUE_WORKERS; i++)
        if (q->workers[i].started)
            pthread_join(q->workers[i].thread, NULL);
    pthread_cond_destroy(&q->changed);
    pthread_mutex_destroy(&q->lock);
    free(q);
}

/* The caller holds the lock. Returns NULL if no worker is idle, or one is writing `name`. */
static struct worker *find_idle(struct store_queue *q, const char *name)
{
    struct worker *idle = NULL;
    for (size_t i = 0; i < STORE_QUEUE_WORKERS; i++) {
        if (strcmp(q->workers[i].name, name) == 0)
            return NULL;
        if (q->workers[i].name[0] == '\0' && idle == NULL)
            idle = &q->workers[i];
    }
    return idle;
}

/* The caller holds the lock. */
static int take_failure(struct store_queue *q, struct failure *failure)
{
    int st = q->failed.status;
    if (st < 0)
        *failure = q->failed;
    q->failed.status = 0;
    return st;
}

int store_queue_put(struct store_queue *q, const char *name, struct buffer *bytes,
                    struct failure *failure)
{
    struct worker *w;
    CHECK(name[0] != '\0' && strlen(name) <= STORE_NAME_BYTES_MAX);
    pthread_mutex_lock(&q->lock);
    while ((w = find_idle(q, name)) == NULL)
        pthread_cond_wait(&q->changed, &q->lock);
    int st = take_failure(q, failure);
    if (st == 0 && !w->started) {
        w->queue = q;
        int err = pthread_create(&w->thread, NULL, work, w);
        w->started = err == 0;
        st = err == 0 ? 0 : failure_errno(failure, err, "can't start a thread to store", name);
    }
    if (st == 0) {
        strcpy(w->name, name);
        w->bytes = *bytes;
        *bytes = (struct buffer){0};
        pthread_cond_broadcast(&q->changed);
    }
    pthread_mutex_unlock(&q->lock);
    buffer_free(bytes);
    return st;
}

int store_queue_wait(struct store_queue *q, struct failure *failure)
{
    pthread_mutex_lock(&q->lock);
    for (size_t i = 0; i < STORE_QUEUE_WORKERS; i++)
        while (q->workers[i].name[0] != '\0')
            pthread_cond_wait(&q->changed, &q->lock);
    int st = take_failure(q, failure);
    pthread_mutex_unlock(&q->lock);
    return st;
}
