/* The three probes, for any thread. On false, `why` has the reason, without a final period.
 *
 *   alive    no shard's thread hangs. Nothing outside the process is checked, since a restart
 *            would not fix it.
 *   ready    the node has loaded its data, is a member of its cluster, and each of its replicas
 *            has caught up once. Failures of other nodes don't change that. It is not ready while
 *            it is being removed, or has the hostname of a member that is down.
 *   serving  it is alive, has its data, is a member, and serves now
 * (cluster/status/cluster_serving.h). It need not be ready: after a restart, one partition that is
 * down prevents readiness. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#define SERVER_WHY_BYTES 512

struct server;

/* Records that the replicas have caught up. Call periodically on the main thread. */
void server_ready_look(struct server *server);

bool server_is_alive(struct server *server, char why[SERVER_WHY_BYTES]);
bool server_is_ready(struct server *server, char why[SERVER_WHY_BYTES]);
bool server_is_serving(struct server *server, char why[SERVER_WHY_BYTES]);
