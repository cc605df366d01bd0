/* Visits the rows that one keyspace had at the restored moment: those from the chain of points in
 * time (m->later), and those in the backup's pages that no point has replaced. */
#pragma once

#include "backup/backup_verify.h"

struct backup_walk {
    bool nodes; /* visit the tree nodes of collections instead of the keys */
    /* Called once per row, even an expired one, on the same threads as backup_page_fn. later: the
     * row comes from a point in time, where an expired row may mark a deletion. */
    int (*row)(void *ctx, unsigned lane, const struct backup_item *item, bool later,
               struct failure *failure);
    void *ctx;
};

/* Keeps in memory the keys of all rows that come from points in time. */
int backup_walk(struct store *store, const struct backup_manifest *m,
                const struct backup_keyspace *k, const struct backup_walk *walk,
                struct failure *failure);
