/* Resolves the setting advertise-host: the address that other nodes use for this one.
 *
 * A name is resolved periodically on its own thread (net/seeker.h), so no other thread blocks on
 * DNS. Startup waits until the name has an address. When the record changes, the new address goes
 * to gossip and the cluster log. A name that stops resolving keeps its last address.
 *
 * An address of this machine is preferred, and is never replaced by a foreign one, because DNS
 * caches alternate between old and new records. Foreign addresses are allowed for nodes behind NAT.
 * All functions are for the main thread. */
#pragma once

#include "node/config.h"

struct server;

/* Call after server_cluster_open(). Returns ST_INVALID if the setting is not a name or an
 * address. */
int server_advertise_open(struct server *server, char error[CONFIG_ERROR_BYTES]);
/* Waits until the name resolves. The shard and HTTP threads must be running, to report the wait.
 * Returns ST_CLOSED if a shutdown was requested meanwhile. */
int server_advertise_wait(struct server *server);
void server_advertise_tick(struct server *server); /* announces a changed address */
void server_advertise_free(struct server *server); /* does not wait for the resolver */
