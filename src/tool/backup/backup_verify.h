/* Reads the pages of a backup, several at a time: to verify them, and for a restore. */
#pragma once

#include "backup/backup_manifest.h"

#define BACKUP_LANES 4 /* pages that are read and written in parallel */

/* Gets all rows of a page. Called by several threads at once, each with a lane of its own. Lane 0
 * is the caller's thread. */
typedef int backup_page_fn(void *ctx, unsigned lane, const struct backup_keyspace *k,
                           const struct backup_page *page, struct slice rows,
                           struct failure *failure);
/* Passes each page of the keyspace to take(), in any order, until the first failure. */
int backup_read_pages(struct store *store, const struct backup_keyspace *k, backup_page_fn *take,
                      void *ctx, struct failure *failure);

/* Checks that all pages exist, are undamaged, and match the manifest's sums. Sets m->longest, as
 * backup_skip_damaged() does. */
int backup_verify_pages(struct store *store, struct backup_manifest *m, struct failure *failure);

struct backup_missing {
    uint64_t pages, rows;
    bool differs; /* the stored rows don't match the manifest's sums */
};
/* Takes the pages out of *m that are missing or damaged, and names each on the standard error.
 * ST_CORRUPT: nothing would be left. */
int backup_skip_damaged(struct store *store, struct backup_manifest *m, struct failure *failure,
                        struct backup_missing *ret_missing);
