/* Which reads are a use of their key, and so delay its eviction from a keyspace with MAXSIZE.
 *
 * As in Redis, commands that only inspect a key are no use, and after CLIENT NO-TOUCH only TOUCH
 * is. Log entries and requests to other nodes do not carry NO-TOUCH. The steps of a transaction
 * over several partitions name no commands, so they use each key that they read. */
#pragma once

#include "call/call.h"

void key_use_slow(const struct call *c, const struct key *key);

/* After the call has read a live key. */
static inline void key_use(const struct call *c, const struct key *key)
{
    uint64_t measured = metrics_read(&c->node->sizes_measured);
    if (unlikely(measured != 0) && (measured >> c->db & 1))
        key_use_slow(c, key);
}
