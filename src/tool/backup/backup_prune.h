/* torc backup prune: removes old backups, then the pages that no remaining backup refers to. Pages
 * left by an interrupted backup are kept for a day, so that the next backup can reuse them.
 *
 * If no kept backup has keys, the latest non-empty backup of another cluster is kept too. So the
 * backups of an empty replacement cluster do not push out those of the lost one. */
#pragma once

#include "backup/backup_manifest.h"

#define BACKUP_VERIFIED "verified/"

struct backup_pruned {
    uint64_t backups, bytes;
};

/* Retention: keep the latest `count` backups, or if that is 0, all that is needed to restore any
 * moment of the last `ms`. Complete and partial backups are counted separately. A partial backup is
 * also removed if it is older than all kept complete ones. */
struct backup_keep {
    unsigned count;
    uint64_t ms;
};

int backup_prune(struct store *s, struct backup_keep keep, struct failure *failure,
                 struct backup_pruned *ret_pruned);
