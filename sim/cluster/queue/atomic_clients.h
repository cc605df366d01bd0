/* The clients of the workload `atomic`, in a spread keyspace with the option ATOMIC.
 *
 * `torn`: the three keys of a triple are set, deleted and expire together. So MGET shows one value
 * in all, and EXISTS, TOUCH, DEL and UNLINK count all or none. A token is renamed among three other
 * keys, so exactly one of those exists.
 *
 * `order`: an MGET shows no write that follows it in its pipeline. Each client also pipelines
 * transactions on a pair of its own, which share one: a read shows the last write before it, and
 * MSETNX of new keys succeeds. Some of them write a common key, and so go to the keyspace's lane.
 */
#pragma once

#include "sim/cluster/queue/queue_client.h"

struct atomic_clients *atomic_clients_new(struct queue_scene *scene);
void atomic_clients_free(struct atomic_clients *c);
bool atomic_clients_ready(const struct atomic_clients *c); /* whether the phase is over */
