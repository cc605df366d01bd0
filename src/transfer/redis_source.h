/* What an import copies from: a Redis, or all masters of its cluster, one after the other.
 *
 * All that goes wrong here is said of that Redis and of its password, as there is another server
 * that the copy goes to. A Torc speaks for its whole cluster, so it is one node. */
#pragma once

#include "client/client.h"
#include "client/keyspaces.h"
#include "transfer/scan.h"

#define REDIS_SOURCE_NODES_MAX 1000
#define REDIS_SOURCE_SLOTS     16384

struct redis_source {
    struct address_url url;
    char name[300];       /* "the Redis at host:port": of the node that is read now */
    struct client client; /* connected to it */
    char database[CLIENT_KEYSPACE_BYTES_MAX + 1]; /* that this connection uses */
    bool is_cluster;
    struct address nodes[REDIS_SOURCE_NODES_MAX]; /* masters; of a server alone: itself */
    size_t node_count;
    unsigned slots_missing;     /* that no master has */
    uint64_t layout;            /* a checksum of the slots and their masters, at the start */
    bool slots_moved;           /* after redis_source_check_slots() */
    struct keyspaces databases; /* after redis_source_list() */
};

/* Learns all of that; connected to the first node afterwards. NULL *ret_source on failure. */
int redis_source_open(const struct address_url *url, const struct secure *secure,
                      uint64_t timeout_ms, struct failure *failure,
                      struct redis_source **ret_source);
void redis_source_close(struct redis_source *source); /* NULL is allowed */

/* Connects to node i and uses a database there. */
int redis_source_use(struct redis_source *source, size_t i, const char *database,
                     struct failure *failure);
/* To be called when a node has been read. A key that moves to a node that was read earlier is
 * missed without any error, so this notes whether slots have moved or are moving. */
int redis_source_check_slots(struct redis_source *source, struct failure *failure);
/* The databases of all nodes, as keyspaces_list() has them. ST_UNSUPPORTED: a Redis refuses
 * the commands that would show them. */
int redis_source_list(struct redis_source *source, bool count, struct failure *failure);
struct scan_from redis_source_scan(struct redis_source *source);
