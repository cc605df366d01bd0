/* What shard.c, shard_hold.c and shard_loan.c share. */
#pragma once

#include "node/node.h"
#include "node/shard.h"

/* Limit on tracked turns that are written but not yet synced. Further turns share an entry. */
#define PENDING_TURNS_MAX 1024

/* A shard's private state. */
struct shard_state {
    struct shard_pending pending[PENDING_TURNS_MAX]; /* ring buffer; oldest at pending_first */
    unsigned pending_first, pending_count;
    struct list_head claims;   /* struct shard_hold that wait for this shard */
    struct shard_hold *holder; /* the current hold, which this shard may have made itself */
    unsigned claims_made;      /* unreleased claims made by this shard; atomic */
    struct buffer *atomic_out; /* payload of the record that atomic operations go to */
    struct buffer splice;      /* scratch for the splice being logged */
    uint64_t ended_turn;       /* the turn number at the last shard_turn_end() */
    uint64_t await_lsn;        /* this turn exposed another shard's writes up to this LSN */
    bool room_kept;            /* this turn reserved more log space than the default share */
    uint64_t wrote_to;         /* bit mask of other shards that may have writes in the batch */
    uint64_t used_bytes;       /* read or written here by other shards since the last turn */
};

static inline struct shard_state *state_of(struct shard *s)
{
    return s->impl;
}

/* Writes the turn's batch so far to the log, unless it is empty. */
void shard_batch_write(struct shard *s);

/* Advances the clocks of `s` to those of `other`. With an earlier time, a row whose value was
 * dropped as expired would look live and empty, and a key's stamps could repeat. */
void shard_follow_clocks(struct shard *s, const struct shard *other);

/* Makes the replies of `s` wait for the writes that `writer` has logged to its partitions. */
void shard_follow_log(struct shard *s, const struct shard *writer);
