/* The keeper thread makes spare segments, and removes truncated ones once nothing reads them. */
#include "host/committer_keeper.h"

#include <inttypes.h>

#include "base/check.h"
#include "base/logger.h"
#include "base/status.h"
#include "host/committer_private.h"
#include "net/thread.h"

#define DISK_RETRY_MS 1000

static void disk_full_set(struct committer *c, bool full)
{
    if (!full)
        atomic_store(&c->no_room, false);
    if (atomic_exchange(&c->disk_full, full) == full)
        return;
    if (full && !c->full_logged) {
        c->full_logged = true;
        log_event(LOG_ERROR, "disk_full", "writes=refused");
    }
    pthread_cond_broadcast(&c->room_made);
}

void committer_report_room(struct committer *c)
{
    pthread_mutex_lock(&c->lock);
    if (c->full_logged && !atomic_load(&c->disk_full)) {
        c->full_logged = false;
        log_event(LOG_NOTICE, "disk_room_again", "writes=accepted");
    }
    pthread_mutex_unlock(&c->lock);
}

/* Creates one spare segment, releasing the lock meanwhile. Returns false on a disk error. */
static bool spare_make(struct committer *c)
{
    uint64_t bytes = log_segment_bytes(c->log);
    if (c->oversize_bytes != 0)
        bytes = log_spare_bytes_for(c->oversize_bytes);
    struct log_spare *spare = NULL;
    pthread_mutex_unlock(&c->lock);
    int st = log_spare_create(c->disk, bytes, &spare);
    pthread_mutex_lock(&c->lock);
    c->spare_error = st;
    if (st < 0) {
        if (st != ST_NOSPACE)
            log_event(LOG_ERROR, "log_segment_not_made", "bytes=%" PRIu64 " error=%s", bytes,
                      status_text(st));
        /* Set no_room only if the log lacks a regular spare. Otherwise it continues with its other
         * segments, and recycles them after a flush. An oversize segment may be unavailable for
         * long. */
        bool no_room =
            st == ST_NOSPACE && bytes == log_segment_bytes(c->log) && log_lacks_spare(c->log);
        atomic_store(&c->no_room, no_room);
        if (no_room && c->options.full != NULL)
            c->options.full(c->options.ctx);
        disk_full_set(c, true);
        return false;
    }
    if (bytes > log_segment_bytes(c->log))
        c->oversize_bytes = 0;
    log_spare_add(c->log, spare);
    disk_full_set(c, false);
    committer_publish(c);
    pthread_cond_broadcast(&c->room_made);
    return true;
}

/* Removes or recycles dead segments one at a time, releasing the lock for each. */
static void dead_remove(struct committer *c)
{
    struct log_spare *dead;
    bool recycle;
    while ((dead = log_take_dead(c->log, &recycle)) != NULL) {
        pthread_mutex_unlock(&c->lock);
        int st = recycle ? log_spare_recycle(dead) : log_spare_remove(dead);
        pthread_mutex_lock(&c->lock);
        if (st < 0) {
            log_break(c->log, st);
            committer_broken(c, "truncate", st);
            return;
        }
        c->spare_error = 0;
        if (recycle)
            log_spare_add(c->log, dead);
        else
            disk_full_set(c, false); /* space was freed, so retry now */
        committer_publish(c);
        pthread_cond_broadcast(&c->room_made);
    }
}

/* Waits for reads that began before the truncation, since they may use dead segments. */
static void reads_wait(struct committer *c)
{
    unsigned before = c->reads_now;
    c->reads_now = 1 - before;
    while (c->reads[before] > 0)
        pthread_cond_wait(&c->keep_due, &c->lock);
}

void *committer_keeper_body(void *argument)
{
    struct committer *c = argument;
    thread_name("torc-keeper");
    pthread_mutex_lock(&c->lock);
    while (!c->stopping && log_status(c->log) == 0) {
        bool leaner = c->lean > c->lean_told;
        if ((c->truncate_lsn > log_start_lsn(c->log) || leaner) && c->holds == 0) {
            log_truncate(c->log, c->truncate_lsn);
            log_lean(c->log, c->lean);
            if (leaner && c->lean == LOG_LEAN_LAST)
                committer_lend(c);
            c->lean_told = c->lean;
            c->truncate_lsn = 0;
            committer_publish(c);
            c->removing = true;
            reads_wait(c);
            dead_remove(c);
            c->removing = false;
            pthread_cond_broadcast(&c->room_made);
            continue;
        }
        if (!committer_spare_wanted(c))
            disk_full_set(c, false); /* wakes waiting writers */
        else if (spare_make(c))
            continue;
        if (atomic_load(&c->disk_full)) {
            struct timespec until = committer_after_ms(DISK_RETRY_MS);
            pthread_cond_timedwait(&c->keep_due, &c->lock, &until);
        } else {
            pthread_cond_wait(&c->keep_due, &c->lock);
        }
    }
    pthread_mutex_unlock(&c->lock);
    return NULL;
}

void committer_truncate(struct committer *c, uint64_t lsn)
{
    pthread_mutex_lock(&c->lock);
    if (lsn > c->truncate_lsn)
        c->truncate_lsn = lsn;
    pthread_cond_signal(&c->keep_due);
    pthread_mutex_unlock(&c->lock);
}

void committer_lean(struct committer *c, enum log_lean lean)
{
    pthread_mutex_lock(&c->lock);
    if (lean > c->lean_told || lean < c->lean)
        pthread_cond_signal(&c->keep_due);
    c->lean = lean;
    pthread_mutex_unlock(&c->lock);
}

void committer_flush_first(struct committer *c, bool first)
{
    pthread_mutex_lock(&c->lock);
    if (c->flush_first && !first)
        pthread_cond_signal(&c->keep_due);
    c->flush_first = first;
    pthread_mutex_unlock(&c->lock);
}

void committer_hold(struct committer *c)
{
    pthread_mutex_lock(&c->lock);
    c->holds++;
    while (c->removing) /* a caller that copies segments must not see a partial removal */
        pthread_cond_wait(&c->room_made, &c->lock);
    pthread_mutex_unlock(&c->lock);
}

void committer_unhold(struct committer *c)
{
    pthread_mutex_lock(&c->lock);
    CHECK(c->holds > 0);
    c->holds--;
    pthread_cond_signal(&c->keep_due);
    pthread_mutex_unlock(&c->lock);
}

int committer_read(struct committer *c, uint64_t lsn, struct buffer *scratch,
                   struct log_record *ret_record)
{
    struct log_read read;
    pthread_mutex_lock(&c->lock);
    unsigned *reads = &c->reads[c->reads_now];
    int st = log_read_begin(c->log, lsn, &read);
    if (st == 0) {
        ++*reads;
        pthread_mutex_unlock(&c->lock);
        st = log_read_run(&read, scratch, ret_record);
        pthread_mutex_lock(&c->lock);
        if (--*reads == 0)
            pthread_cond_signal(&c->keep_due);
    }
    pthread_mutex_unlock(&c->lock);
    return st;
}
