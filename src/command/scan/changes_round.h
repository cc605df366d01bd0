/* One round of CHANGES: a question to each of some partitions (call/history_read.h), and their
 * answers. In a cluster they go to the leaders; on a standalone node one task goes to each shard.
 *
 * A round belongs to the thread of its front's shard. */
#pragma once

#include "call/history_read.h"

struct front;

struct changes_part {
    uint16_t partition;
    struct history_ask ask; /* its text stays until the round is over */
    struct buffer answer;   /* empty: there was none in time */
};

struct changes_round {
    /* set by the caller, in a zeroed struct */
    struct front *front;
    unsigned db;
    struct changes_part *parts;
    unsigned count;
    uint64_t due_us; /* a partition without a leader is given up then; 0: as for any command */
    void (*done)(struct changes_round *round); /* perhaps inside changes_round_go() */

    struct route *route;
    unsigned trips; /* that are not back */
};

/* The answers are the caller's to free. On a standalone node the turn in which done() runs is
 * committed only when the events that they show are. */
void changes_round_go(struct changes_round *round);
/* Of a round under way. true: done() will not run. Else it does, when the other shards are back. */
bool changes_round_cancel(struct changes_round *round);
