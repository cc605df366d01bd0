/* maxmemory and maxmemory-policy, at the start and after CONFIG SET. With persistence they size
 * tables and caches (node/config_sizes.c); without, they limit the keys (run/shard/shard_memory.h).
 */
#pragma once

#include <stddef.h>

struct server;
struct settings;

/* Call after creating the shards, before they are live. Warns of values that CONFIG SET would
 * refuse. */
void server_memory_start(struct server *server);

/* Returns freed memory to the system once it exceeds a small part of the node's memory. The
 * allocator would keep it for seconds, while tables allocate new chunks. Main thread. */
void server_memory_tick(const struct server *server);

/* Both need all shards held. The check fails with ST_INVALID and a reason in `error`. */
int server_memory_check(const struct server *server, const struct settings *fresh, unsigned setting,
                        char *error, size_t error_bytes);
void server_memory_changed(struct server *server, const struct settings *s);
