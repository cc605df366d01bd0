/* torc backup restore: the rows of a backup as writes to a server of any size; and whether they
 * came to be what they were. */
#pragma once

#include "cli/backup_manifest.h"

/* Reads all pages: each must be there and undamaged, and their sums those of the manifest. Notes
 * m->longest, as backup_skip_damaged() does. */
int backup_verify_pages(struct store *store, struct backup_manifest *m, struct failure *failure);

struct backup_missing {
    uint64_t pages, rows;
    bool differs; /* what is there is not what the backup says that it had */
};
/* Takes the pages out of *m that are missing or damaged, and names each on the standard error.
 * ST_CORRUPT: nothing would be left. */
int backup_skip_damaged(struct store *store, struct backup_manifest *m, struct failure *failure,
                        struct backup_missing *ret_missing);

struct backup_restore_options {
    bool merge;        /* also into a server that holds keys; else that is ST_EXISTS */
    bool skip_damaged; /* backup_skip_damaged(); whoever calls backup_restore() has done so */
    bool with_users;
    bool rows_only; /* of a trial: keyspaces are made without their modes and replicas */
};

struct backup_restored {
    uint64_t rows, expired; /* expired: since the backup, so not written */
    unsigned users;
    struct backup_missing missing;
};
/* Pages are to be verified before. ST_LIMIT: a row is too long for the server; none was written. */
int backup_restore(struct client *client, struct store *store, const struct backup_manifest *m,
                   const struct backup_restore_options *options, struct failure *failure,
                   struct backup_restored *ret_restored);

/* Restores it into a server of its own, in a temporary directory, and compares. */
int backup_verify_restore(struct store *store, const struct backup_manifest *m,
                          struct failure *failure);
