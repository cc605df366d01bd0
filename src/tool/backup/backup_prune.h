/* torc backup prune: removes old backups (backup/backup_keep.h), then the pages that no remaining
 * backup refers to. Pages left by an interrupted backup are kept for a day, so that the next backup
 * can reuse them. A backup that is being restored stays (backup/backup_hold.h). */
#pragma once

#include "backup/backup_keep.h"

#define BACKUP_VERIFIED "verified/"

struct backup_pruned {
    uint64_t backups, bytes;
};

int backup_prune(struct store *s, struct backup_keep keep, struct failure *failure,
                 struct backup_pruned *ret_pruned);
/* Only reads the store, and takes no lock. Appends the names of the backups that backup_prune()
 * would remove to `names`, each with its NUL. */
int backup_prune_dry(struct store *s, struct backup_keep keep, struct failure *failure,
                     struct buffer *names, struct backup_pruned *ret_pruned);
