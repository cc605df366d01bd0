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
    pthread_mutex_t lock;      /* of all below that is not atomic */
    pthread_cond_t sync_due;   /* to the sync thread */
    pthread_cond_t sync_ended; /* to committer_sync() */
    pthread_cond_t keep_due;   /* to the keeper thread */
    pthread_cond_t room_made;  /* to committer_room(), committer_hold() */
    struct log *log;
    uint64_t small_bytes; /* records up to it are paid from the shard's share, without the lock */
    /* To each shard: bytes of one larger record. Written with the lock, by the shard's thread. */
    uint64_t *promised;
    int *lacks;       /* of each shard: committer_lack() */
    int spare_error;  /* of the last attempt to make one, or 0 */
    unsigned waiting; /* shards that wait for room */
    pthread_t sync_thread, keeper_thread;
    bool sync_started, keeper_started, stopping, sync_waits, sync_asked;
    bool sync_told;         /* `synced` is to be called after the next sync, whatever the policy */
    bool sync_handed;       /* a shard found a sync under way and left its own to the sync thread */
    bool syncing;           /* somebody does, without the lock */
    uint64_t sync_begin_us; /* when it began */
    uint64_t slow_said_us;  /* a slow one was told last; 0: never */
    unsigned slow_untold;   /* slow ones since */
    uint64_t sync_us_mean8; /* SYNC_MEAN_WEIGHT times the mean; 0: none yet */
    bool removing;          /* the keeper takes dead segments away */
    /* Reads under way without the lock, those that began before the last cut apart: what it made
     * dead stays until they have ended. */
    unsigned reads[2], reads_now;
    unsigned holds;
    enum log_lean lean, lean_told; /* asked for; the log knows */
    uint64_t truncate_lsn;         /* asked for, while held or not yet done */
    uint64_t oversize_bytes;       /* a record so large wants a segment of its own */
    struct committer_stats stats;
    _Atomic uint64_t end_lsn, data_lsn, synced_lsn;
    atomic_bool small_fits; /* there is room for all shares and promises */
    atomic_bool disk_full;
    atomic_bool no_room;    /* it is full; else it failed, and the next write finds that out */
    atomic_bool turn_syncs; /* a sync was asked for that the end of a shard's turn does */
};

struct timespec committer_after_ms(uint64_t ms); /* a deadline for the conditions */
void committer_broken(struct committer *c, const char *what, int st);

/* The two threads; their argument is the committer. */
void *committer_sync_body(void *argument);
void *committer_keeper_body(void *argument);

/* --- called with the lock --- */

void committer_publish(struct committer *c); /* updates the atomic fields */
bool committer_spare_wanted(const struct committer *c);
/* After an append: wakes the sync thread, if the next sync is up to it. */
void committer_sync_appended(struct committer *c);
/* Syncs the whole log, after the threads have ended. */
int committer_sync_rest(struct committer *c);
