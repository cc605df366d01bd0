/* Internals of cluster_peers.h; included by cluster_peers*.c only. */
#pragma once

#include <stdatomic.h>

#include "run/cluster/cluster_peers.h"

#define HOST_BYTES 256

struct cluster_peers {
    struct server *server;
    struct peers *peers;
    struct gossip *gossip;
    struct seeker *seeker;
    unsigned home;
    char host[HOST_BYTES];
    struct map64 *removed; /* removed nodes that were already passed on; home shard's thread */
    atomic_bool left, picture_waits;
    uint64_t begun_us;
    uint64_t copied_us; /* when a duplicate of this node was first reported; 0: never */
    bool copied;
    uint64_t version_us; /* when a version mismatch was last reported to the driver */
};

int cluster_peers_listen(struct cluster_peers *p, char error[CONFIG_ERROR_BYTES]);
/* Writes the first silent address of `join`, if there is one. From a handler of gossip. */
void cluster_peers_silent(struct cluster_peers *p, char text[CLUSTER_SILENT_BYTES]);
