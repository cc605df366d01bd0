/* A shard's part of maxmemory. Without persistence, a node's shards share one limit.
 *
 * A shard may use whatever the others leave free, so keys need not be spread evenly. When memory is
 * full, each is entitled to what it cannot evict and an equal part of the remainder. A shard below
 * that grows, and those above it evict in their next turn. */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "store/engine_limit.h"

struct settings;
struct shard_thread;

struct shard_memory {
    uint64_t node_bytes; /* the limit for all shards together; 0: no limit */
    bool evicts;
    struct engine_evictions evictions;
    _Atomic uint64_t bytes, kept_bytes; /* for the other shards, as of the last turn's end */
    uint64_t warned_us;                 /* when the log last said that memory is full */
    uint64_t fresh_bytes;               /* of engine_usage(), at the last trim() */
    uint64_t sent_bytes;                /* to clients, as of then */
    uint64_t recalled_bytes;            /* of the budget, reserved for the cache */
    uint64_t check_us;                  /* when shard_memory_check() is due */
    _Atomic uint64_t clients_bytes;     /* of this shard's tracked keys and scripts, as of then */
};

struct shard_memory_large { /* the node's longest recent write */
    _Atomic uint64_t bytes, until_us;
};

/* While the shard is held, or not yet live. default_bytes is the limit if only a policy is set. */
void shard_memory_configure(struct shard_thread *t, const struct settings *s,
                            uint64_t default_bytes);

/* Call before and after the engine's turn, respectively, if node_bytes is not 0. */
void shard_memory_limit(struct shard_thread *t);
void shard_memory_publish(struct shard_thread *t);

/* Shrinks the cache by what clients use beside their requests (node/shares.h), unless cache-memory
 * is set, and trims the heap. Call before the engine's turn, from check_us on. */
void shard_memory_check(struct shard_thread *t);
/* The same between records of a replay, when only flushes need the cache's room. */
void shard_memory_replayed(struct shard_thread *t);

/* In a cluster, takes back the extra memory of a standalone node. It also shrinks the cache to make
 * room for the copies of large writes, until a minute after the node's last one. Call before the
 * engine's turn. */
void shard_memory_lend(struct shard_thread *t);
void shard_memory_note_large(const struct shard_thread *t, uint64_t bytes);

/* Logs that writes are refused for lack of memory, at most once a minute. */
void shard_memory_warn(struct shard_thread *t);
