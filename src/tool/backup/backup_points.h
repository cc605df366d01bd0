/* Points in time are incremental backups of the whole server or cluster. Each holds the keys that
 * have changed since the previous point. A point is as consistent as a backup, and is made the same
 * way, except that nodes send only changed rows (BACKUP READ ... SINCE).
 *
 *   points/BACKUP/POINT              the manifest (backup/backup_manifest.h), written last
 *   changes/BACKUP/POINT.K-N         page N of its keyspace K: rows x (u32 partition | a row as
 *                                    in backup/backup_page.h)
 *
 * A row that expired in 1970 marks a deleted or expired key.
 *
 * POINT is the time, such as 20261220T113000.123Z, followed by "-" and the point's name if it has
 * one. Points form a chain that starts at their base, the backup that was the latest then. `after`
 * names the previous point. Points are removed with their base. If the latest backup took so long
 * that nodes don't know the changes since, new points extend the previous backup's chain.
 *
 * A node that has just become a partition's leader, or has restarted, does not know the partition's
 * changes, nor does any after a keyspace has spread. The point then holds all its rows (`wholes`).
 * If that applies to many partitions, a new backup is made first. A new backup is also made when
 * the points have grown larger than their base: `mark` makes it before the point, and `archive` in
 * the background. Both also make one if their first point builds on anything damaged.
 *
 * If `prune` removes the base of a point that is being made, the point is made again on a later
 * backup. `mark` waits for a running `prune` when there is a later backup than its base; `archive`
 * does not. `prune` keeps an older backup that is the base of newer points, and `verify` without a
 * name reads it too. */
#pragma once

#include "backup/backup_manifest.h"

#define BACKUP_POINTS       "points/"
#define BACKUP_CHANGES      "changes/"
#define BACKUP_LABEL_MAX    60
#define BACKUP_GAP_MS       900000 /* longer gaps between points are reported; --every is less */
#define BACKUP_OBJECT_BYTES (STORE_NAME_BYTES_MAX + 1)

struct backup_point {
    char backup[BACKUP_NAME_BYTES], name[BACKUP_POINT_BYTES];
    char label[BACKUP_LABEL_MAX + 1]; /* "": none */
    uint64_t moment_ms;
};

/* Parses an object's name. Returns false if it does not name a point. */
bool backup_point_read(const char *object, struct backup_point *ret_point);
void backup_point_object(const struct backup_point *p, char object[BACKUP_OBJECT_BYTES]);
void backup_point_page(const struct backup_point *p, size_t keyspace, size_t page,
                       char object[BACKUP_OBJECT_BYTES]);
/* Lists the points of `backup` (NULL: of all), sorted by backup and time. The caller frees them. */
int backup_points_list(struct store *s, const char *backup, struct failure *failure,
                       struct backup_point **ret_points, size_t *ret_count);
/* Lists only those points of `backup` whose names sort after `after`. */
int backup_points_list_after(struct store *s, const char *backup, const char *after,
                             struct failure *failure, struct backup_point **ret_points,
                             size_t *ret_count);
/* Like backup_points_list() of all, but without the points of backups whose serial is below that of
 * `backup` (backup/backup_order.h). Those are older than `backup`, whatever their times say. */
int backup_points_list_beside(struct store *s, const char *backup, struct failure *failure,
                              struct backup_point **ret_points, size_t *ret_count);

/* Makes a point now, after a new backup if there is no usable base. `label` may be "". ST_EXISTS:
 * the label is taken. ST_INVALID: it is malformed. ST_LIMIT: several backups were made, and each
 * time the nodes did not know the changes since. */
int backup_point_make(struct client *client, struct store *store, const char *label,
                      struct failure *failure, struct backup_point *ret_point);
/* Makes a point each every_ms, until interrupted. Fails if the first point fails, except with
 * ST_LIMIT, or if the store or the server has refused access for a minute. Prints other errors, and
 * retries. */
int backup_archive(struct client *client, struct store *store, uint64_t every_ms, bool json,
                   struct failure *failure);
