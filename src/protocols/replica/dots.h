/* The dots that a replica has seen: its partition clock.
 *
 * A dot (actor, counter) names one write to a partition. An actor's counters are dense and start at
 * 1. So each actor needs only the counter up to which all dots were seen, and the ranges above it.
 * A healthy partition with three replicas takes about 60 bytes.
 *
 * Quorum replication depends on one rule: a dot is in the clock only if the replica holds that
 * write's record or one that superseded it, or if the record was purged everywhere. So a clock that
 * is too small costs traffic, and one that is too large loses data. Dots that exceed the limits are
 * therefore dropped.
 *
 * Encoding on disk and between nodes (little endian; varint = LEB128, shortest form):
 *
 *   u8 format 1 | varint n
 *   | n x (u64 actor | varint counter | varint r | r x (varint gap | varint length))
 *
 * Actors ascend. All dots up to `counter` were seen; `gap` >= 1 are missing before the next range,
 * which has `length` >= 1 dots. Each set has exactly one encoding. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"

#define DOTS_COUNTER_MAX (UINT64_C(1) << 62)
#define DOTS_RANGES_MAX  1024u /* per actor; on overflow the highest range is dropped */
#define DOTS_ACTORS_MAX  4096u /* dots of further actors are dropped */

/* An actor is the id of its replica, followed by this many random bits. */
#define DOTS_ACTOR_RANDOM_BITS 40

struct dot {
    uint64_t actor, counter;
};

struct dots_range { /* [first, last], above the actor's contiguous counters */
    uint64_t first, last;
};

struct dots_actor {
    uint64_t actor;
    uint64_t counter;          /* all dots up to this counter were seen */
    struct dots_range *ranges; /* ascending, never touching one another nor `counter` */
    unsigned count, cap;
    uint64_t forgot_to; /* highest dropped counter; 0: none. Neither copied nor encoded */
};

struct dots {                  /* a zeroed one is empty */
    struct dots_actor *actors; /* ascending */
    unsigned count, cap;
    bool forgot; /* dots were dropped at a limit */
};

void dots_free(struct dots *d);                           /* leaves `d` empty and usable */
void dots_copy(struct dots *to, const struct dots *from); /* overwrites `to` */

/* Ignores an invalid dot: counters go from 1 to DOTS_COUNTER_MAX. */
void dots_add(struct dots *d, struct dot dot);
bool dots_has(const struct dots *d, struct dot dot);
/* Whether `a` contains all dots of `b`. */
bool dots_cover(const struct dots *a, const struct dots *b);
uint64_t dots_missing(const struct dots *a, const struct dots *b); /* counts b's dots not in a */
void dots_merge(struct dots *into, const struct dots *from);
/* Marks all dots of the actor up to `counter` as seen, including gaps. */
void dots_close(struct dots *d, uint64_t actor, uint64_t counter);
/* Return the actor's highest counter, and its highest counter with no gap below; 0: none. */
uint64_t dots_highest(const struct dots *d, uint64_t actor);
uint64_t dots_contiguous(const struct dots *d, uint64_t actor);

/* Whether the set has every dot that was ever added. After a dot was dropped, this is false until
 * its actor has no gap up to that dot. */
bool dots_whole(const struct dots *d);
/* Whether another actor fits, and each actor uses at most half of its ranges. */
bool dots_roomy(const struct dots *d);
/* Makes dots_whole() ignore the dots dropped so far. The caller then adds the needed ones again. */
void dots_recall(struct dots *d);

void dots_encode(struct buffer *out, const struct dots *d);
/* *ret_dots must be empty. Returns ST_PROTOCOL if malformed or beyond a limit, or ST_VERSION. */
int dots_decode(struct slice bytes, struct dots *ret_dots);
