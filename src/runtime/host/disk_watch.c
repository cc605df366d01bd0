#include "host/disk_watch.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>

#include "base/mem.h"
#include "base/status.h"
#include "net/os.h"
#include "net/thread.h"

struct disk_watch {
    struct disk_watch_options options;
    pthread_t thread;
    pthread_mutex_t lock; /* guards the next three fields */
    pthread_cond_t changed;
    bool stopping, asked;
    _Atomic uint64_t probes; /* counts probe starts and ends, so it is odd during a probe */
    atomic_bool hung;
    /* Owned by the thread that calls disk_watch_look(). */
    uint64_t seen, looked_ms;
    unsigned waits_ms;
};

static void probe(struct disk_watch *w)
{
    uint64_t begin_ms = os_mono_ms();
    atomic_fetch_add(&w->probes, 1);
    w->options.probe(w->options.ctx);
    atomic_fetch_add(&w->probes, 1);
    if (os_mono_ms() - begin_ms < DISK_WATCH_WELL_MS)
        atomic_store(&w->hung, false);
}

static void *body(void *argument)
{
    struct disk_watch *w = argument;
    uint64_t synced = w->options.synced(w->options.ctx);
    thread_name("torc-probe");
    pthread_mutex_lock(&w->lock);
    while (!w->stopping) {
        struct timespec until;
        clock_gettime(CLOCK_MONOTONIC, &until);
        until.tv_sec += DISK_WATCH_PROBE_MS / 1000;
        if (!w->asked)
            pthread_cond_timedwait(&w->changed, &w->lock, &until);
        uint64_t now = w->options.synced(w->options.ctx);
        bool answered = now != synced && !atomic_load(&w->hung) && !w->asked;
        synced = now;
        w->asked = false;
        if (w->stopping || answered)
            continue;
        pthread_mutex_unlock(&w->lock);
        probe(w);
        pthread_mutex_lock(&w->lock);
    }
    pthread_mutex_unlock(&w->lock);
    return NULL;
}

void disk_watch_ask(struct disk_watch *w)
{
    pthread_mutex_lock(&w->lock);
    w->asked = true;
    pthread_cond_signal(&w->changed);
    pthread_mutex_unlock(&w->lock);
}

bool disk_watch_look(struct disk_watch *w, uint64_t now_ms, unsigned *ret_waits_ms)
{
    uint64_t probes = atomic_load(&w->probes), passed_ms = now_ms - w->looked_ms;
    bool same = probes % 2 == 1 && probes == w->seen;
    if (passed_ms > 2 * DISK_WATCH_LOOK_MS)
        passed_ms = 2 * DISK_WATCH_LOOK_MS;
    w->waits_ms = same ? w->waits_ms + (unsigned)passed_ms : 0;
    w->seen = probes;
    w->looked_ms = now_ms;
    if (w->waits_ms >= DISK_WATCH_HUNG_MS)
        atomic_store(&w->hung, true);
    *ret_waits_ms = w->waits_ms;
    return atomic_load(&w->hung);
}

static void destroy(struct disk_watch *w)
{
    pthread_mutex_destroy(&w->lock);
    pthread_cond_destroy(&w->changed);
    free(w);
}

int disk_watch_create(const struct disk_watch_options *options, struct disk_watch **ret_watch)
{
    struct disk_watch *w = mem_zalloc(sizeof(*w));
    w->options = *options;
    w->looked_ms = os_mono_ms();
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_mutex_init(&w->lock, NULL);
    pthread_cond_init(&w->changed, &attributes);
    pthread_condattr_destroy(&attributes);
    int err = thread_start(&w->thread, body, w);
    if (err != 0) {
        destroy(w);
        return status_from_errno(err);
    }
    *ret_watch = w;
    return 0;
}

void disk_watch_free(struct disk_watch *w)
{
    if (w == NULL)
        return;
    pthread_mutex_lock(&w->lock);
    w->stopping = true;
    pthread_cond_signal(&w->changed);
    pthread_mutex_unlock(&w->lock);
    pthread_join(w->thread, NULL);
    destroy(w);
}
