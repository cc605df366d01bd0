/* What a node that is cut off writes long after a flush outlives it: chance hardly ever leaves a
 * node alone for so long.
 *
 *   1. all is at rest; another keyspace of MODE QUORUM gets values, then a node is cut off
 *   2. another node flushes the keyspace, and writes some of the keys again
 *   3. when the flush takes nothing more (relay/flush.c), the node that is cut off writes at level
 *      one, where it owns the keys
 *   4. it is back, and in half of the runs is killed at that moment
 *
 * Soon all that it was told is written is there for everybody. What was there before the flush
 * never comes back. Else: `outlive`. */
#pragma once

#include "sim/cluster/cluster_talk.h"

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
    unsigned node, friend; /* who is cut off, and another one */
    uint64_t since_us;     /* the step lasts */
    struct cluster_talk talk;
    unsigned written; /* keys, a bit each, that the node has said it wrote */
};

void quorum_outlive_init(struct quorum_outlive *o, struct cluster_sim *s);
void quorum_outlive_end(struct quorum_outlive *o);
/* All is at rest, and clients are served. false: it is over, or not in this run. */
bool quorum_outlive_begins(struct quorum_outlive *o);
/* Asked again and again: its steps are made here. false: it is over, or has not begun. */
bool quorum_outlive_lasts(struct quorum_outlive *o);
