/* A phase of the workload `replica`: both sides of a split write the same keys at level one. The
 * split heals in random order: links return one by one, delayed messages arrive, replicas are
 * killed and tables flushed. Then each replica's conflict ledger must list the losing side's last
 * write, and nothing that both sides knew. Begins and ends with healthy replicas. */
#pragma once

#include "sim/replica/replica_clients.h"

struct replica_apart {
    struct replica_rig *rig;
    struct replica_clients *clients;
    struct prng *random;
    void *run;
    void (*step)(void *run, uint64_t us); /* delivers all messages, and syncs all logs */
    bool (*equal)(void *run);             /* returns true if all replicas are equal */
};

void replica_apart(const struct replica_apart *a);
