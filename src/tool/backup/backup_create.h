/* torc backup create: reads a consistent snapshot of a server or its cluster, and stores the new
 * pages. The manifest is written last, so a backup exists completely or not at all. If a node is
 * lost during the read, the backup restarts with a later snapshot and reuses the stored pages.
 *
 * The client may end up connected to another node of its cluster (backup/backup_nodes.h). */
#pragma once

#include "backup/backup_manifest.h"

struct backup_made {
    char name[BACKUP_NAME_BYTES];
    uint64_t new_bytes; /* size of the newly written pages */
    uint64_t read_ms;   /* how long its rows took, without waits for the cluster or for a prune */
};

struct backup_wish {
    bool partial; /* it may omit partitions that are down (backup/backup_partial.h) */
    bool users;   /* it includes users if they can be read, also without --with-users */
};

/* Returns ST_EXISTS if the store's latest backup is from another cluster
 * (backup/backup_origin.h). */
int backup_create(struct client *client, struct store *store, struct backup_wish wish,
                  struct failure *failure, struct backup_manifest *ret_manifest,
                  struct backup_made *ret_made);
