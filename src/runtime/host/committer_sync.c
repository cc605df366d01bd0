/* Syncs the commit log: on the sync thread, or on a shard's thread if the disk is fast. */
#include <inttypes.h>

#include "base/check.h"
#include "base/logger.h"
#include "host/committer_private.h"
#include "net/os.h"
#include "net/thread.h"

#define SYNC_EVERY_MS 1000
/* If syncs are faster than this, the writing shard does them itself (committer_turn_ended()). */
#define SYNC_QUICK_US     1000
#define SYNC_SLOW_US      1000000  /* a slower sync is logged */
#define SYNC_SLOW_SAID_US 10000000 /* minimum interval between log lines about slow syncs */
#define SYNC_MEAN_WEIGHT  8        /* a sample's weight in the moving average is 1 / this */
/* A larger sync is slow on any disk. It is left to the sync thread, and excluded from the mean. */
#define SYNC_QUICK_BYTES (256u << 10)
/* This many unsynced bytes suggest that the CPU is the bottleneck, not the sync latency. */
#define SYNC_MANY_BYTES 2000

static bool unsynced(const struct committer *c)
{
    return log_synced_lsn(c->log) < log_end_lsn(c->log);
}

/* Logs slow syncs, since they explain lost leaderships and stalled writes. */
static void sync_slow(struct committer *c, uint64_t now_us, uint64_t took_us, uint64_t bytes)
{
    c->slow_untold++;
    if (c->slow_said_us != 0 && now_us < c->slow_said_us + SYNC_SLOW_SAID_US)
        return;
    log_event(LOG_WARNING, "log_sync_slow", "ms=%" PRIu64 " bytes=%" PRIu64 " count=%u",
              took_us / 1000, bytes, c->slow_untold);
    c->slow_said_us = now_us;
    c->slow_untold = 0;
}

static void sync_took(struct committer *c, uint64_t took_us, uint64_t bytes)
{
    if (took_us >= SYNC_SLOW_US)
        sync_slow(c, c->sync_begin_us + took_us, took_us, bytes);
    c->stats.syncs++;
    c->stats.sync_us_total += took_us;
    if (took_us > c->stats.sync_us_max)
        c->stats.sync_us_max = took_us;
    if (bytes > SYNC_QUICK_BYTES)
        return;
    if (c->sync_us_mean8 == 0)
        c->sync_us_mean8 = took_us * SYNC_MEAN_WEIGHT;
    else
        c->sync_us_mean8 += took_us - c->sync_us_mean8 / SYNC_MEAN_WEIGHT;
}

/* Runs one sync, releasing the lock meanwhile. */
static void sync_once(struct committer *c)
{
    struct log_sync sync;
    CHECK(!c->syncing);
    if (!log_sync_begin(c->log, &sync))
        return;
    uint64_t bytes = sync.target_lsn - log_synced_lsn(c->log);
    bool told = c->sync_told;
    c->sync_told = false;
    c->sync_handed = false; /* this sync covers all requests so far */
    c->syncing = true;
    c->sync_begin_us = os_mono_us();
    pthread_mutex_unlock(&c->lock);
    uint64_t begin_us = c->sync_begin_us;
    int st = log_sync_run(&sync);
    if (st == 0)
        synced_file_write(c->options.synced_file, sync.target_lsn);
    uint64_t took_us = os_mono_us() - begin_us;
    pthread_mutex_lock(&c->lock);
    c->syncing = false;
    st = log_sync_end(c->log, &sync, st);
    if (st < 0) {
        committer_broken(c, "sync", st);
        return;
    }
    sync_took(c, took_us, bytes);
    committer_publish(c);
    pthread_cond_broadcast(&c->sync_ended);
    if (c->sync_told && !unsynced(c)) { /* this sync covers a request made meanwhile */
        c->sync_told = false;
        told = true;
    }
    if ((c->options.policy == FSYNC_ALWAYS || told) && c->options.synced != NULL)
        c->options.synced(c->options.ctx);
}

/* Whether the pending sync is quick enough for a shard to do itself. */
static bool sync_quick(const struct committer *c)
{
    return c->sync_us_mean8 != 0 && c->sync_us_mean8 < SYNC_QUICK_US * SYNC_MEAN_WEIGHT &&
           log_end_lsn(c->log) - log_synced_lsn(c->log) <= SYNC_QUICK_BYTES;
}

/* Sleeps until the sync thread has work. Returns false on shutdown. */
static bool sync_wait(struct committer *c, uint64_t *next_us)
{
    while (!c->stopping) {
        bool always = c->options.policy == FSYNC_ALWAYS && !sync_quick(c);
        if (!c->syncing && (c->sync_asked || (unsynced(c) && (c->sync_handed || always))))
            return true;
        c->sync_waits = true;
        if (c->options.policy == FSYNC_EVERYSEC) {
            uint64_t now_us = os_mono_us();
            if (now_us >= *next_us && c->syncing) /* a shard is syncing */
                *next_us = now_us + SYNC_EVERY_MS * 1000;
            if (now_us >= *next_us) {
                *next_us = now_us + SYNC_EVERY_MS * 1000;
                c->sync_waits = false;
                return true;
            }
            struct timespec until = committer_after_ms((*next_us - now_us) / 1000 + 1);
            pthread_cond_timedwait(&c->sync_due, &c->lock, &until);
        } else {
            pthread_cond_wait(&c->sync_due, &c->lock);
        }
        c->sync_waits = false;
    }
    return false;
}

void *committer_sync_body(void *argument)
{
    struct committer *c = argument;
    uint64_t next_us = os_mono_us() + SYNC_EVERY_MS * 1000;
    thread_name("torc-sync");
    pthread_mutex_lock(&c->lock);
    while (sync_wait(c, &next_us) && log_status(c->log) == 0) {
        c->sync_asked = false;
        c->sync_handed = false;
        if (unsynced(c)) {
            sync_once(c);
        } else if (c->sync_told) { /* already synced */
            c->sync_told = false;
            if (c->options.synced != NULL)
                c->options.synced(c->options.ctx);
        } else if (log_mark(c->log) < 0) { /* idle: record the synced position */
            committer_broken(c, "mark", log_status(c->log));
        }
        committer_publish(c);
        pthread_cond_broadcast(&c->sync_ended);
    }
    pthread_mutex_unlock(&c->lock);
    return NULL;
}

static void sync_thread_wake(struct committer *c)
{
    if (!c->sync_waits)
        return;
    c->sync_waits = false;
    pthread_cond_signal(&c->sync_due);
}

bool committer_turn_syncs(struct committer *c)
{
    bool asked = atomic_load_explicit(&c->turn_syncs, memory_order_relaxed);
    return (c->options.policy == FSYNC_ALWAYS || asked) &&
           committer_synced_lsn(c) < committer_end_lsn(c);
}

void committer_turn_ended(struct committer *c)
{
    if (!committer_turn_syncs(c))
        return;
    pthread_mutex_lock(&c->lock);
    atomic_store_explicit(&c->turn_syncs, false, memory_order_relaxed);
    if (sync_quick(c) && !c->syncing && unsynced(c) && log_status(c->log) == 0) {
        sync_once(c);
        if (c->sync_asked || c->sync_handed)
            sync_thread_wake(c);
    } else if (unsynced(c)) {
        c->sync_handed = true;
        sync_thread_wake(c);
    }
    pthread_mutex_unlock(&c->lock);
}

void committer_hand_over(struct committer *c)
{
    pthread_mutex_lock(&c->lock);
    c->sync_handed = true;
    sync_thread_wake(c);
    pthread_mutex_unlock(&c->lock);
}

int committer_sync(struct committer *c)
{
    pthread_mutex_lock(&c->lock);
    uint64_t target_lsn = log_end_lsn(c->log);
    while (log_status(c->log) == 0 && log_synced_lsn(c->log) < target_lsn) {
        c->sync_asked = true;
        pthread_cond_signal(&c->sync_due);
        pthread_cond_wait(&c->sync_ended, &c->lock);
    }
    int st = log_status(c->log);
    pthread_mutex_unlock(&c->lock);
    return st;
}

void committer_sync_soon(struct committer *c)
{
    pthread_mutex_lock(&c->lock);
    c->sync_told = true;
    bool many = log_end_lsn(c->log) - log_synced_lsn(c->log) >= SYNC_MANY_BYTES;
    if (many && sync_quick(c) && !c->syncing) {
        atomic_store_explicit(&c->turn_syncs, true, memory_order_relaxed);
    } else {
        c->sync_asked = true;
        pthread_cond_signal(&c->sync_due);
    }
    pthread_mutex_unlock(&c->lock);
}

void committer_sync_appended(struct committer *c)
{
    if (c->options.policy == FSYNC_ALWAYS && !sync_quick(c))
        sync_thread_wake(c);
}

int committer_sync_rest(struct committer *c)
{
    int st = 0;
    while (st == 0 && unsynced(c)) {
        sync_once(c);
        st = log_status(c->log);
    }
    return st;
}
