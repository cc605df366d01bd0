/* The clocks of a simulated cluster's machines as they are where each is set by a time server now
 * and then: both drift, and the wall clock jumps ahead or back when it is set. No two of them ever
 * differ by more than SIM_CLOCK_SKEW_MS, so all are right, and all of what is promised holds.
 *
 * Clocks that are wrong: clock_forward and clock_back in sim/world/faults.h, and
 * sim/cluster/lives_workload.c. */
#pragma once

#include "sim/cluster/cluster_app.h"

struct cluster_clocks {
    struct cluster_sim *sim;
    struct prng random;
    struct world_event event;
    unsigned next; /* whose is set then */
};

/* Processes are there. In a third of the runs clocks stay as they are at first. */
void cluster_clocks_begin(struct cluster_clocks *c, struct cluster_sim *s);
void cluster_clocks_end(struct cluster_clocks *c);
