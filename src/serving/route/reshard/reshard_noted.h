/* The names of the rows that were written in a home since they were copied (reshard_copy.h). A name
 * is u8 whether the row is in the keyspace of tree nodes | its key.
 *
 * Names are copied in ROUNDS: a round takes all that are noted, and later writes are noted for the
 * next one. If rounds stop shrinking, clients may write only half of what the round has copied. If
 * that does not help either, they wait for whole rounds. */
#pragma once

#include "node/shard.h"
#include "route/reshard/reshard_pages.h"

struct reshard_noted {
    struct reshard_owner *owner;
    struct shard_watcher watcher;
    struct map *names, *round; /* used as sets; round NULL: none is under way */
    size_t round_at;           /* for map_next(): the names before it are copied */
    uint64_t memory_bytes;     /* of both sets */
    uint64_t row_bytes;        /* of the rows of `names` */
    uint64_t copied_bytes;     /* by this round; the copier adds to it */
    uint64_t left_before;      /* row_bytes when this round began; 0: not compared */
    unsigned stalls;           /* rounds that did not shrink */
    struct buffer name;
};

void reshard_noted_init(struct reshard_noted *n, struct reshard_owner *o);
void reshard_noted_done(struct reshard_noted *n);

/* The key of a row of the home. It borrows `bytes`. */
struct key reshard_key(const struct reshard_owner *o, bool node, struct slice bytes);
bool reshard_noted_has(struct reshard_noted *n, const struct key *key);

/* `converges`: the round should be smaller than the one before it. */
void reshard_noted_begin_round(struct reshard_noted *n, bool converges);

enum reshard_visit { VISIT_COPIED, VISIT_LATER, VISIT_STOP };
/* Offers the round's rows, and removes those that were copied. With the last one the round ends. */
void reshard_noted_visit(struct reshard_noted *n,
                         enum reshard_visit (*visit)(void *ctx, const struct key *key), void *ctx);

bool reshard_noted_is_little(struct reshard_noted *n);    /* little enough to copy under the seal */
bool reshard_noted_delays(const struct reshard_noted *n); /* whether writes must wait now */
void reshard_noted_relax(struct reshard_noted *n);        /* forgets the stalls */
