/* Hangs one disk after a run's faults are healed. Only then is there a deadline for other nodes to
 * take over its node's leaderships. Disks also hang during the faults (disk_hang in
 * sim/world/faults.h), where only the clients' results are checked.
 *
 *   1. the cluster has settled; a random leader's disk stops completing syncs, or writes too
 *   2. from CLUSTER_HANG_LED_US later, other nodes lead every group that has a majority of voters
 *      without that node, except during brief handovers
 *   3. the other nodes serve clients, if all groups have such a majority and clocks are correct
 *   4. the disk resumes, or the node is killed and restarts
 *
 * Failures: `hung_leads`, and `hung_serves` when clients are not served. */
#pragma once

#include "sim/node/cluster_app.h"

/* The failover time that docs/operations/disks.md promises. */
#define CLUSTER_HANG_LED_US 10000000

struct cluster_hang {
    struct cluster_sim *sim;
    struct cluster_hang_clients {                /* callbacks of the workload */
        void (*mark)(void *ctx);                 /* starts measuring progress */
        bool (*served)(void *ctx, unsigned but); /* all nodes except `but` served since mark() */
        void *ctx;
    } clients;
    struct prng random;
    enum { CLUSTER_HANG_COMES, CLUSTER_HANG_LASTS, CLUSTER_HANG_KILLED, CLUSTER_HANG_OVER } step;
    bool marked, all; /* mark() was called; all requests can be served without the node */
    unsigned node;
    uint64_t since_us, start_us;
    /* For each place and the cluster log: since when the group is leaderless; 0: it has a
     * leader. */
    uint64_t unled_us[RING_LAYERS_MAX * CLUSTER_SIM_PARTITIONS + 1];
};

void cluster_hang_init(struct cluster_hang *h, struct cluster_sim *s,
                       const struct cluster_hang_clients *clients);
/* Starts the hang. Call once the cluster has settled and serves clients. Returns false if the hang
 * has already run, or no group can tolerate the loss of a node. */
bool cluster_hang_begins(struct cluster_hang *h);
/* Poll this to take the next step. Returns false if the hang is over or has not begun. */
bool cluster_hang_lasts(struct cluster_hang *h);
