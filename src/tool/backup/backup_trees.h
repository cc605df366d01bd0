/* The collections of one keyspace of a backup: which key each node belongs to, and whether each
 * collection is whole. A node names only its object, and a restore has to send it with its key,
 * since the target may have other partitions. Nodes that no head names are garbage that was not
 * swept yet, and are left out.
 *
 * It holds the key and about 200 bytes of each collection that is a tree or is damaged. */
#pragma once

#include "backup/backup_selection.h"

struct backup_trees;

struct backup_trees *backup_trees_create(void);
void backup_trees_free(struct backup_trees *t); /* NULL is allowed */

/* Accepts any row, from any thread. A head must be added before its nodes. */
void backup_trees_add(struct backup_trees *t, const struct backup_item *item);
/* Adds the selected collections that have not expired at now_ms, and checks them as the target
 * will. One that is malformed or lacks nodes is ST_CORRUPT. With `skips` it is named on the
 * standard error instead, and counts as damaged. */
int backup_trees_read(struct backup_trees *t, struct store *store, const struct backup_manifest *m,
                      const struct backup_keyspace *k, const struct backup_selection *only,
                      uint64_t now_ms, bool skips, struct failure *failure);
/* ST_CORRUPT: a collection of the backup is malformed or lacks nodes. */
int backup_trees_verify(struct store *store, const struct backup_manifest *m,
                        struct failure *failure);

struct backup_trees_summary {
    uint64_t whole, damaged;  /* collections */
    struct slice longest_key; /* key of the row with the longest key plus value; borrowed */
    uint64_t longest_bytes;   /* value length of the row with longest_key */
    uint64_t hash; /* of the nodes of collections that never expire, without object ids */
};
struct backup_trees_summary backup_trees_summary(const struct backup_trees *t);

bool backup_trees_is_damaged(const struct backup_trees *t, struct slice key);
/* false: the node belongs to no collection that was added, or to a damaged one. */
bool backup_trees_owner(const struct backup_trees *t, const struct backup_item *node,
                        struct slice *ret_key, uint64_t *ret_number);
