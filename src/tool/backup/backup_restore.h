/* torc backup restore: writes the rows of a backup to a server or cluster of any size. A trial
 * restore also compares the result with the backup. The steps of a restore:
 *
 *   1. Checks, which change nothing. A dry run ends here, and --replace asks.
 *   2. Keyspaces are created (backup/backup_keyspaces.h). If one is refused, no key is restored.
 *      Sessions of numbered requests are ended, as a backup does not record their answers.
 *      Function libraries are loaded, and replace others (backup/backup_libraries.h).
 *   3. The target records that a restore has begun (backup/backup_unfinished.h). Only then does
 *      --replace delete keys (backup/backup_replace.h). Limits are set (backup/backup_limits.h).
 *   4. For each keyspace, the tree nodes of collections are written (backup/backup_trees.h),
 *      then the keys. The cluster's settings follow (backup/backup_settings.h).
 *   5. The record of step 3 is removed.
 *
 * The caller then writes the users (backup/backup_replay.h).
 *
 * A restore of selected keys leaves sessions, settings, libraries, users and existing keyspaces as
 * they are.
 *
 * With --missing every write is conditional, so the target decides atomically for each key. Quorum
 * keyspaces have no such writes, and are refused.
 *
 * Each of a key's siblings is added by its own VSET. Siblings beyond the key's limits are reported
 * and skipped, and the restore continues.
 *
 * A key is left out only if it has expired by the clocks of both `torc` and the server. A value
 * that does not fit into one command with its key is written in parts, except in MODE quorum. */
#pragma once

#include "backup/backup_selection.h"
#include "backup/backup_verify.h"
#include "client/question.h"

struct backup_restore_options {
    struct backup_selection
        only;          /* the caller of backup_restore() has applied it to the manifest */
    bool merge;        /* allow existing keys in the target, instead of ST_EXISTS */
    bool dry_run;      /* prints a line for each keyspace, and changes nothing */
    bool json;         /* print only JSON on stdout */
    bool skip_damaged; /* backup_restore()'s caller has run backup_skip_damaged() */
    bool with_users, without_users;
    bool newest;               /* the user has named no backup and no point */
    const struct asker *asker; /* for --replace, as in struct args */
    bool rows_only; /* for a trial: ignore modes and replicas; write siblings as one string */
};

struct backup_restored {
    uint64_t rows, expired; /* expired: rows skipped as their TTL has run out */
    uint64_t overwritten;   /* rows whose key exists; counted only by a dry run */
    uint64_t kept;          /* keys that --missing left alone; not among `rows` */
    uint64_t damaged;       /* collections that were left out */
    uint64_t siblings_left; /* values that were left out, as their key had too many */
    uint64_t trees_hash;    /* sum of all keyspaces' backup_trees_summary() hashes */
    uint64_t evicted;       /* by the caches that got keys */
    uint64_t libraries;
    unsigned users;
    bool partial; /* the backup lacks partitions */
    struct backup_missing missing;
};
/* The caller must verify the pages first. These errors occur before any write: ST_LIMIT if a row is
 * too long for the server, ST_UNSUPPORTED if the server can't hold collections or siblings, and
 * ST_CORRUPT if a collection is damaged. */
int backup_restore(struct client *client, struct store *store, const struct backup_manifest *m,
                   const struct backup_restore_options *options, struct failure *failure,
                   struct backup_restored *ret_restored);

/* Restores the backup to a temporary server, and compares the result. *ret_siblings_left: how many
 * values a real restore would leave out; their keys are printed. */
int backup_verify_restore(struct store *store, const struct backup_manifest *m,
                          struct failure *failure, uint64_t *ret_siblings_left);
