/* Simulates clocks that a time server corrects periodically. Wall and monotonic clocks drift, and
 * the wall clock jumps ahead or back when it is set. No two wall clocks differ by more than
 * SIM_CLOCK_SKEW_MS, so all guarantees must hold.
 *
 * For faulty clocks see clock_forward and clock_back in sim/world/faults.h, and
 * sim/cluster/keys/lives_workload.c. */
#pragma once

#include "sim/node/cluster_app.h"

struct cluster_clocks {
    struct cluster_sim *sim;
    struct prng random;
    struct world_event event;
    unsigned next; /* index of the node whose clock is set next */
};

/* Call after creating the processes. In a third of the runs it leaves the clocks unchanged. */
void cluster_clocks_begin(struct cluster_clocks *c, struct cluster_sim *s);
void cluster_clocks_end(struct cluster_clocks *c);
