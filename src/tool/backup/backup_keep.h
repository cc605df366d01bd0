/* Chooses the backups that `prune` removes (backup/backup_prune.h).
 *
 * Ages count back from the latest backup or from now, whichever is earlier. So two clocks must
 * agree that a backup is old: the server's and this machine's.
 *
 * If no kept backup has keys, the latest non-empty backup of another cluster is kept too. So the
 * backups of an empty replacement cluster do not push out those of the lost one. A manifest that an
 * operator has renamed is always kept, and is not counted. */
#pragma once

#include "backup/backup_manifest.h"

/* Retention: keep the latest `count` backups, or if that is 0, all that is needed to restore any
 * moment of the last `ms`. Complete and partial backups are counted separately. A partial backup is
 * also removed if it is older than all kept complete ones. */
struct backup_keep {
    unsigned count;
    uint64_t ms;
};

/* Lists the manifests of all backups. The first *ret_goes are to be removed. */
int backup_keep_choose(struct store *s, struct backup_keep keep, struct failure *failure,
                       struct store_list *ret_all, size_t *ret_goes);
