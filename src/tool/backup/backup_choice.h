/* Checks that the latest backup is the right one to restore. After a cluster is lost, the latest
 * backup may be from its empty replacement, while the wanted data is in an earlier one. */
#pragma once

#include "backup/backup_origin.h"

/* `m` is the latest backup, called `name`. `target` is the cluster to restore into. Returns
 * ST_INVALID if `m` has no keys and an older backup has some. Warns on stderr if `m` is from the
 * target itself and an older backup from another cluster has keys. */
int backup_choice_check(struct store *s, const char *name, const struct backup_manifest *m,
                        const struct backup_origin *target, struct failure *failure);
/* If there are points in time later than `m`, says so on stderr, with how to restore the last.
 * whole: the restore covers all keys. */
void backup_choice_tell_points(struct store *s, const char *name, const struct backup_manifest *m,
                               bool whole);
