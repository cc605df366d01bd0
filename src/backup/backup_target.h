/* The server that a backup is restored into: what its keyspaces are, and how long a row may be. */
#pragma once

#include "backup/backup_manifest.h"
#include "client/limits.h"

struct backup_target {
    struct limits limits;
    bool clustered;             /* also if it does not say: else a keyspace would lose its mode */
    unsigned replicas;          /* of keyspace 0; 0: it does not say */
    bool quorum;                /* keyspace 0 is of MODE quorum */
    unsigned members;           /* that can hold replicas; 0: it does not say */
    uint64_t features;          /* that are on, a bit each */
    uint64_t command_bytes_max; /* UINT64_MAX: it stands alone, or does not say */
};

struct backup_target_keyspace {
    unsigned replicas;
    unsigned read, write; /* of MODE quorum; 0: it is strong */
    uint64_t ttl_s, history_s, keys;
    unsigned number;    /* DB; 0: none */
    bool one_partition; /* PARTITIONS 1 */
    bool siblings;
};

/* Limits that the server does not tell refuse nothing. */
struct backup_target backup_target_learn(struct client *client);
/* ST_NOTFOUND: there is none of that name. */
int backup_target_keyspace(struct client *client, const char *name, struct failure *failure,
                           struct backup_target_keyspace *ret_keyspace);

/* Says on the standard error in what `there` is not the keyspace that the backup has. name: its
 * own. whole: the restore will set the backup's TTL. */
void backup_target_compare(const struct backup_target *t, const struct backup_keyspace *k,
                           const char *name, bool whole,
                           const struct backup_target_keyspace *there);

/* ST_UNSUPPORTED: the server is too old for collections, or the keyspace is of MODE quorum. */
int backup_target_check_collections(struct client *client, const char *name,
                                    const struct backup_target_keyspace *there,
                                    struct failure *failure);

/* Whether the server takes every row of these lengths with one SET. */
bool backup_target_takes(const struct backup_target *t, const struct backup_longest *longest);
/* How many bytes of its value one command can carry beside that key. */
uint64_t backup_target_part_bytes(const struct backup_target *t, struct slice key);
/* ST_LIMIT: the row can't be written, not in parts either. The failure names key and setting.
 * Of the value only the length is used. A node comes with the key of its head. */
int backup_target_check(const struct backup_target *t, const char *keyspace, bool quorum,
                        const struct backup_item *item, struct failure *failure);
