/* torc backup restore --replace: deletes the keys of all keyspaces, or of the selected one.
 *
 * Whatever can be known to make the restore fail is checked before that. The checks of any restore
 * come first: pages, lengths and quotas. This module adds the user's rights, the free space and
 * trial writes. The space is an estimate from the backup's compressed size. */
#pragma once

#include "backup/backup_restore.h"
#include "backup/backup_target.h"

struct backup_replace {
    const struct backup_manifest *m;
    const struct backup_restore_options *options;
    const struct backup_target *target;
    uint64_t keys, weight_bytes; /* to be restored */
    uint64_t stored_bytes;       /* their pages, times their replicas */
    bool has_ttls, has_siblings; /* some keyspace has a default TTL, or SIBLINGS */
    bool has_cache;              /* some keyspace evicts */
    bool creates, alters;        /* some keyspace is missing, or gets PARTITIONS 1 or a number */
    bool is_rerun;               /* an earlier run has passed the checks, and may have deleted */
    uint64_t deleted_keys;       /* set by backup_replace_check() */
};

/* Changes nothing. */
int backup_replace_check(struct client *client, struct backup_replace *r, struct failure *failure);
/* Shows that each partition of the keyspace acknowledges writes, by deleting keys that don't exist.
 * Waits through a failover. If the keyspace does not exist yet, or the user may not delete keys,
 * checks that enough nodes are alive. May change the client's keyspace. */
int backup_replace_try_writes(struct client *client, const struct backup_target *t,
                              const char *name, const struct backup_target_keyspace *kind,
                              bool exists, struct failure *failure);
/* Asks on a terminal; a dry run prints what would be deleted instead. */
int backup_replace_confirm(struct client *client, const struct backup_replace *r,
                           struct failure *failure);
/* The selected keyspace must exist. */
int backup_replace_delete(struct client *client, const struct backup_selection *only,
                          struct failure *failure);
/* Adds to a failure of the checks that nothing was deleted, unless that is clear from it. */
void backup_replace_say_unchanged(struct failure *failure);
