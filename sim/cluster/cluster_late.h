/* A write that is held up for long never undoes a later one. The checker of histories can't see
 * that: it lets a write with an unknown outcome take effect at any time.
 *
 *   1. all is at rest; clients of one node write "old", each to a key of its own, by SET, MSET or a
 *      script, in a strong keyspace and in one of MODE quorum
 *   2. the writes are held up, in one of these ways:
 *        stalled   the node's wall clock is stepped, and its links deliver nothing for a while
 *        rebooted  the links stall, and the machine of another node reboots meanwhile
 *        paused    the node is paused, and its clients close their connections
 *   3. when the time that docs/guarantees.md names is over, another node writes "new" to all keys
 *   4. the links deliver what they held, or the node goes on
 *
 * Failure: `late`, when a key shows "old" after that. */
#pragma once

#include "sim/cluster/cluster_conn.h"

#define CLUSTER_LATE_KEYS 16

struct cluster_late_client {
    struct cluster_conn conn;
    unsigned awaited; /* replies */
    bool refused;     /* a reply was an error, or the connection broke */
    bool saw_old;
};

struct cluster_late {
    struct cluster_sim *sim;
    const char *quorum; /* the keyspace of every other key; NULL: all keys are in database 0 */
    struct prng random;
    enum {
        CLUSTER_LATE_COMES,
        CLUSTER_LATE_HOLDS,
        CLUSTER_LATE_OVERWRITES,
        CLUSTER_LATE_READS,
        CLUSTER_LATE_OVER
    } step;
    unsigned node, witness;
    unsigned rebooted;   /* 0: none */
    uint64_t since_us;   /* "old" was sent */
    uint64_t settled_us; /* from then on it is not begun any more */
    uint64_t held_us;    /* the end of the stall or pause */
    uint64_t asked_us;   /* the witness was asked; 0: it is not being asked */
    bool paused;
    struct cluster_late_client writers[CLUSTER_LATE_KEYS], reader;
};

void cluster_late_init(struct cluster_late *l, struct cluster_sim *s, const char *quorum);
/* All is at rest, and clients are served. false: it is over, or not in this run. */
bool cluster_late_begins(struct cluster_late *l);
/* Polled: takes the next step when it is due. false: it is over, or has not begun. */
bool cluster_late_lasts(struct cluster_late *l);
