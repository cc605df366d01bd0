/* The machine's memory, maxmemory and maxmemory-policy, at the start and whenever one changes.
 * With persistence they size tables and caches (node/config_sizes.c); without, they limit the keys
 * (run/shard/shard_memory.h). Threads and the queues of peer links stay as they were at the start.
 */
#pragma once

#include <stdatomic.h>
#include <stddef.h>

#include "node/shard.h"

struct server;
struct settings;

struct server_memory {
    uint64_t machine_bytes; /* in force; changes only while all shards are held */
    uint64_t probe_ms;      /* when the main thread reads the limit next */
    atomic_bool resizing;   /* shard 0 owns the fields below, otherwise the main thread */
    uint64_t probed_bytes;
    struct env_task task;
    struct shard_hold hold;
};

/* Call after creating the shards, before they are live. Warns of values that CONFIG SET would
 * refuse. */
void server_memory_start(struct server *server);

/* Returns freed memory to the system once it exceeds a small part of the node's memory. The
 * allocator would keep it for seconds, while tables allocate new chunks. Main thread. */
void server_memory_tick(const struct server *server);

/* Reads the machine's limit once a second. If it has changed, shard 0 holds all shards and resizes
 * the node. Main thread, while the shards are live; it does not wait for them. */
void server_memory_follow(struct server *server, uint64_t now_ms);

/* Both need all shards held. The check fails with ST_INVALID and a reason in `error`. */
int server_memory_check(const struct server *server, const struct settings *fresh, unsigned setting,
                        char *error, size_t error_bytes);
void server_memory_changed(struct server *server, const struct settings *s);
