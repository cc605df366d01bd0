/* torc backup prune: removes old backups, then the pages that none of those left
 * names and that are older than a day: a backup that was interrupted left them, and the next one
 * uses them.
 *
 * If no backup that stays has keys, the last one with keys of another cluster stays too. So the
 * backups of an empty replacement cluster do not push out those of the lost one. */
#pragma once

#include "backup/backup_manifest.h"

#define BACKUP_VERIFIED "verified/"

struct backup_pruned {
    uint64_t backups, bytes;
};

/* What stays: the latest `count`; when that is 0, all that is needed to restore any moment of the
 * last `ms`. Whole and partial backups are counted apart. A partial one also goes when all whole
 * ones that stay are later. */
struct backup_keep {
    unsigned count;
    uint64_t ms;
};

int backup_prune(struct store *s, struct backup_keep keep, struct failure *failure,
                 struct backup_pruned *ret_pruned);
