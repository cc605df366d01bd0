/* Chooses the state to restore: a point in time, or a backup, for which the point's name is "".
 *
 * Unless the user names a state, a restore takes the newest one or fails. The newest point may hold
 * the mistake that a restore is to undo. And after a cluster is lost, the newest state may be from
 * its empty replacement. */
#pragma once

#include "backup/backup_origin.h"
#include "backup/backup_points.h"
#include "backup/backup_selection.h"

/* at: a point's name, `latest`, or a time, which selects the last point or backup up to it. */
int backup_choice_at(struct store *store, const char *at, struct failure *failure,
                     struct backup_point *ret_point);
/* For a restore without a name or --at. A point is taken only by a full restore into an empty
 * target, and by the rerun of a restore. Otherwise the failure lists the choices. */
int backup_choice_newest(struct client *client, struct store *store,
                         const struct backup_selection *only, struct failure *failure,
                         struct backup_point *ret_point);
/* `m` is the newest state: backup `name`, or a point of it. `target` is the cluster to restore
 * into. Returns ST_INVALID if `m` has no keys and an earlier backup has some. Warns on stderr if
 * `m` is from the target itself and an earlier backup from another cluster has keys. */
int backup_choice_check(struct store *s, const char *name, const struct backup_manifest *m,
                        const struct backup_origin *target, struct failure *failure);
