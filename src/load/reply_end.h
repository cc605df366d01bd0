/* Finds where replies end in a stream of RESP2, for who wants to know that they came and not what
 * is in them. Bytes come in any portions; those of strings are passed over without a look. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define REPLY_ERROR_BYTES 160
#define REPLY_LINE_BYTES  1024 /* a longer one is no reply that anybody asked for */

enum reply_state {
    REPLY_MORE,  /* all was looked at; give what is left over again, with more behind it */
    REPLY_ENDED, /* one reply is complete: `nil` and `error` tell of it */
    REPLY_BROKEN /* that is no reply */
};

/* Zeroed: at the start of a reply. */
struct reply_end {
    bool begun;
    uint64_t left;         /* replies still to come: this one, or elements of arrays in it */
    uint64_t bytes;        /* of a string, still to pass over */
    uint64_t string_bytes; /* of a reply that is one string */
    bool nil;              /* the reply as a whole */
    char error[REPLY_ERROR_BYTES + 1]; /* the first error in it, cut; "": none */
};

/* Looks at the bytes up to the end of one reply; *ret_used of them are done with. */
enum reply_state reply_end_look(struct reply_end *reply, const uint8_t *data, size_t len,
                                size_t *ret_used);
/* For the next one. */
void reply_end_reset(struct reply_end *reply);
