/* Restores a backup, plus the changes of its points in time (backup/backup_points.h) up to the
 * requested point. */
#pragma once

#include "backup/backup_points.h"
#include "backup/backup_restore.h"

/* `point` has the name "" for the backup itself, and gets the time of what was restored. All input
 * is read and checked before anything is written. Only damaged pages of the backup can be skipped:
 * skipping a point's changes would bring back older values. Users (backup/backup_users.h) come
 * last, as they may take this client's rights away. */
int backup_restore_at(struct client *client, struct store *store, struct backup_point *point,
                      const struct backup_restore_options *options, struct failure *failure,
                      struct backup_restored *ret_restored);
/* Checks that all points of the backup exist and are undamaged, and that the collections are
 * complete at the last point. */
int backup_verify_points(struct store *store, const char *backup, struct failure *failure);
/* Reads what a restore of the point needs: its backup, and the changes that lead to it. */
int backup_verify_chain(struct store *store, const struct backup_point *point,
                        struct failure *failure);
