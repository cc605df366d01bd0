/* A disk that hangs while all else is well, once a run's faults are healed: then it can be said
 * when others have to lead what its node leads. During the faults disks hang as well (disk_hang in
 * sim/world/faults.h), and what clients see is checked.
 *
 *   1. all is at rest; a node that leads something is drawn, and its disk answers nothing: syncs
 *      only, or writes too
 *   2. CLUSTER_HANG_LED_US later every group with a majority of voters beside that node is led by
 *      one of them, and stays so, but for moments in which one hands over to another
 *   3. clients are served by the others, where all groups have such a majority and clocks are right
 *   4. the disk goes on, or the node is killed and starts again
 *
 * Failures: `hung_leads`, and `hung_serves` when clients are not served. */
#pragma once

#include "sim/cluster/cluster_app.h"

/* What docs/operations/recovery.md promises. */
#define CLUSTER_HANG_LED_US 10000000

struct cluster_hang {
    struct cluster_sim *sim;
    struct cluster_hang_clients {                /* the workload's */
        void (*mark)(void *ctx);                 /* progress counts from here on */
        bool (*served)(void *ctx, unsigned but); /* since then by all nodes but this one */
        void *ctx;
    } clients;
    struct prng random;
    enum { CLUSTER_HANG_COMES, CLUSTER_HANG_LASTS, CLUSTER_HANG_KILLED, CLUSTER_HANG_OVER } step;
    bool marked, all; /* all can be served without the node */
    unsigned node;
    uint64_t since_us, start_us;
    /* By place: since then nobody leads the group; 0: somebody does. One more: the cluster log. */
    uint64_t unled_us[RING_LAYERS_MAX * CLUSTER_SIM_PARTITIONS + 1];
};

void cluster_hang_init(struct cluster_hang *h, struct cluster_sim *s,
                       const struct cluster_hang_clients *clients);
/* All is at rest, and clients are served. false: it is over, or no group goes on without one of its
 * nodes. */
bool cluster_hang_begins(struct cluster_hang *h);
/* Asked again and again: its steps are made here. false: it is over, or has not begun. */
bool cluster_hang_lasts(struct cluster_hang *h);
