/* The three probes. Any thread may ask; false: *why is a sentence without its end.
 *
 *   alive    no shard's thread hangs. It looks at nothing outside of the process: only then would a
 *            restart help.
 *   ready    the node has its data, is a member of its cluster, and each of its replicas has once
 *            had all that was committed. It stays ready until it is told to stop, whatever becomes
 *            of the cluster.
 *   serving  it is alive, has its data, is a member, and serves now (cluster/cluster_serving.h). It
 *            need not be ready: after a restart, one partition that is down keeps it from that. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#define SERVER_WHY_BYTES 512

struct server;

/* Main thread, now and then. */
void server_ready_look(struct server *server);

bool server_is_alive(struct server *server, char why[SERVER_WHY_BYTES]);
bool server_is_ready(struct server *server, char why[SERVER_WHY_BYTES]);
bool server_is_serving(struct server *server, char why[SERVER_WHY_BYTES]);
