/* The address that other nodes use for this one, where the setting advertise-host gives it.
 *
 * A name is looked up again and again on a thread of its own (net/seeker.h), so no other thread
 * waits for the resolver. The start waits until the name has an address. When the record changes,
 * gossip and the cluster log are told the new address. A name that stops resolving keeps its last
 * address.
 *
 * An address of this machine is preferred to any other one, and is not given up for one: DNS caches
 * answer with old and new records in turn. Other addresses are allowed, as nodes behind NAT need
 * them. All functions are for the main thread. */
#pragma once

#include "node/config.h"

struct server;

/* After server_cluster_open(). ST_INVALID: the setting can be neither a name nor an address. */
int server_advertise_open(struct server *server, char error[CONFIG_ERROR_BYTES]);
/* With the shards' threads and HTTP started, which say what the node waits for. ST_CLOSED: the
 * server was told to stop meanwhile. */
int server_advertise_wait(struct server *server);
void server_advertise_tick(struct server *server); /* passes a new address on */
void server_advertise_free(struct server *server); /* does not wait for the resolver */
