/* The clients of the workload `atomic`, in a spread keyspace with the option ATOMIC.
 *
 * `torn`: the three keys of a triple are set, deleted and expire together. So MGET shows one value
 * in all, and EXISTS, TOUCH, DEL and UNLINK count all or none. A token is renamed among three other
 * keys, so exactly one of those exists.
 *
 * `order`: an MGET shows no write that follows it in its pipeline. */
#pragma once

#include "sim/cluster/queue_client.h"

struct atomic_clients *atomic_clients_new(struct queue_scene *scene);
void atomic_clients_free(struct atomic_clients *c);
bool atomic_clients_ready(const struct atomic_clients *c); /* whether the phase is over */
