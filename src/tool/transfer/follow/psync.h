/* Parses what a Redis or Valkey sends in reply to PSYNC. It does no I/O.
 *
 *   +FULLRESYNC id offset | $length | snapshot | stream         a snapshot from its disk
 *   +FULLRESYNC id offset | $EOF:mark | snapshot mark | stream  a diskless one
 *   +CONTINUE [id] | stream
 *   -error
 *
 * Empty lines before the first two lines are keepalives. After a mark the server waits for REPLCONF
 * ACK, so the mark ends a portion of the input. It is passed on with the snapshot. */
#pragma once

#include "base/slice.h"

#define PSYNC_ID_BYTES   40 /* also of a mark */
#define PSYNC_LINE_BYTES 256

enum psync_stage { PSYNC_REPLY, PSYNC_LENGTH, PSYNC_SNAPSHOT, PSYNC_STREAM };

struct psync { /* all zero at first */
    enum psync_stage stage;
    bool is_full;
    char id[PSYNC_ID_BYTES + 1]; /* of the replication history; "": not sent */
    int64_t offset;              /* of the snapshot in that history */
    char line[PSYNC_LINE_BYTES]; /* the latest one, cut if it is longer */
    size_t line_bytes;
    uint64_t snapshot_bytes_left; /* 0: it ends with the mark in `line` */
    char tail[PSYNC_ID_BYTES];    /* the snapshot's latest bytes */
};

/* Splits the next portion of the input. Returns ST_DENIED for an error reply, and ST_PROTOCOL for a
 * malformed line. Either is in `line`. */
int psync_take(struct psync *p, struct slice in, struct slice *ret_snapshot,
               struct slice *ret_stream);
