/* One round of CHANGES: one request each to a set of partitions (call/history_read.h), and their
 * answers. In a cluster they go to the leaders; on a standalone node one task goes to each shard.
 *
 * A round belongs to the thread of its front's shard. */
#pragma once

#include "call/history_read.h"

struct front;

struct changes_part {
    uint16_t partition;
    struct history_ask ask; /* ask.text must stay valid until the round is over */
    struct buffer answer;   /* empty if no answer arrived in time */
};

struct changes_round {
    /* set by the caller, in a zeroed struct */
    struct front *front;
    unsigned db;
    struct changes_part *parts;
    unsigned count;
    uint64_t due_us; /* deadline for leaderless partitions; 0: the usual command timeout */
    void (*done)(struct changes_round *round); /* may run inside changes_round_go() */

    struct route *route;
    unsigned trips; /* requests to shards that are still in flight */
};

/* The caller frees the answers. On a standalone node, the turn in which done() runs commits only
 * after the returned events have. */
void changes_round_go(struct changes_round *round);
/* Cancels a running round. Returns true if done() will not run. Otherwise it runs once the other
 * shards have answered. */
bool changes_round_cancel(struct changes_round *round);
