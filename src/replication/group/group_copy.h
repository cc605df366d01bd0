/* What a leader knows of its followers that catch up. group/group_pins.h has the rules. */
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
    /* Bytes a second that it has lately copied, and that clients have written; 0: not known yet. */
    uint64_t copied_per_s, written_per_s;
};

static inline bool group_copy_is_outpaced(const struct group_copy *c)
{
    return c->copied_per_s != 0 && c->copied_per_s < c->written_per_s;
}

/* Returns false if this replica does not lead, or the follower is level or only a little behind.
 * The figures are at most half a second old. */
bool group_copy(const struct group *g, uint64_t follower, struct group_copy *ret_copy);
/* Whether this replica leads, and has begun a snapshot that the follower has not installed yet. */
bool group_needs_snapshot(const struct group *g, uint64_t follower);
/* Whether some follower catches up and makes progress, in its first two attempts. Another leader
 * would start it again. */
bool group_copies(const struct group *g);
