/* The arguments of XREAD and XREADGROUP, for their handler and for the blocking loop.
 *
 * The handler makes one attempt. It never blocks, and replies null if there is nothing to read.
 * The loop replaces BLOCK's timeout with STREAM_READ_TRY. An attempt that finds nothing then
 * replies with a status line instead, which has a **mark** (a stream id) for each key, in order:
 *
 *     XREAD BLOCK try STREAMS a b $ 7        +1700000000000-3 7-0
 *
 * A key has new entries once its last id is above its mark. The mark is never below the stream's
 * last id, so deleted entries wake no waiter. Later attempts use the mark instead of `$`. An
 * attempt that finds nothing writes nothing. */
#pragma once

#include "types/stream_id.h"

#define STREAM_READ_TRY "try"

struct stream_read {
    int first_key, keys; /* the id of the key at argv[i] is at argv[i + keys] */
    int group;           /* index of the group name, followed by the consumer name; 0: XREAD */
    int block;           /* the index of BLOCK's argument; 0: none */
    uint64_t block_ms;   /* 0: no timeout; at most INT64_MAX */
    bool wants_marks;    /* BLOCK's argument is STREAM_READ_TRY */
    uint64_t count;      /* entries for each key; UINT64_MAX: all */
    bool noack;
    bool unbalanced; /* the error is that a key lacks its id */
};

/* Returns NULL, or the error text. After an error, *read has the options parsed so far. Does not
 * check the ids. */
const char *stream_read_parse(const struct slice *argv, int argc, struct stream_read *read);

/* Whether these bytes of a reply are a line of marks. */
static inline bool stream_read_has_marks(struct slice reply)
{
    return reply.len > 0 && reply.data[0] == '+';
}

/* Consumes the next mark from a line of marks. Returns false at the end. */
bool stream_read_take_mark(struct slice *reply, struct stream_id *ret_mark);
