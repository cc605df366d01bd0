/* Builds the replies of CLUSTER STATUS and CLUSTER MOVES, which the status page also uses. Each is
 * one RESP value that shows the cluster as this node sees it. The view must have the cluster's
 * members. */
#pragma once

#include "cluster/status/cluster_health.h"
#include "node/refused.h"
#include "wire/reply.h"

struct cluster_report {
    struct cluster_facts facts; /* facts.links is NULL */
    struct env *links;          /* for fault tolerance and link status */
    bool held;                  /* the caller holds all shards, so their groups can be queried */
    bool apart;         /* omit the backup and TLS fields, which the caller reports separately */
    bool shows_clients; /* the reader may see other clients and their keys */
    struct reply *out;
};

/* Writes the status of the last backup. Values that were never reported are 0. */
void cluster_report_backup(const struct cluster_report *r);
/* Writes certificate expiry and unencrypted links. */
void cluster_report_tls(const struct cluster_report *r);

/* Appends a sentence on the latest request that this limit has refused, or nothing. Also works on a
 * standalone node. */
void cluster_refused_say(const struct cluster_facts *f, enum refused_limit limit,
                         bool shows_clients, struct buffer *out);

void cluster_report_status(const struct cluster_report *r, const struct cluster_health *h);
void cluster_report_moves(const struct cluster_report *r);
