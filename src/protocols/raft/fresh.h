/* Messages that have waited for a busy shard. Promises count from a message's step, since a later
 * time is the safe one for them. Freshness (raft_fresh_us()) counts from its arrival. */
#pragma once

#include <stdint.h>

struct raft;

/* Call after a message that was handled at step_us, and had arrived waited_ms earlier. */
void raft_message_waited(struct raft *r, uint64_t step_us, uint32_t waited_ms);
