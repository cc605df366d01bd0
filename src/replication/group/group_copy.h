/* What a leader knows of its followers that catch up, and what that means for its writers.
 * group/group_pins.h has the rules. */
#pragma once

#include "group/group.h"

enum group_copy_kind {
    GROUP_COPY_LOG,      /* the follower takes the entries that it has missed */
    GROUP_COPY_SNAPSHOT, /* it gets all rows, since the log no longer has those entries */
    GROUP_COPY_REPAIR,   /* it gets all rows, since its own are damaged */
};

struct group_copy {
    enum group_copy_kind kind;
    uint64_t sent, total; /* bytes of rows; total: about, and 0 until the first ones are read */
    uint64_t behind;      /* committed entries that it lacks */
    uint32_t attempt;     /* copies of the rows that were begun since it fell behind */
    bool moves;           /* it has made progress lately */
    bool delays;          /* writers have lately waited for it */
};

/* Returns false if this replica does not lead, or the follower is level or only a little behind.
 * The figures are at most half a second old. */
bool group_copy(const struct group *g, uint64_t follower, struct group_copy *ret_copy);
/* Whether this replica leads, and has begun a snapshot that the follower has not installed yet. */
bool group_needs_snapshot(const struct group *g, uint64_t follower);
/* Whether some follower catches up and makes progress. Another leader would start it again. */
bool group_copies(const struct group *g);
/* Whether a client's write has to wait, so that a follower can catch up. Ask again soon. */
bool group_delays_writes(struct group *g);
