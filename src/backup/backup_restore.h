/* torc backup restore: the rows of a backup as writes to a server of any size; and whether they
 * came to be what they were. A restore goes in these steps:
 *
 *   1. Checks, which change nothing. A dry run ends here.
 *   2. Keyspaces are created (backup/backup_keyspaces.h). If one is refused, no key is restored.
 *      Sessions of numbered requests are ended, as a backup does not record their answers.
 *   3. The target records that a restore has begun (backup/backup_unfinished.h).
 *   4. Rows are written: of each keyspace the nodes of its collections (backup/backup_trees.h),
 *      then its keys. Then come the cluster's settings (backup/backup_settings.h).
 *   5. The record is removed.
 *   6. Users are written. They come last, as they may take this client's rights away.
 *
 * A restore of selected keys leaves sessions, settings, users and existing keyspaces as they are.
 *
 * Each of a key's siblings is added by a VSET of its own. Those beyond the key's limits are named
 * and left out, and the rest goes on.
 *
 * A key is left out only if it has expired by the clocks of both `torc` and the server. A value
 * that does not fit into one command with its key is written in parts, except in MODE quorum. */
#pragma once

#include "backup/backup_selection.h"
#include "backup/backup_verify.h"

struct backup_restore_options {
    struct backup_selection
        only;          /* the caller of backup_restore() has applied it to the manifest */
    bool merge;        /* also where the target holds such keys; else that is ST_EXISTS */
    bool dry_run;      /* prints a line for each keyspace, and changes nothing */
    bool json;         /* the standard output takes only JSON */
    bool skip_damaged; /* backup_skip_damaged(); whoever calls backup_restore() has done so */
    bool with_users;
    bool rows_only; /* of a trial: no modes and replicas, and a key's siblings are one string */
};

struct backup_restored {
    uint64_t rows, expired; /* expired: since the backup, so not written */
    uint64_t overwritten;   /* of the rows; counted only by a dry run */
    uint64_t damaged;       /* collections that were left out */
    uint64_t siblings_left; /* values that were left out, as their key had too many */
    uint64_t trees_hash;    /* the sum of what backup_trees_summary() says of each keyspace */
    unsigned users;
    struct backup_missing missing;
};
/* Pages are to be verified before. Nothing was written after ST_LIMIT: a row is too long for the
 * server; ST_UNSUPPORTED: it can't hold a collection or siblings; ST_CORRUPT: a collection is
 * damaged. */
int backup_restore(struct client *client, struct store *store, const struct backup_manifest *m,
                   const struct backup_restore_options *options, struct failure *failure,
                   struct backup_restored *ret_restored);

/* Restores it into a server of its own, in a temporary directory, and compares.
 * *ret_siblings_left: the values that a real restore would leave out; their keys were named. */
int backup_verify_restore(struct store *store, const struct backup_manifest *m,
                          struct failure *failure, uint64_t *ret_siblings_left);
