/* Starts a node from its disk of an earlier moment, after a run's faults are healed. Only then can
 * a node that has all writes be kept running and linked, which is what protects them.
 *
 *   1. at any moment of the faults, a member's disk is copied; the early ones are likelier
 *   2. the cluster has settled; in half of the runs another node goes down, and misses writes
 *   3. the member stops, and starts from the copy with accept-moved-data, together with that node
 *
 * The workload's own checkers judge what clients see. */
#pragma once

#include "sim/node/cluster_app.h"

struct cluster_rollback {
    struct world_event event;
    struct cluster_sim *sim;
    struct prng random;
    struct process_copy *copy; /* NULL: none yet, or no more */
    uint64_t birth;            /* of the disk that was copied */
    unsigned node, lagging;    /* lagging 0: no other node goes down */
    enum {
        CLUSTER_ROLLBACK_COMES,
        CLUSTER_ROLLBACK_LAGS,
        CLUSTER_ROLLBACK_DOWN,
        CLUSTER_ROLLBACK_OVER
    } step;
};

void cluster_rollback_init(struct cluster_rollback *r, struct cluster_sim *s, uint64_t faulty_us);
/* Call once the cluster has settled, with three or more replicas of everything. Returns false if
 * the drill has already run, or the copy's node or disk was replaced since. */
bool cluster_rollback_begins(struct cluster_rollback *r);
bool cluster_rollback_lasts(const struct cluster_rollback *r);
void cluster_rollback_end(struct cluster_rollback *r);
