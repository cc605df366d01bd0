/* Pauses a node again and again, as an overbooked host does. Gossip still finds it alive. */
#pragma once

#include "sim/node/cluster_app.h"

struct starver { /* the caller's; zeroed, it is stopped */
    struct cluster_sim *sim;
    struct world_event event;
    struct prng random;
    unsigned node, pause_ms, run_ms;
};

/* Each pause lasts between three and four quarters of pause_ms. */
void starver_start(struct starver *s, struct cluster_sim *sim, unsigned node, unsigned pause_ms,
                   unsigned run_ms);
void starver_stop(struct starver *s);
/* Returns the nodes that call themselves slow, a bit for each id. */
unsigned starver_verdicts(struct cluster_sim *sim);
