/* The clients of the workload `home`: a keyspace with PARTITIONS 1 behaves as one Redis.
 *
 * `order`: each writer numbers its writes, and pipelines them with reads over two strings, a hash
 * and a sorted set: plainly, in scripts, in MULTI and with REQ. Its own reads show exactly its
 * earlier writes. Another client that sees one of its writes sees all earlier ones. Only an
 * uncertain write may be missing, or late.
 *
 * `phantom`: a script raises an epoch, and deletes all keys that KEYS or SCAN finds. Other clients
 * create such a key and read the epoch in one step. So exactly the next epoch's script finds it.
 *
 * Where the home spreads, scripts declare their keys. After the switch a writer's own reads are
 * judged as before, but another client's are not. A script then needs a fixed prefix to list keys,
 * and may miss those that are acknowledged after it was sent. */
#pragma once

#include "sim/cluster/queue/queue_client.h"

struct home_clients *home_clients_new(struct queue_scene *scene);
void home_clients_free(struct home_clients *h);
/* Whether the phase is over. In QUEUE_CALM that includes judging the run. */
bool home_clients_ready(struct home_clients *h);
