/* Wall clocks that are wrong one after the other, never two at once, are no majority.
 *
 *   1. all is at rest, and clients write
 *   2. each member in turn has its clock a minute ahead for a moment, and is then set right
 *   3. in half of the runs a member is paused as soon as its clock is right again, so that the
 *      others last heard it with the wrong time
 *
 * Failure: `ahead`, when a node stamps writes by the wrong time, or judges times to live by it. */
#pragma once

#include "sim/cluster/cluster_app.h"

struct quorum_turns {
    struct cluster_sim *sim;
    struct prng random;
    enum { QUORUM_TURNS_COMES, QUORUM_TURNS_LASTS, QUORUM_TURNS_OVER } step;
    unsigned node; /* whose turn it is, or was last */
    bool wrong;    /* its clock is ahead now */
    bool pauses;
    uint64_t next_us;
};

void quorum_turns_init(struct quorum_turns *t, struct cluster_sim *s);
/* All is at rest, and nothing else sets clocks. false: it is over. */
bool quorum_turns_begins(struct quorum_turns *t);
/* Polled: takes the next step when it is due. false: it is over, or has not begun. */
bool quorum_turns_lasts(struct quorum_turns *t);
