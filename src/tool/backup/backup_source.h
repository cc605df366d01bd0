/* Reads a consistent snapshot of all partitions of a server or its cluster. It sends BACKUP BEGIN
 * to one node, then reads pages from each node that holds images (snapshots of partitions).
 * Transactions in progress are applied or left out according to their decision
 * (wire/backup_row.h). */
#pragma once

#include "backup/backup_manifest.h"

struct backup_source;

/* Also fills keyspaces, partitions and the moment of *ret_manifest, which has no pages yet. */
int backup_source_begin(struct client *client, struct failure *failure,
                        struct backup_manifest *ret_manifest, struct backup_source **ret_source);

struct backup_begin {
    bool partial; /* omit partitions that are down; the manifest lists them */
    bool once;    /* one attempt, instead of a minute of them */
};
/* Like backup_source_begin(). ST_LOCKED: the one attempt has failed, and another may succeed. The
 * failure's text is then the server's reason. */
int backup_source_begin_with(struct client *client, struct backup_begin how,
                             struct failure *failure, struct backup_manifest *ret_manifest,
                             struct backup_source **ret_source);
/* Converts an error reply to a failure: ST_DENIED if waiting won't help, else ST_AGAIN. */
int backup_source_refused(const struct resp_reply *reply, struct failure *failure);
/* Releases the nodes' images. NULL is allowed. */
void backup_source_end(struct backup_source *s);

struct backup_visit {
    /* Called once per row. The keys of a keyspace and partition come together, in ascending order.
     * Its tree nodes come later, ordered likewise. */
    int (*row)(void *ctx, unsigned partition, struct backup_keyspace *k,
               const struct backup_item *item, struct failure *failure);
    void *ctx;
    /* The manifest id of an earlier backup. Only rows changed or deleted (`gone`) since then are
     * visited, if the nodes still know the changes. 0: all rows. */
    int64_t since;
    /* With `since`: called if a partition's changes are unknown. All its rows follow. */
    int (*whole)(void *ctx, unsigned layer, unsigned partition, struct failure *failure);
};
int backup_source_read(struct backup_source *s, const struct backup_visit *visit,
                       struct failure *failure);
