/* Compares a home with its copy at the moment of SWITCH, when neither can change.
 *
 * Each partition must have exactly the home's live keys that belong there, with the same values and
 * expiry times. A tree must have the same nodes, under any object id, and own its object. */
#pragma once

#include "sim/node/cluster_app.h"

struct reshard_replica {
    struct cluster_host *host;
    uint16_t place;
    uint32_t incarnation;
};

/* Fails the run as `copy` if they differ. */
void reshard_compare(struct reshard_replica home, struct reshard_replica copy);
