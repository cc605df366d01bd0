/* Checks that an isolated node's writes from long after a flush survive it. Random faults rarely
 * isolate a node for long enough.
 *
 *   1. the cluster has settled; a new keyspace of MODE QUORUM gets values, then a node is cut off
 *   2. another node flushes the keyspace, and writes some of the keys again
 *   3. once the flush no longer covers new writes (relay/flush.c), the isolated node writes the
 *      keys that it owns at level one
 *   4. the node is reconnected, and in half of the runs is killed at that moment
 *
 * All writes that it acknowledged must soon be visible through other nodes. Values from before the
 * flush must never reappear. Failure: `outlive`. */
#pragma once

#include "sim/node/cluster_talk.h"

struct quorum_outlive {
    struct cluster_sim *sim;
    struct prng random;
    enum {
        QUORUM_OUTLIVE_COMES,
        QUORUM_OUTLIVE_CREATES,
        QUORUM_OUTLIVE_FILLS,
        QUORUM_OUTLIVE_FLUSHES,
        QUORUM_OUTLIVE_REWRITES,
        QUORUM_OUTLIVE_WAITS,
        QUORUM_OUTLIVE_WRITES,
        QUORUM_OUTLIVE_DIES,
        QUORUM_OUTLIVE_READS,
        QUORUM_OUTLIVE_OVER
    } step;
    unsigned node, friend; /* the isolated node, and a connected one */
    uint64_t since_us;     /* when the current step began */
    struct cluster_talk talk;
    unsigned written; /* a bit for each key whose write the node has acknowledged */
};

void quorum_outlive_init(struct quorum_outlive *o, struct cluster_sim *s);
void quorum_outlive_end(struct quorum_outlive *o);
/* Starts the drill. Call once the cluster has settled and serves clients. Returns false if the
 * drill has already run, or this run skips it. */
bool quorum_outlive_begins(struct quorum_outlive *o);
/* Poll this to take the next step. Returns false if the drill is over or has not begun. */
bool quorum_outlive_lasts(struct quorum_outlive *o);
