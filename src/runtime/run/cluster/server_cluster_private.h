/* Internals of the server's cluster support; included by server_cluster*.c only.
 *
 *   server_cluster.c          opening and closing, the main thread's work, INFO
 *   server_cluster_driver.c   the driver's options and hooks
 *   server_cluster_recover.c  rejoining the cluster after a restart
 *   server_cluster_leave.c    graceful shutdown */
#pragma once

#include "cluster/driver/cluster.h"
#include "run/server_private.h"

/* A request from the driver to the main thread. */
struct order {
    struct order *next;
    enum { ORDER_IDENTIFY, ORDER_PROMISE, ORDER_ANEW_DONE } what;
    uint64_t cluster;
    size_t len;
    uint8_t bytes[];
};

struct server_cluster {
    struct server *server;
    struct cluster_peers *peers; /* NULL: the node has no peer port */
    struct known_peers *known;
    bool known_unwritten;
    struct server_views *views;
    struct cluster *cluster;
    struct machine *machines[NODE_SHARDS_MAX];
    struct mailbox orders;               /* struct order, for the main thread */
    struct order *taken;                 /* those of them that wait for disk space */
    uint64_t retry_us;                   /* when they are tried again; 0: none has failed */
    unsigned home;                       /* the shard that has the cluster log */
    struct slice promise;                /* the bootstrap promise, as read at startup */
    struct cluster_founding founding;    /* from the settings */
    unsigned told_members;               /* member count last logged; home shard's thread */
    uint64_t anew;                       /* the cluster that --found-anew is creating; 0: none */
    uint64_t leaders_us, leader_changes; /* for logging leader changes: time and count */
};

static inline struct shard_thread *server_cluster_home(const struct server_cluster *sc)
{
    return sc->server->shared.threads[sc->home];
}

int server_cluster_driver_open(struct server_cluster *sc, char error[CONFIG_ERROR_BYTES]);
