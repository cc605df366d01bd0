/* A node misses a decision of the cluster log while it is down or paused, and gets clients before
 * it has heard the other nodes again.
 *
 *   1. All is at rest. Another keyspace of MODE QUORUM gets values.
 *   2. A node is killed or paused, until the others take it for dead.
 *   3. The keyspace is flushed, or dropped and created again.
 *   4. The node returns. Its links take a moment to work, and a client uses level one at once.
 *
 * That client is not shown the old values, and what it writes stays. Else: `missed`. */
#pragma once

#include "sim/cluster/cluster_talk.h"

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
    unsigned node, friend; /* the one that misses it, and another one */
    bool pauses, drops, writes;
    uint64_t since_us; /* the step lasts */
    struct cluster_talk talk;
    unsigned written; /* a bit for each key whose write the node has acknowledged */
};

void quorum_missed_init(struct quorum_missed *m, struct cluster_sim *s);
void quorum_missed_end(struct quorum_missed *m);
/* All is at rest, and clients are served. false: it is over. */
bool quorum_missed_begins(struct quorum_missed *m);
/* To be called again and again: it makes the steps. false: it is over, or has not begun. */
bool quorum_missed_lasts(struct quorum_missed *m);
