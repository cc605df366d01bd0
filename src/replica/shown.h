/* What somebody was shown of a partition, or wrote there, in a few bytes: of each actor the highest
 * counter. A replica that has seen all dots up to those has what they saw, or something newer. So
 * it may answer them, whichever replica answered them before.
 *
 * Of an actor 32 bits are enough: actors are random, and a partition has few. Of more than
 * SHOWN_ACTORS_MAX actors the one that brought nothing new for the longest time is forgotten: its
 * writes have had that time to reach all replicas.
 *
 * Bytes, in messages and in tokens of clients:
 *
 *   u8 n + 16 * flags | n x (u32 actor | varint counter)
 *
 * those that brought something new last come first.
 *
 * The stamp is not in these bytes. A forwarded write carries it as the counter of a first actor 0
 * (shown_encode_stamped). Older builds parse that, and ignore what a write names. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"
#include "replica/dots.h"

#define SHOWN_ACTORS_MAX 8u
#define SHOWN_KEEP_US    60000000
#define SHOWN_BYTES_MAX  (1 + SHOWN_ACTORS_MAX * (4 + 10))

enum shown_flags {
    SHOWN_MORE = 1, /* there is more than is named: a majority has to answer */
    /* Of a request: what a replica does when it can't find what is named. By default it goes on. */
    SHOWN_FIRM = 2, /* it refuses */
    SHOWN_PASS = 4, /* it passes the request back, as another replica can be asked */
    /* Of an answer, in the same bits. */
    SHOWN_LEVEL = 2, /* less than SHOWN_KEEP_US ago the replica had all that the others had */
    SHOWN_HAS = 4,   /* the replica has all that the request named */
};

struct shown { /* a zeroed one is empty */
    uint8_t flags, count;
    uint32_t actor[SHOWN_ACTORS_MAX];
    uint64_t counter[SHOWN_ACTORS_MAX];
    uint64_t stamp; /* the highest of those writes; 0: not known */
};

static inline bool shown_any(const struct shown *s)
{
    return s->count > 0 || (s->flags & SHOWN_MORE) != 0;
}

static inline bool shown_required(const struct shown *s)
{
    return (s->flags & (SHOWN_FIRM | SHOWN_PASS)) != 0;
}

/* true: it is something new. */
bool shown_add(struct shown *s, struct dot dot);
void shown_raise(struct shown *s, uint64_t stamp);
bool shown_merge(struct shown *into, const struct shown *from);
/* All that b names is named by a. */
bool shown_cover(const struct shown *a, const struct shown *b);
/* Whether a replica that has seen these has all of it. */
bool shown_within(const struct shown *s, const struct dots *seen);

void shown_encode(struct buffer *out, const struct shown *s);
/* Takes it off *bytes; false: malformed. */
bool shown_decode(struct slice *bytes, struct shown *ret_shown);
/* The same with the stamp, which may take the place of the last actor. */
void shown_encode_stamped(struct buffer *out, const struct shown *s);
bool shown_decode_stamped(struct slice *bytes, struct shown *ret_shown);
