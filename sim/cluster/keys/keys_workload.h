/* The clients of sim/cluster/keys/keys_clients.h under faults: `keys` on three nodes, `single` on a
 * standalone node with one to four shards and with fsync always or everysec. */
#pragma once

#include "sim/world/workload.h"

extern const struct workload workload_keys, workload_single;
