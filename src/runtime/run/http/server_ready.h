/* The three probes, for any thread. On false, `why` has the reason, without a final period.
 *
 *   alive    no shard's thread hangs. Nothing outside the process is checked, since a restart
 *            would not fix it.
 *   ready    the node has loaded its data, is a member of its cluster, and each of its replicas
 *            has caught up once. It stays ready until shutdown, whatever happens to the cluster.
 *   serving  it is alive, has its data, is a member, and serves now
 * (cluster/status/cluster_serving.h). It need not be ready: after a restart, one partition that is
 * down prevents readiness. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#define SERVER_WHY_BYTES 512

struct server;

/* Makes readiness permanent once it is reached. Call periodically on the main thread. */
void server_ready_look(struct server *server);

bool server_is_alive(struct server *server, char why[SERVER_WHY_BYTES]);
bool server_is_ready(struct server *server, char why[SERVER_WHY_BYTES]);
bool server_is_serving(struct server *server, char why[SERVER_WHY_BYTES]);
