/* A compact summary of what a client has read or written in a partition: the highest counter of
 * each actor. A replica with all dots up to these counters has what the client saw, or something
 * newer. So it may serve the client, whichever replica did before.
 *
 * 32 bits identify an actor, because actors are random and a partition has few. Beyond
 * SHOWN_ACTORS_MAX, the least recently advanced actor is dropped: its writes have had the most time
 * to reach all replicas.
 *
 * Encoding, in messages and in client tokens:
 *
 *   u8 n + 16 * flags | n x (u32 actor | varint counter)
 *
 * The most recently advanced actor comes first.
 *
 * The stamp is not in these bytes. A forwarded write carries it as the counter of a first actor 0
 * (shown_encode_stamped). */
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
    SHOWN_MORE = 1, /* the list is incomplete, so a majority has to answer */
    /* In a request: what a replica does if it can't find these writes. By default it proceeds. */
    SHOWN_FIRM = 2, /* it refuses */
    SHOWN_PASS = 4, /* it passes the request back, as another replica can be asked */
    /* In an answer, reusing the same bits: */
    SHOWN_LEVEL = 2, /* the replica was fully caught up within the last SHOWN_KEEP_US */
    SHOWN_HAS = 4,   /* the replica has all dots of the request */
};

struct shown { /* a zeroed one is empty */
    uint8_t flags, count;
    uint32_t actor[SHOWN_ACTORS_MAX];
    uint64_t counter[SHOWN_ACTORS_MAX];
    uint64_t stamp; /* the highest stamp of these writes; 0: unknown */
};

static inline bool shown_any(const struct shown *s)
{
    return s->count > 0 || (s->flags & SHOWN_MORE) != 0;
}

static inline bool shown_required(const struct shown *s)
{
    return (s->flags & (SHOWN_FIRM | SHOWN_PASS)) != 0;
}

/* Returns true if `s` did not cover the dot yet. */
bool shown_add(struct shown *s, struct dot dot);
void shown_raise(struct shown *s, uint64_t stamp);
bool shown_merge(struct shown *into, const struct shown *from);
/* Whether `a` covers all dots of `b`. */
bool shown_cover(const struct shown *a, const struct shown *b);
/* Whether the partition clock `seen` covers all dots of `s`. */
bool shown_within(const struct shown *s, const struct dots *seen);

void shown_encode(struct buffer *out, const struct shown *s);
/* Decodes from *bytes and advances it. Returns false if malformed. */
bool shown_decode(struct slice *bytes, struct shown *ret_shown);
/* These variants include the stamp, which may displace the last actor. */
void shown_encode_stamped(struct buffer *out, const struct shown *s);
bool shown_decode_stamped(struct slice *bytes, struct shown *ret_shown);
