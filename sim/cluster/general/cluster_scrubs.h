/* Replicas' rows are compared all the time (group/groups_scrub.c) while everything else goes on:
 * none may be found to differ, and none to be unreadable unless a disk was damaged. */
#pragma once

#include "sim/node/cluster_app.h"
#include "sim/node/cluster_damage.h"

struct cluster_scrubs {
    struct cluster_sim *sim;
    const struct cluster_damage *damage;
    struct prng random;
    struct world_event event;
    unsigned first, count; /* places that are compared */
    bool last;             /* the round at the end has begun */
};

/* Of the places of one layer; 0: the strong one that is there from the beginning. */
void cluster_scrubs_begin(struct cluster_scrubs *s, struct cluster_sim *sim,
                          const struct cluster_damage *damage, unsigned layer);
void cluster_scrubs_end(struct cluster_scrubs *s);
/* At the end, when all is at rest: each partition once more. NULL: done; else what is not yet. */
const char *cluster_scrubs_rest(struct cluster_scrubs *s);
