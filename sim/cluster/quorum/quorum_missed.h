/* A node misses a decision of the cluster log while it is down or paused, and gets clients before
 * it has reconnected to the other nodes.
 *
 *   1. The cluster has settled. A new keyspace of MODE QUORUM gets values.
 *   2. A node is killed or paused, until the others declare it dead.
 *   3. The keyspace is flushed, or dropped and created again.
 *   4. The node returns. Its links stall briefly, and a client uses level one at once.
 *
 * That client must not see the old values, and its writes must survive. Failure: `missed`. */
#pragma once

#include "sim/node/cluster_talk.h"

struct quorum_missed {
    struct cluster_sim *sim;
    struct prng random;
    enum {
        QUORUM_MISSED_COMES,
        QUORUM_MISSED_CREATES,
        QUORUM_MISSED_FILLS,
        QUORUM_MISSED_SPREADS,
        QUORUM_MISSED_DECIDES,
        QUORUM_MISSED_AWAY,
        QUORUM_MISSED_RETURNS,
        QUORUM_MISSED_READS,
        QUORUM_MISSED_OVER
    } step;
    unsigned node, friend; /* the node that misses the decision, and a healthy one */
    bool pauses, drops, writes;
    uint64_t since_us; /* when the current step began */
    struct cluster_talk talk;
    unsigned written; /* a bit for each key whose write the node has acknowledged */
};

void quorum_missed_init(struct quorum_missed *m, struct cluster_sim *s);
void quorum_missed_end(struct quorum_missed *m);
/* Starts the drill. Call once the cluster has settled and serves clients. Returns false if the
 * drill has already run, or there are too few members. */
bool quorum_missed_begins(struct quorum_missed *m);
/* Poll this to take the next step. Returns false if the drill is over or has not begun. */
bool quorum_missed_lasts(struct quorum_missed *m);
