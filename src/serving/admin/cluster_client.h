/* Supports Redis Cluster clients that count or list keys by asking every master and adding up.
 *
 * Every Torc node must answer for all keys, because plain clients talk to only one. A cluster
 * client's data connections look like a plain client's, so DBSIZE, KEYS and SCAN can't distinguish
 * them. But a client can be recognized when it asks for the slot map:
 *
 * - Libraries that add up get one master for all slots, with the other nodes as its replicas. That
 *   node answers for all keys, so sums and lists are right, and it forwards commands to the
 *   leaders. Libraries are recognized by how they identify themselves. This excludes those that are
 *   slow to refresh the map when a node is unresponsive (go-redis, older versions of node-redis and
 *   Lettuce): one dead node would block them completely.
 * - redis-cli --cluster asks each node for the map and for its keys on one connection. So on a
 *   connection that begins with CLUSTER NODES, DBSIZE counts only the slots that CLUSTER NODES
 *   assigns to this node.
 * - All other clients get the real leader of each slot. */
#pragma once

#include "command/cluster_call.h"

struct session;

/* Whether the client is one of the libraries that get one master. */
bool cluster_client_adds_up(const struct session *s);

/* Returns the node to show this client as the master of all slots, or 0 to show the real leaders.
 * The client gets the same one of `candidates` each time, as long as that node can serve. */
uint64_t cluster_client_master(const struct call *c, const struct cluster_view *view,
                               const uint64_t *candidates, unsigned count);

/* Call before answering a connection's first CLUSTER NODES. */
void cluster_client_asked_nodes(struct session *s);
