#include "host/committer.h"

#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "host/committer_private.h"
#include "host/disk_posix.h"
#include "host/log_file.h"
#include "net/os.h"
#include "net/thread.h"

/* Twice what a shard may have in its batch when it asks for room (BATCH_BYTES_MAX in shard.c). */
#define SHARE_BYTES_DEFAULT (UINT64_C(2) << 20)
/* Records up to this part of a segment don't get a segment of their own. */
#define SEGMENT_PART 4
#define ROOM_WAIT_MS 2000
/* What was promised and not written is given back at the turn's end. */
#define PROMISE_WAIT_MS 50
struct timespec committer_after_ms(uint64_t ms)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    t.tv_sec += (time_t)(ms / 1000);
    t.tv_nsec += (long)(ms % 1000) * 1000000;
    if (t.tv_nsec >= 1000000000) {
        t.tv_nsec -= 1000000000;
        t.tv_sec++;
    }
    return t;
}

/* Nothing may be acknowledged from here on. */
void committer_broken(struct committer *c, const char *what, int st)
{
    log_event(LOG_ERROR, "log_broken", "while=%s error=%s", what, status_text(st));
    if (c->options.broken == NULL) {
        log_file_wait();
        _exit(EXIT_LOG_BROKEN);
    }
    c->options.broken(c->options.ctx, st);
}

/* --- room; called with the lock --- */

/* What has to fit for the shard to get `bytes`, beside what all others have; *ret_record_bytes: the
 * largest record in it. log_room() for that record holds in whatever order they are appended. */
static uint64_t room_needed(const struct committer *c, unsigned shard, uint64_t bytes,
                            uint64_t *ret_record_bytes)
{
    uint64_t need = c->options.shards * c->options.share_bytes;
    uint64_t largest = c->small_bytes;
    for (unsigned i = 0; i < c->options.shards; i++) {
        uint64_t promised = i == shard ? bytes : c->promised[i];
        need += promised;
        largest = promised > largest ? promised : largest;
    }
    *ret_record_bytes = largest;
    return need;
}

static bool shares_fit(const struct committer *c)
{
    uint64_t record_bytes, need = room_needed(c, UINT_MAX, 0, &record_bytes);
    return log_room(c->log, record_bytes) >= need;
}

/* While a segment is lent to deletes, a new spare would take that space back from the flush that
 * frees the previous segment. So the log waits for that one until its own room runs low,
 * and even then while the flush is pending. */
bool committer_spare_wanted(const struct committer *c)
{
    if (c->oversize_bytes != 0)
        return true;
    if (!log_needs_spare(c->log) || c->flush_first)
        return false;
    if (c->lean != LOG_LEAN_LAST || c->waiting > 0)
        return true;
    uint64_t record_bytes, need = room_needed(c, UINT_MAX, 0, &record_bytes);
    return log_room(c->log, record_bytes) < need + log_segment_bytes(c->log) / SEGMENT_PART;
}

void committer_lend(struct committer *c)
{
    uint64_t record_bytes, need = room_needed(c, UINT_MAX, 0, &record_bytes);
    log_lend_spare(c->log, record_bytes, need);
}

/* --- what other threads may look at without the lock; called with it --- */

void committer_publish(struct committer *c)
{
    atomic_store_explicit(&c->end_lsn, log_end_lsn(c->log), memory_order_release);
    atomic_store_explicit(&c->data_lsn, log_data_lsn(c->log), memory_order_relaxed);
    /* Sequentially consistent, as is its load: a shard that goes to sleep sees it, or is woken. */
    if (committer_synced_lsn(c) != log_synced_lsn(c->log))
        atomic_store(&c->synced_lsn, log_synced_lsn(c->log));
    atomic_store_explicit(&c->small_fits, shares_fit(c), memory_order_relaxed);
    if (committer_spare_wanted(c))
        pthread_cond_signal(&c->keep_due);
}

/* --- appending --- */

/* For a record so large that it gets a segment of its own, one for all that is needed: one for the
 * record alone would never be enough. */
static void oversize_ask(struct committer *c, uint64_t record_bytes, uint64_t need)
{
    if (record_bytes > log_segment_bytes(c->log) / SEGMENT_PART &&
        log_spare_bytes_for(need) > log_segment_bytes(c->log) && c->oversize_bytes < need)
        c->oversize_bytes = need;
}

static bool spare_comes(const struct committer *c)
{
    return committer_spare_wanted(c) && !atomic_load(&c->disk_full);
}

/* There would be room, were it not for what is promised to others. */
static bool others_hold_it(const struct committer *c, unsigned shard, uint64_t bytes)
{
    uint64_t alone = c->options.shards * c->options.share_bytes + bytes, record_bytes;
    uint64_t need = room_needed(c, shard, bytes, &record_bytes);
    return need > alone &&
           log_room(c->log, bytes > c->small_bytes ? bytes : c->small_bytes) >= alone;
}

/* Waits until the room is there, the disk is found full, or too long has passed. Called with the
 * lock. */
static bool room_wait(struct committer *c, unsigned shard, uint64_t bytes)
{
    struct timespec until = committer_after_ms(ROOM_WAIT_MS),
                    until_given_back = committer_after_ms(PROMISE_WAIT_MS);
    bool late = false;
    c->lacks[shard] = ST_IO; /* if the log is broken */
    while (log_status(c->log) == 0) {
        uint64_t record_bytes, need = room_needed(c, shard, bytes, &record_bytes);
        if (log_room(c->log, record_bytes) >= need)
            return true;
        oversize_ask(c, bytes, need);
        pthread_cond_signal(&c->keep_due);
        bool comes = spare_comes(c);
        if (late || !(comes || others_hold_it(c, shard, bytes))) {
            c->oversize_bytes = 0; /* who still waits for one asks again */
            c->lacks[shard] = c->spare_error != 0 ? c->spare_error : late ? ST_AGAIN : ST_NOSPACE;
            return false;
        }
        const struct timespec *limit = comes ? &until : &until_given_back;
        late = pthread_cond_timedwait(&c->room_made, &c->lock, limit) != 0;
    }
    return false;
}

bool committer_room(struct committer *c, unsigned shard, uint64_t bytes)
{
    CHECK(shard < c->options.shards);
    bool small = bytes <= c->small_bytes;
    if (likely(small && c->promised[shard] == 0 &&
               (bytes == 0 || atomic_load_explicit(&c->small_fits, memory_order_relaxed))))
        return true;
    pthread_mutex_lock(&c->lock);
    bool gives_back = c->promised[shard] > 0;
    c->promised[shard] = 0;
    c->waiting++;
    bool enough = bytes == 0 || room_wait(c, shard, small ? 0 : bytes);
    c->waiting--;
    if (enough && !small)
        c->promised[shard] = bytes;
    committer_publish(c);
    if (gives_back)
        pthread_cond_broadcast(&c->room_made);
    pthread_mutex_unlock(&c->lock);
    return enough;
}

int committer_lack(const struct committer *c, unsigned shard)
{
    return c->lacks[shard];
}

/* The shard wrote so much of what it was promised. Called with the lock. */
static void promise_spend(struct committer *c, unsigned shard, uint64_t bytes)
{
    if (likely(c->promised[shard] == 0))
        return;
    c->promised[shard] -= bytes < c->promised[shard] ? bytes : c->promised[shard];
    pthread_cond_broadcast(&c->room_made);
}

/* What was promised does fit; this is for who appends without having asked. Called with the lock.
 */
static bool append_wait(struct committer *c, uint64_t bytes)
{
    struct timespec until = committer_after_ms(ROOM_WAIT_MS);
    while (log_status(c->log) == 0 && log_room(c->log, bytes) < bytes) {
        c->flush_first = false; /* this append must not fail */
        oversize_ask(c, bytes, bytes);
        pthread_cond_signal(&c->keep_due);
        if (!spare_comes(c) || pthread_cond_timedwait(&c->room_made, &c->lock, &until) != 0)
            return false;
    }
    return log_status(c->log) == 0;
}

int committer_append(struct committer *c, unsigned shard, struct log_batch *batch,
                     uint64_t *ret_end_lsn)
{
    CHECK(shard < c->options.shards);
    uint64_t bytes = log_batch_bytes(batch);
    pthread_mutex_lock(&c->lock);
    int st = log_append(c->log, batch, ret_end_lsn);
    c->waiting++;
    if (st == ST_NOSPACE && append_wait(c, bytes))
        st = log_append(c->log, batch, ret_end_lsn);
    c->waiting--;
    if (st == 0) {
        c->stats.appends++;
        promise_spend(c, shard, bytes);
        committer_publish(c);
        committer_sync_appended(c);
    }
    pthread_mutex_unlock(&c->lock);
    if (st != 0)
        committer_broken(c, "append",
                         st); /* what was executed can't be kept: nothing more is answered */
    return st;
}

bool committer_no_room(const struct committer *c)
{
    return atomic_load_explicit(&((struct committer *)(uintptr_t)c)->no_room, memory_order_relaxed);
}

bool committer_disk_full(const struct committer *c)
{
    return atomic_load_explicit(&((struct committer *)(uintptr_t)c)->disk_full,
                                memory_order_relaxed);
}

uint64_t committer_end_lsn(const struct committer *c)
{
    return atomic_load_explicit(&((struct committer *)(uintptr_t)c)->end_lsn, memory_order_acquire);
}

uint64_t committer_data_lsn(struct committer *c)
{
    return atomic_load_explicit(&c->data_lsn, memory_order_relaxed);
}

uint64_t committer_synced_lsn(const struct committer *c)
{
    return atomic_load(&c->synced_lsn);
}

void committer_stats(struct committer *c, struct committer_stats *ret_stats)
{
    pthread_mutex_lock(&c->lock);
    *ret_stats = c->stats;
    ret_stats->sync_us_now = c->syncing ? os_mono_us() - c->sync_begin_us : 0;
    ret_stats->start_lsn = log_start_lsn(c->log);
    ret_stats->end_lsn = log_end_lsn(c->log);
    ret_stats->synced_lsn = log_synced_lsn(c->log);
    pthread_mutex_unlock(&c->lock);
}

/* A name proves nothing here, since the next spare takes the first one that is free. */
bool committer_log_deleted(struct committer *c)
{
    struct stat info;
    pthread_mutex_lock(&c->lock);
    const struct disk_file *file = log_current_file(c->log);
    int fd = disk_posix_duplicate(file);
    pthread_mutex_unlock(&c->lock);
    if (fd < 0)
        return false;
    bool unlinked = fstat(fd, &info) == 0 && info.st_nlink == 0;
    close(fd);
    if (!unlinked)
        return false;
    pthread_mutex_lock(&c->lock); /* the log itself removes segments that it has left */
    bool current = file == log_current_file(c->log);
    pthread_mutex_unlock(&c->lock);
    return current;
}

/* --- life --- */

static void threads_stop(struct committer *c)
{
    pthread_mutex_lock(&c->lock);
    c->stopping = true;
    pthread_cond_broadcast(&c->sync_due);
    pthread_cond_broadcast(&c->keep_due);
    pthread_mutex_unlock(&c->lock);
    if (c->sync_started)
        pthread_join(c->sync_thread, NULL);
    if (c->keeper_started)
        pthread_join(c->keeper_thread, NULL);
}

static void committer_destroy(struct committer *c)
{
    log_free(c->log);
    pthread_cond_destroy(&c->sync_due);
    pthread_cond_destroy(&c->sync_ended);
    pthread_cond_destroy(&c->keep_due);
    pthread_cond_destroy(&c->room_made);
    pthread_mutex_destroy(&c->lock);
    free(c->promised);
    free(c->lacks);
    free(c);
}

unsigned committer_spares(unsigned shards, uint64_t segment_bytes)
{
    uint64_t useful_bytes = segment_bytes - SHARE_BYTES_DEFAULT; /* none holds more than that */
    uint64_t shares = (shards * SHARE_BYTES_DEFAULT + useful_bytes - 1) / useful_bytes;
    return (unsigned)shares + 1;
}

int committer_create(struct disk *disk, struct log *log, const struct committer_options *options,
                     struct committer **ret_committer)
{
    struct committer *c = mem_zalloc(sizeof(*c));
    c->options = *options;
    c->disk = disk;
    c->log = log;
    if (c->options.share_bytes == 0)
        c->options.share_bytes = SHARE_BYTES_DEFAULT;
    c->small_bytes = c->options.share_bytes / 2;
    c->promised = mem_zalloc((options->shards + 1) * sizeof(*c->promised));
    c->lacks = mem_zalloc((options->shards + 1) * sizeof(*c->lacks));
    pthread_mutex_init(&c->lock, NULL);
    thread_cond_init(&c->sync_due);
    thread_cond_init(&c->sync_ended);
    thread_cond_init(&c->keep_due);
    thread_cond_init(&c->room_made);
    committer_publish(c);
    int err = thread_start(&c->sync_thread, committer_sync_body, c);
    c->sync_started = err == 0;
    if (err == 0) {
        err = thread_start(&c->keeper_thread, committer_keeper_body, c);
        c->keeper_started = err == 0;
    }
    if (err != 0) {
        threads_stop(c);
        c->log = NULL; /* stays the caller's */
        committer_destroy(c);
        return status_from_errno(err);
    }
    *ret_committer = c;
    return 0;
}

int committer_close(struct committer *c)
{
    threads_stop(c);
    pthread_mutex_lock(&c->lock);
    int st = log_status(c->log);
    if (st == 0)
        st = log_close_mark(c->log);
    if (st == 0)
        st = committer_sync_rest(c);
    pthread_mutex_unlock(&c->lock);
    committer_destroy(c);
    return st;
}
