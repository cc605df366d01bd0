/* The server that a backup is restored into: what its keyspaces are, and how long a row may be. */
#pragma once

#include "backup/backup_manifest.h"
#include "client/limits.h"

struct backup_target {
    struct limits limits;
    bool clustered;             /* true if unknown, so that no keyspace loses its mode */
    unsigned replicas;          /* of keyspace 0; 0: unknown */
    bool quorum;                /* keyspace 0 has MODE quorum */
    unsigned members;           /* nodes that can hold replicas; 0: unknown */
    unsigned members_alive;     /* those of them that can be reached */
    unsigned partitions;        /* 0: standalone, or unknown */
    uint64_t command_bytes_max; /* UINT64_MAX: standalone, or unknown */
    bool conditional;           /* set by the caller: strings are written by sink_put_missing() */
};

struct backup_target_keyspace {
    unsigned replicas;
    unsigned read, write; /* quorum sizes; 0: a strong keyspace */
    uint64_t ttl_s, history_s, keys;
    unsigned number;    /* DB; 0: none */
    bool one_partition; /* PARTITIONS 1 */
    bool siblings, atomic;
    struct backup_limit limit;
    uint64_t size_bytes, evictions; /* 0 without a limit */
    bool spreading;                 /* its home is being copied to all partitions */
};

/* Queries the server. Limits that it does not report count as unlimited.
 * Sets client->retries, except for a standalone server, which may return without the keys that it
 * has acknowledged, and for a cluster of which no majority is reachable. */
struct backup_target backup_target_learn(struct client *client);
/* Returns ST_NOTFOUND if the target has no such keyspace. */
int backup_target_keyspace(struct client *client, const char *name, struct failure *failure,
                           struct backup_target_keyspace *ret_keyspace);

/* Prints on stderr how the target's keyspace `there`, called `name`, differs from the backup's `k`.
 * whole: the restore will set the backup's TTL. */
void backup_target_compare(const struct backup_target *t, const struct backup_keyspace *k,
                           const char *name, bool whole,
                           const struct backup_target_keyspace *there);

/* ST_UNSUPPORTED: the keyspace has MODE quorum, which takes no collections. */
int backup_target_check_collections(const char *name, const struct backup_target_keyspace *there,
                                    struct failure *failure);

/* Whether the server takes every row of these lengths with one SET. */
bool backup_target_takes(const struct backup_target *t, const struct backup_longest *longest);
/* How many value bytes fit into one command with this key. */
uint64_t backup_target_part_bytes(const struct backup_target *t, struct slice key);
/* Returns ST_LIMIT if the row can't be written, even in parts. The failure names the key and the
 * setting. Only the value's length is used. For a tree node, pass its head's key. */
int backup_target_check(const struct backup_target *t, const char *keyspace, bool quorum,
                        const struct backup_item *item, struct failure *failure);
