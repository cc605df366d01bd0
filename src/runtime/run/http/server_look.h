/* Cluster health for the HTTP pages: the assessment of `torc status`, computed without holding a
 * shard. Leaders are taken from the shards' last reports. */
#pragma once

#include "cluster/status/cluster_health.h"

struct server;

struct server_look {
    struct cluster_view *view;         /* NULL: the node is standalone */
    struct cluster_facts facts, risky; /* like cluster_look_facts() and cluster_look_risky() */
    bool known;                        /* the view has the cluster's members */
    struct cluster_health health;
};

void server_look_begin(struct server *server, struct server_look *ret_look); /* any thread */
void server_look_end(struct server_look *look);

/* Returns true, with the reason, if this node has no link to any live member
 * (cluster/status/cluster_isolated.h). False on a standalone node. Cheap enough for probes. Any
 * thread. */
bool server_look_isolated(struct server *server, char ret_why[CLUSTER_REASON_BYTES]);
