/* Checks that a long-delayed write never undoes a later one. The history checker can't detect that:
 * it lets a write with an unknown outcome take effect at any time.
 *
 *   1. the cluster has settled; clients of one node write "old", each to its own key, by SET, MSET
 *      or a script, in a strong keyspace and in one of MODE quorum
 *   2. the writes are delayed in one of these ways:
 *        stalled   the node's wall clock is stepped, and its links deliver nothing for a while
 *        rebooted  the links stall, and the machine of another node reboots meanwhile
 *        paused    the node is paused, and its clients close their connections
 *   3. after the time given in docs/reference/guarantees.md, another node (the witness) sets all
 *      keys to "new"
 *   4. the links deliver the delayed messages, or the node resumes
 *
 * Failure: `late`, when a key shows "old" after that. */
#pragma once

#include "sim/node/cluster_conn.h"

#define CLUSTER_LATE_KEYS 16

struct cluster_late_client {
    struct cluster_conn conn;
    unsigned awaited; /* outstanding replies */
    bool refused;     /* a reply was an error, or the connection broke */
    bool saw_old;
};

struct cluster_late {
    struct cluster_sim *sim;
    const char *quorum; /* the keyspace of the odd keys; NULL: all keys are in database 0 */
    struct prng random;
    enum {
        CLUSTER_LATE_COMES,
        CLUSTER_LATE_HOLDS,
        CLUSTER_LATE_OVERWRITES,
        CLUSTER_LATE_READS,
        CLUSTER_LATE_OVER
    } step;
    unsigned node, witness;
    unsigned rebooted;   /* the node that is rebooting; 0: none */
    uint64_t since_us;   /* when "old" was sent */
    uint64_t settled_us; /* no write of "old" may start after this time */
    uint64_t held_us;    /* the end of the stall or pause */
    uint64_t asked_us;   /* when the current requests went to the witness; 0: none */
    bool paused;
    struct cluster_late_client writers[CLUSTER_LATE_KEYS], reader;
};

void cluster_late_init(struct cluster_late *l, struct cluster_sim *s, const char *quorum);
/* Starts the drill. Call once the cluster has settled and serves clients. Returns false if the
 * drill has already run, or this run skips it. */
bool cluster_late_begins(struct cluster_late *l);
/* Poll this to take the next step. Returns false if the drill is over or has not begun. */
bool cluster_late_lasts(struct cluster_late *l);
