/* What a new point in time needs to know of a backup's earlier points (backup/backup_points.h).
 *
 * A day can have 86,400 points. So all but the latest few hundred are summed up in one object, and
 * only later names are listed:
 *
 *   changes/BACKUP/summary    compressed text, words separated by spaces: the time before which
 *                             points are covered | `since` | their bytes | the names of the marks
 *
 * The object is a cache of a listing. It is ignored if it is damaged, and any version of it is
 * valid. So writers need no lock, and older builds may add points without updating it.
 *
 * Not guaranteed: a point is overlooked if a hundred later ones were stored before it. */
#pragma once

#include "backup/backup_points.h"

#define BACKUP_SUMMARY "summary"

struct backup_summary {
    struct backup_point last; /* name "": the backup has no points */
    struct backup_point mark; /* the point that has the label; name "": none */
    uint64_t changed_bytes;   /* of the points that are not older than `since` */
};

/* `backup` and `since` are names of backups. Finds `mark` if there is a `label`, and
 * `changed_bytes` if it is "". */
int backup_summary_get(struct store *s, const char *backup, const char *since, const char *label,
                       struct failure *failure, struct backup_summary *ret_summary);
