/* The dots that a replica has seen: its partition clock.
 *
 * A dot (actor, counter) names one write to a partition. Counters of an actor are dense, from 1, so
 * for each actor it is enough to keep the counter up to which all were seen, and the ranges beyond.
 * A healthy partition with three replicas takes about 60 bytes.
 *
 * All of quorum replication rests on one rule: a dot is in here only if the replica holds the
 * record of that write, or one that beat it, or it was purged everywhere. So a clock that is too
 * small costs traffic; one that is too large loses data. Whatever can't be kept is therefore
 * forgotten.
 *
 * Encoded, the same on disk and between nodes (little endian; varint = LEB128, shortest form):
 *
 *   u8 format 1 | varint n | n x (u64 actor | varint counter | varint r | r x (varint gap | varint
 *   length))
 *
 * Actors ascend. All dots up to `counter` were seen; `gap` >= 1 are missing before the next range,
 * which has `length` >= 1 dots. One set has one encoding. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"

#define DOTS_COUNTER_MAX (UINT64_C(1) << 62)
#define DOTS_RANGES_MAX  1024u /* of one actor; beyond, the highest are forgotten */
#define DOTS_ACTORS_MAX  4096u /* beyond, dots of others are not kept */

/* An actor is the id of its replica, followed by so many random bits. */
#define DOTS_ACTOR_RANDOM_BITS 40

struct dot {
    uint64_t actor, counter;
};

struct dots_range { /* [first, last], above the contiguous ones */
    uint64_t first, last;
};

struct dots_actor {
    uint64_t actor;
    uint64_t counter;          /* all up to it were seen */
    struct dots_range *ranges; /* ascending, never touching one another nor `counter` */
    unsigned count, cap;
    uint64_t forgot_to; /* the highest that had no room; 0: none. Neither copied nor encoded */
};

struct dots {                  /* a zeroed one is empty */
    struct dots_actor *actors; /* ascending */
    unsigned count, cap;
    bool forgot; /* some had no room, or had to make room for others */
};

void dots_free(struct dots *d);                           /* it is empty and usable then */
void dots_copy(struct dots *to, const struct dots *from); /* in place of what was in it */

/* No effect when it is no dot: counters go from 1 to DOTS_COUNTER_MAX. */
void dots_add(struct dots *d, struct dot dot);
bool dots_has(const struct dots *d, struct dot dot);
/* All of b is in a. */
bool dots_cover(const struct dots *a, const struct dots *b);
uint64_t dots_missing(const struct dots *a, const struct dots *b); /* how many of b are not */
void dots_merge(struct dots *into, const struct dots *from);
/* The actor writes no more: what it has up to `counter` counts as seen, holes too. */
void dots_close(struct dots *d, uint64_t actor, uint64_t counter);
/* Of one actor: the highest counter seen, and that up to which all were; 0: none. */
uint64_t dots_highest(const struct dots *d, uint64_t actor);
uint64_t dots_contiguous(const struct dots *d, uint64_t actor);

/* Whether all that was ever added is in there. False from when a dot had no room until its actor
 * has no hole up to it. */
bool dots_whole(const struct dots *d);
/* There is room for another actor, and each actor uses at most half of its ranges. */
bool dots_roomy(const struct dots *d);
/* The caller is about to add again all that matters: dots_whole() counts from now. */
void dots_recall(struct dots *d);

void dots_encode(struct buffer *out, const struct dots *d);
/* ST_PROTOCOL: malformed or beyond a limit; ST_VERSION. *ret_dots is an empty one before. */
int dots_decode(struct slice bytes, struct dots *ret_dots);
