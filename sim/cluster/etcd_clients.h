/* The clients of the workload `etcd`. Their calls enter the gRPC port of any node, above HTTP/2,
 * and sim/check/etcd_history.h judges what they saw.
 *
 * While faults happen they read, write, compact, and grant, renew and revoke leases. Watchers begin
 * now or at an old revision, ask for progress, stop reading for a while, and resume at other nodes.
 * When all is well again, one more lease gets a key. If that outlives its TTL by 2 s, the run fails
 * as `lease_late`. A status that no client should get fails it as `reply`. */
#pragma once

#include "sim/cluster/queue_client.h"

struct etcd_clients;

struct etcd_clients *etcd_clients_new(struct queue_scene *scene); /* before the nodes start */
void etcd_clients_free(struct etcd_clients *all);                 /* after the processes */
/* Whether they have done their part of the scene's phase. In the last one that includes judging. */
bool etcd_clients_ready(struct etcd_clients *all);
