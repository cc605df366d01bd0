/* The source of a live import: a Redis, or all masters of its cluster in turn.
 *
 * Errors name the source and refer to its password, so that users don't take them for the
 * destination's. A Torc source counts as one node, since any node serves the whole cluster. */
#pragma once

#include "client/args.h"
#include "client/client.h"
#include "client/keyspaces.h"
#include "transfer/scan.h"

#define REDIS_SOURCE_NODES_MAX 1000
#define REDIS_SOURCE_SLOTS     16384

struct redis_source {
    struct address_url url;
    char name[300];       /* "the Redis at host:port", for the current node */
    struct client client; /* connected to the current node */
    char database[CLIENT_KEYSPACE_BYTES_MAX + 1]; /* the connection's current database */
    bool is_cluster;
    bool has_stale_counts;                        /* Kvrocks counts its keys only on request */
    struct address nodes[REDIS_SOURCE_NODES_MAX]; /* the masters, or the standalone server */
    size_t node_count;
    char own_id[48];            /* in its cluster, of the node that `url` names; or "" */
    unsigned slots_missing;     /* slots that no master owns */
    uint64_t layout;            /* a checksum of the slots and their masters, at the start */
    bool slots_moved;           /* set by redis_source_check_slots() */
    bool hides_migrations;      /* likewise */
    struct keyspaces databases; /* set by redis_source_list() */

    char given_host[ADDRESS_HOST_BYTES_MAX + 1]; /* in the user's address */
    uint16_t owners[REDIS_SOURCE_SLOTS]; /* at the start: 1 + an index of `nodes`; 0: none */
    uint64_t evictions; /* 1 + the count at the last redis_source_count_evictions(); 0: unknown */
};

/* Discovers the nodes, and connects to the first. *ret_source is NULL on failure. */
int redis_source_open(const struct address_url *url, const struct args *args, uint64_t timeout_ms,
                      struct failure *failure, struct redis_source **ret_source);
/* A source of one node, with the login of `source`. redis_source_use() connects it. */
struct redis_source *redis_source_at(const struct redis_source *source, const struct address *node);
void redis_source_close(struct redis_source *source); /* NULL is allowed */

/* Connects to node i and uses a database there. */
int redis_source_use(struct redis_source *source, size_t i, const char *database,
                     struct failure *failure);
/* Selects a database at the current node. Returns ST_NOTFOUND if the server has no such database,
 * and ST_DENIED if it does not say. */
int redis_source_select(struct redis_source *source, int number, struct failure *failure);
/* How many keys the current node has evicted since the last call. 0 if that is unknown. */
uint64_t redis_source_count_evictions(struct redis_source *source);
/* Whether it answers a PING. After a failed save that is MISCONF, and reads are still served. */
bool redis_source_is_pong(const struct resp_reply *reply);
/* To be called when a node has been read. A key that moves to a node that was read earlier is
 * missed without any error, so this notes whether slots have moved or are moving. */
int redis_source_check_slots(struct redis_source *source, struct failure *failure);
/* A checksum of a reply to CLUSTER SLOTS. It ignores the order of the ranges, which differs between
 * nodes. */
uint64_t redis_source_layout(const struct resp_reply *slots);
/* Lists the databases of all nodes, like keyspaces_list(). Returns ST_UNSUPPORTED if a Redis
 * refuses the commands needed for that. A database whose keys the source has not counted has 0. */
int redis_source_list(struct redis_source *source, bool count, struct failure *failure);
/* Whether the user has chosen which databases are taken. */
bool redis_source_is_chosen(const struct redis_source *source, const struct args *args);
/* If not, fails unless only database 0 is known to hold keys. ST_INVALID: another one does. */
int redis_source_check_choice(struct redis_source *source, const struct args *args,
                              struct failure *failure);
struct scan_from redis_source_scan(struct redis_source *source);
