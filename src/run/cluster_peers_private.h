/* Inside cluster_peers.h; included by cluster_peers*.c only. */
#pragma once

#include <stdatomic.h>

#include "run/cluster_peers.h"

#define HOST_BYTES 256

struct cluster_peers {
    struct server *server;
    struct peers *peers;
    struct gossip *gossip;
    struct seeker *seeker;
    unsigned home;
    char host[HOST_BYTES];
    struct map64 *removed; /* told of, by the home shard's thread */
    atomic_bool left, picture_waits;
    uint64_t begun_us;
    uint64_t copied_us; /* first said to be a copy, 0: not */
    bool copied;
    uint64_t version_us; /* a refusal for a version was handed on last */
};

int cluster_peers_listen(struct cluster_peers *p, char error[CONFIG_ERROR_BYTES]);
