/* Follows the attempts to spread a home (route/reshard/reshard.h) in a simulated cluster. It counts
 * their outcomes, reports each step that a node enters, and runs reshard_compare.h at each switch.
 */
#pragma once

#include "node/reshard_status.h"
#include "sim/node/cluster_app.h"

struct reshard_watch { /* cluster_sim.reshard points to it */
    /* set by the caller */
    struct reshard_limits limits; /* of all nodes */
    /* Called inside the node's turn, so it must not stop a process. */
    void (*entered)(struct reshard_watch *w, unsigned node, enum reshard_step step);

    unsigned switches, cancels;
    uint64_t epoch;                  /* of the newest state that any node has published */
    struct cluster_keyspace attempt; /* the spreading keyspace in that state; next 0: none */
    enum reshard_step steps[CLUSTER_SIM_NODES + 1][CLUSTER_SIM_SHARDS];
    /* The highest index that each node has applied during the attempt, by partition. */
    uint64_t applied[CLUSTER_SIM_NODES + 1][CLUSTER_SIM_PARTITIONS];
};

/* Both do nothing in a cluster without a watch. */
void reshard_watch_turn(struct cluster_host *h);
void reshard_watch_view(struct cluster_sim *s, const struct cluster_view *view);
