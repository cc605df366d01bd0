/* The arguments of XREAD and XREADGROUP, for their handler and for the loop that blocks.
 *
 * The handler is one try. It never blocks, and replies null if there is nothing. The loop puts
 * STREAM_READ_TRY in the place of BLOCK's number. Then a try that finds nothing replies with a
 * status line instead, which has a **mark** for each key, in the order of the keys:
 *
 *     XREAD BLOCK try STREAMS a b $ 7        +1700000000000-3 7-0
 *
 * A key has news once its last id is above its mark. The mark is never
 * below the stream's last id, so deleted entries end no wait. In later tries the mark's text takes
 * the place of `$`. A try that finds nothing writes nothing. */
#pragma once

#include "types/stream_id.h"

#define STREAM_READ_TRY "try"

struct stream_read {
    int first_key, keys; /* the id of the key at argv[i] is at argv[i + keys] */
    int group;           /* the index of its name, which the consumer's follows; 0: XREAD */
    int block;           /* the index of BLOCK's argument; 0: none */
    uint64_t block_ms;   /* 0: for ever; at most INT64_MAX */
    bool wants_marks;    /* that argument is STREAM_READ_TRY */
    uint64_t count;      /* entries for each key; UINT64_MAX: all */
    bool noack;
};

/* Returns NULL, or the text of the error; then *read has what came before it. It does not check
 * the ids. */
const char *stream_read_parse(const struct slice *argv, int argc, struct stream_read *read);

/* Whether these bytes of a reply are a line of marks. */
static inline bool stream_read_has_marks(struct slice reply)
{
    return reply.len > 0 && reply.data[0] == '+';
}

/* Takes the next mark off such a reply. false: there is no more. */
bool stream_read_take_mark(struct slice *reply, struct stream_id *ret_mark);
