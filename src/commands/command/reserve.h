/* Which requests are admitted when the store is full: those of queue workers, which drain it.
 *
 *   deletes    (CMD_FREES) always
 *   moves      (CMD_MOVES) while the node has a reserve
 *   additions  never
 *
 * A script or an EXEC is weighed as a whole, by what it has put into its write buffer. It counts as
 * a move if it removes or moves keys or elements, and the data grows by no more than a worker's
 * bookkeeping: RESERVE_REQUEST_BYTES, and RESERVE_ELEMENT_BYTES for each of them. One that
 * deletes a key with a TTL may add RESERVE_RESULT_BYTES more: a worker releases a job's lock and
 * reports its result. A request is also a move if it only rewrites keys that have a TTL, without
 * growth, as the renewal of a lock does.
 *
 * run/server_room.h bounds the reserve on a disk. Without persistence the moves of each shard may
 * add RESERVE_MEMORY_BYTES beyond maxmemory.
 *
 * Only the node that runs a request decides this. Replicas apply entries without this check. */
#pragma once

#include "call/call.h"

#define RESERVE_REQUEST_BYTES 4096
#define RESERVE_ELEMENT_BYTES 256
#define RESERVE_RESULT_BYTES  (1 << 20)
#define RESERVE_MEMORY_BYTES  (4 << 20)

/* in order of increasing need */
enum reserve_need { RESERVE_DELETES, RESERVE_MOVES, RESERVE_ADDS };

struct reserve_weight {
    bool measures;          /* set before the run; if false, every addition is RESERVE_ADDS */
    enum reserve_need most; /* the highest need among the commands that put a row */
    bool adds;              /* an addition did more than renew a key with a TTL */
    bool unlocks;           /* a key with a TTL was deleted */
    uint64_t taken;         /* keys and elements that were removed or moved */
    int64_t grown_bytes;
};

static inline enum reserve_need reserve_need_of(const struct command *cmd)
{
    return cmd->flags & CMD_FREES   ? RESERVE_DELETES
           : cmd->flags & CMD_MOVES ? RESERVE_MOVES
                                    : RESERVE_ADDS;
}

static inline enum reserve_need reserve_most(enum reserve_need a, enum reserve_need b)
{
    return a > b ? a : b;
}

/* Accounts for one write of a key (not a tree node). `before` or `after` is NULL if the key is
 * absent. */
void reserve_weigh(struct reserve_weight *w, const struct command *cmd, const struct key *key,
                   const struct record *before, const struct record *after);
enum reserve_need reserve_need(const struct reserve_weight *w);
/* Subtracts a move's growth from the disk's reserve, until server_room_tick() measures it again. */
void reserve_charge(struct node *node, const struct reserve_weight *w);

/* --- on a standalone node --- */

/* Whether the store is full, or about to be: the value for `measures`. */
bool reserve_is_near(const struct call *c);
/* Returns NULL, or the error for a script or EXEC that has run and would log `bytes`. Charges a
 * move to the reserve. needs_memory: refuse the request if memory is full, unless it is a move. */
const char *reserve_refusal(struct call *c, const struct reserve_weight *w, uint64_t bytes,
                            bool needs_memory);
