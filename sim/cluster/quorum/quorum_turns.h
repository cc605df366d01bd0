/* Checks that wall clocks that are wrong in turn, never two at once, don't count as a majority.
 *
 *   1. the cluster has settled, and clients write
 *   2. each member in turn has its clock briefly set a minute ahead, and then corrected
 *   3. in half of the runs a member is paused as soon as its clock is corrected, so that its last
 *      message carries the wrong time
 *
 * Failure: `ahead`, when a node uses the wrong time to stamp writes or to expire keys. */
#pragma once

#include "sim/node/cluster_app.h"

struct quorum_turns {
    struct cluster_sim *sim;
    struct prng random;
    enum { QUORUM_TURNS_COMES, QUORUM_TURNS_LASTS, QUORUM_TURNS_OVER } step;
    unsigned node; /* the node whose clock was stepped last */
    bool wrong;    /* the clock of `node` is ahead now */
    bool pauses;
    uint64_t next_us;
};

void quorum_turns_init(struct quorum_turns *t, struct cluster_sim *s);
/* Starts the drill. Call once the cluster has settled and nothing else sets clocks. Returns false
 * if the drill has already run. */
bool quorum_turns_begins(struct quorum_turns *t);
/* Poll this to take the next step. Returns false if the drill is over or has not begun. */
bool quorum_turns_lasts(struct quorum_turns *t);
