/* Of the workload `replica`: both sides of a split write the same keys at one replica each. They
 * meet in any order: links come back one after the other, messages that were held up arrive,
 * replicas are killed, tables flushed. Then each replica must list what one side had in the end and
 * lost, and nothing that both sides knew. Begins and ends when all is well. */
#pragma once

#include "sim/replica/replica_clients.h"

struct replica_apart {
    struct replica_rig *rig;
    struct replica_clients *clients;
    struct prng *random;
    void *run;
    void (*step)(void *run, uint64_t us); /* all that is sent arrives, and all is synced */
    bool (*equal)(void *run);             /* all replicas are the same */
};

void replica_apart(const struct replica_apart *a);
