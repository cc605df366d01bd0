/* Finds where replies end in a RESP2 stream, for callers that don't need their contents. Input may
 * arrive in chunks of any size. String contents are skipped. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define REPLY_ERROR_BYTES 160
#define REPLY_LINE_BYTES  1024 /* a longer line is a protocol error */

enum reply_state {
    REPLY_MORE,  /* incomplete: call again with the unused bytes, followed by new ones */
    REPLY_ENDED, /* one reply is complete: `nil` and `error` describe it */
    REPLY_BROKEN /* the bytes are not a valid reply */
};

/* All zero at the start of a reply. */
struct reply_end {
    bool begun;
    uint64_t left;         /* values still to come: the reply itself, or nested array elements */
    uint64_t bytes;        /* bytes of the current string left to skip */
    uint64_t string_bytes; /* the length, if the reply is a single string */
    bool nil;              /* the whole reply is nil */
    char error[REPLY_ERROR_BYTES + 1]; /* the reply's first error, truncated; "": none */
};

/* Scans at most to the end of one reply. *ret_used: the bytes consumed. */
enum reply_state reply_end_look(struct reply_end *reply, const uint8_t *data, size_t len,
                                size_t *ret_used);
/* Prepares for the next reply. */
void reply_end_reset(struct reply_end *reply);
