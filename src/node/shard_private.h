/* What shard.c, shard_hold.c and shard_loan.c share. */
#pragma once

#include "node/node.h"
#include "node/shard.h"

/* Turns written but not yet synced, while an fdatasync is under way; beyond, they share an entry.
 */
#define PENDING_TURNS_MAX 1024

/* The module's own part of a shard. */
struct shard_state {
    struct shard_pending pending[PENDING_TURNS_MAX]; /* a ring, oldest at first */
    unsigned pending_first, pending_count;
    struct list_head claims;   /* struct shard_hold that wait for this shard */
    struct shard_hold *holder; /* possibly this shard's own */
    unsigned claims_made;      /* from here, not yet released; atomic */
    struct buffer *atomic_out; /* payload of the record that atomic operations go to */
    struct buffer splice;      /* of the record that is being logged */
    uint64_t ended_turn;       /* at the last shard_turn_end() */
    uint64_t await_lsn;        /* this turn showed another shard's writes up to here */
    bool room_kept;            /* more than the batch always has was asked for in this turn */
    uint64_t wrote_to;         /* other shards that the batch may have writes of; a bit each */
    uint64_t used_bytes; /* that other shards have read and written here since the last turn */
};

static inline struct shard_state *state_of(struct shard *s)
{
    return s->impl;
}

/* Writes what the turn has gathered so far; nothing when it is empty. */
void shard_batch_write(struct shard *s);

/* Moves the clocks of `s` up to those of `other`. By an earlier time, a row whose value was dropped
 * as expired would be live and empty, and a key's stamps could repeat. */
void shard_follow_clocks(struct shard *s, const struct shard *other);

/* `writer` has logged writes to the partitions of `s`: replies that show them wait for that. */
void shard_follow_log(struct shard *s, const struct shard *writer);
