/* Clients of Redis Cluster that count or list keys by asking every master and adding up.
 *
 * Any node of Torc answers for all keys, and must: plain clients talk to one. On the wire the data
 * connections of a cluster client are the same as a plain client's, so they can't be told apart
 * when DBSIZE, KEYS or SCAN comes. What can be told is who asks for the map of slots:
 *
 * - Libraries that add up are told of one master for all slots, with the others as its replicas. It
 *   speaks for all, so sums and lists are right. It passes on what others lead. Each library is
 *   known by what it says of itself. Not those that don't soon ask for the map again when a node is
 *   silent (go-redis, older ones of node-redis and Lettuce): one dead node would stop all that they
 *   do.
 * - redis-cli --cluster asks each node for the map and for its keys on one connection: a connection
 *   that begins with CLUSTER NODES is answered DBSIZE for the slots that CLUSTER NODES gives to
 *   this node.
 * - All others are told which node leads which slots. */
#pragma once

#include "command/cluster_call.h"

struct session;

/* The master of all slots for the client that sends this command, which is then one of `candidates`
 * that can serve: the same one whenever the client asks, while that is so. 0: it is to know who
 * leads what. */
uint64_t cluster_client_master(const struct call *c, const struct cluster_view *view,
                               const uint64_t *candidates, unsigned count);

/* Before the first CLUSTER NODES of a connection is answered. */
void cluster_client_asked_nodes(struct session *s);
