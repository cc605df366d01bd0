/* Waits of blocked clients on a standalone node: each goes to the shard that owns its keys, and
 * stays there until a key wakes it or the client cancels it. */
#pragma once

#include "command/blocking/blocking.h"

extern const struct wait_transport wait_shards;
