/* The clients of the workload `etcd`. Their calls enter the gRPC port of any node, above HTTP/2,
 * and sim/check/etcd_history.h checks the results.
 *
 * During faults they read, write, compact, and grant, renew and revoke leases. Watchers start at
 * the current or an old revision, request progress, pause reading, and resume at other nodes. After
 * healing, a key is put with one last lease. If the key outlives the TTL by 2 s, the run fails as
 * `lease_late`. An unexpected status fails it as `reply`. */
#pragma once

#include "sim/cluster/queue/queue_client.h"

struct etcd_clients;

struct etcd_clients *etcd_clients_new(struct queue_scene *scene); /* call before the nodes start */
void etcd_clients_free(struct etcd_clients *all);                 /* free the processes first */
/* Returns true once the clients have finished the current phase. In the last phase it also checks
 * the history. */
bool etcd_clients_ready(struct etcd_clients *all);
