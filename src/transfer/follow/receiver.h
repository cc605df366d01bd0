/* The replica's end of a replication link. A thread of its own copies the snapshot and then the
 * stream to temporary files, so the source buffers nothing while Torc is slow or down.
 *
 * After a broken connection the stream continues at its next byte; an incomplete snapshot is
 * requested again. The receiver fails if the source can't continue. It never takes a second
 * snapshot, which could be that of a source that has restarted empty. */
#pragma once

#include <pthread.h>

#include "client/args.h"
#include "transfer/follow/psync.h"
#include "transfer/temp_file.h"

struct receiver {
    const struct args *args;
    const struct address_url *url;
    _Atomic uint64_t applied; /* the replication offset that is acknowledged to the source */

    /* Set by the thread: */
    _Atomic bool has_snapshot; /* from then on, the next two belong to the caller */
    struct temp_file snapshot;
    uint64_t snapshot_offset;
    struct temp_file stream; /* what follows snapshot_offset */
    _Atomic bool is_connected;
    _Atomic bool has_failed; /* the stream is final, and `failure` says why */
    struct failure failure;

    /* Private: */
    pthread_t thread;
    _Atomic bool is_running;
    char id[PSYNC_ID_BYTES + 1];
    unsigned snapshots; /* that the source has begun */
};

/* `args` and `url` are set, and all else is zero. */
int receiver_start(struct receiver *r, struct failure *failure);
void receiver_stop(struct receiver *r); /* also if it has not started */
