/* The environment (node/env.h) of a shard in a real process: clocks, the log, links to other nodes,
 * and the other shards' threads. The `struct env` must be that of a `struct shard_thread`. */
#pragma once

#include "node/env.h"

extern const struct env_ops shard_env_ops;
