/* The replica's end of a replication link. A thread of its own copies the snapshot and then the
 * stream to temporary files, so the source buffers nothing while Torc is slow or down.
 *
 * After a broken connection the stream continues at its next byte; an incomplete snapshot is
 * requested again. The receiver fails if the source can't continue. It never takes a second
 * snapshot, which could be that of a source that has restarted empty.
 *
 * The stream's last byte is not acknowledged, because FAILOVER promotes the first replica that has
 * all of it. WAIT and WAITAOF don't need that byte: they append a GETACK to the stream. SHUTDOWN
 * does wait for it, hence `final`. */
#pragma once

#include <pthread.h>

#include "client/args.h"
#include "transfer/follow/psync.h"
#include "transfer/temp_file.h"

struct receiver {
    const struct args *args;
    const struct address_url *url;

    /* Replication offsets, set by the caller: */
    _Atomic uint64_t applied;
    _Atomic uint64_t synced; /* what Torc has on disk */
    _Atomic uint64_t final;  /* the source is shutting down, and its stream ends here */

    /* Set by the thread: */
    _Atomic bool is_accepted;  /* the source has announced a snapshot */
    _Atomic bool has_snapshot; /* from then on, the next two belong to the caller */
    struct temp_file snapshot;
    uint64_t snapshot_offset;
    struct temp_file stream; /* what follows snapshot_offset */
    _Atomic bool is_connected;
    _Atomic bool has_failed; /* the stream is final, and `failure` says why */
    struct failure failure;

    /* Private: */
    pthread_t thread;
    int asked_fd, answered_fd; /* eventfds: they wake the caller, and the thread */
    _Atomic bool is_running;
    _Atomic bool must_reconnect;
    char id[PSYNC_ID_BYTES + 1];
    unsigned snapshots; /* that the source has begun */
};

/* `args` and `url` are set, and all else is zero. */
int receiver_start(struct receiver *r, struct failure *failure);
void receiver_stop(struct receiver *r); /* also if it has not started */

/* Returns true as soon as the source asks for an acknowledgement, and false after wait_ms or a
 * signal. */
bool receiver_wait(struct receiver *r, int wait_ms);
/* Sends the offsets now, and not at the next interval. */
void receiver_acknowledge(struct receiver *r);
/* Resets `final`, and reconnects: a source never lowers the acknowledged offset of a link. */
void receiver_retract_final(struct receiver *r);
