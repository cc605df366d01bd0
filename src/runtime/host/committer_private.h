/* The committer's state, shared by:
 *
 *   committer.c         reserves space for shards, and appends their batches
 *   committer_sync.c    syncs the log, on the sync thread or on a shard's
 *   committer_keeper.c  the keeper thread: makes spare segments, and removes truncated ones */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <time.h>

#include "host/committer.h"

struct committer {
    struct committer_options options;
    struct disk *disk;
    pthread_mutex_t lock;      /* guards all non-atomic fields below */
    pthread_cond_t sync_due;   /* wakes the sync thread */
    pthread_cond_t sync_ended; /* wakes committer_sync() */
    pthread_cond_t keep_due;   /* wakes the keeper thread */
    pthread_cond_t room_made;  /* wakes committer_room() and committer_hold() */
    struct log *log;
    uint64_t small_bytes; /* records up to this size use the shard's share, without the lock */
    /* Per shard: bytes reserved for one larger record. The shard's thread writes it under the
     * lock. */
    uint64_t *promised;
    int *lacks;       /* per shard: the result for committer_lack() */
    int spare_error;  /* status of the last attempt to create a spare segment */
    unsigned waiting; /* shards waiting for log space */
    pthread_t sync_thread, keeper_thread;
    bool sync_started, keeper_started, stopping, sync_waits, sync_asked;
    bool sync_told;         /* call options.synced after the next sync, whatever the policy */
    bool sync_handed;       /* a shard found a sync under way and left its own to the sync thread */
    bool syncing;           /* a thread is syncing, with the lock released */
    uint64_t sync_begin_us; /* when the running sync began */
    uint64_t slow_said_us;  /* when a slow sync was last logged; 0: never */
    unsigned slow_untold;   /* slow syncs not logged yet */
    uint64_t sync_us_mean8; /* SYNC_MEAN_WEIGHT times the mean sync time; 0: no sample */
    bool removing;          /* the keeper is removing dead segments */
    /* Counts of reads running without the lock. reads[reads_now] began after the last truncation.
     * Dead segments stay until the other count is 0. */
    unsigned reads[2], reads_now;
    unsigned holds;
    enum log_lean lean, lean_told; /* requested; last passed to log_lean() */
    bool flush_first;              /* committer_flush_first() */
    bool full_logged;              /* `disk_full`, and no `disk_room_again` since */
    uint64_t truncate_lsn;         /* a requested truncation that is still pending */
    uint64_t oversize_bytes;       /* size of a record that needs its own segment */
    struct committer_stats stats;
    _Atomic uint64_t end_lsn, data_lsn, synced_lsn;
    atomic_bool small_fits; /* the log has space for all shares and reservations */
    atomic_bool disk_full;
    /* disk_full is due to lack of space, not to a fault that the next write will hit */
    atomic_bool no_room;
    atomic_bool turn_syncs; /* a requested sync is left to the end of a shard's turn */
};

struct timespec committer_after_ms(uint64_t ms); /* a deadline for timed waits */
void committer_broken(struct committer *c, const char *what, int st);

/* The two threads; their argument is the committer. */
void *committer_sync_body(void *argument);
void *committer_keeper_body(void *argument);

/* --- called with the lock --- */

void committer_publish(struct committer *c); /* updates the atomic fields */
bool committer_spare_wanted(const struct committer *c);
/* Frees a spare for LOG_LEAN_LAST, also if the log has just used up the one that was kept for it.
 */
void committer_lend(struct committer *c);
/* After an append: wakes the sync thread if it has to do the next sync. */
void committer_sync_appended(struct committer *c);
/* Syncs the whole log, after the threads have ended. */
int committer_sync_rest(struct committer *c);
