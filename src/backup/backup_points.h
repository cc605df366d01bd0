/* Points in time: moments of the whole server or cluster between two backups, each with the keys
 * that have changed since the point before it. A point is as much one moment as a backup is, and is
 * made the same way; but nodes give only rows that changed (BACKUP READ ... SINCE).
 *
 *   points/BACKUP/POINT              what a backup has (backup/backup_manifest.h), written last
 *   changes/BACKUP/POINT.K-N         page N of its keyspace K: rows x (u32 partition | a row as
 *                                    backup/backup_page.h has it)
 *
 * A row that expired in 1970 stands for a key that was deleted, or has expired.
 *
 * POINT is the moment, as 20261220T113000.123Z, and for one with a name "-" and that name. Points
 * rest on the backup that was the latest then, and on those before them: `after` names the next one
 * on that way. They go with their backup. Where nodes don't know what has changed since the latest
 * backup, as it took long to make, they go on behind the points of the one before it.
 *
 * Where a node can't say what has changed in a partition, since it leads it only now, or began
 * anew, all of its rows are in the point (`wholes`). When that is much of all, another backup is
 * made first. It is also made when points have become larger than their backup: first for a point
 * by itself, beside those of an archive.
 *
 * If `prune` removes the backup of a point that is being made, the point is made again on a later
 * backup. `mark` waits for a running `prune` when there is a later backup than its own; `archive`
 * does not. `prune` keeps an older backup on which newer points rest, and `verify` without a name
 * reads it too. */
#pragma once

#include "backup/backup_manifest.h"

#define BACKUP_POINTS       "points/"
#define BACKUP_CHANGES      "changes/"
#define BACKUP_LABEL_MAX    60
#define BACKUP_GAP_MS       900000 /* points further apart are worth a word; --every is less */
#define BACKUP_OBJECT_BYTES (STORE_NAME_BYTES_MAX + 1)

struct backup_point {
    char backup[BACKUP_NAME_BYTES], name[BACKUP_POINT_BYTES];
    char label[BACKUP_LABEL_MAX + 1]; /* "": none */
    uint64_t moment_ms;
};

/* From the name of an object. false: it is no point. */
bool backup_point_read(const char *object, struct backup_point *ret_point);
void backup_point_object(const struct backup_point *p, char object[BACKUP_OBJECT_BYTES]);
void backup_point_page(const struct backup_point *p, size_t keyspace, size_t page,
                       char object[BACKUP_OBJECT_BYTES]);
/* Of a backup, NULL: of all; ascending by backup, then by moment. Owned by the caller: free(). */
int backup_points_list(struct store *s, const char *backup, struct failure *failure,
                       struct backup_point **ret_points, size_t *ret_count);

/* Makes one now, and a backup before it where there is none to rest on. label "": none; ST_EXISTS:
 * a point has that name; ST_INVALID: it can't be one; ST_LIMIT: several backups were made for it,
 * and each time the nodes did not know what had changed since. */
int backup_point_make(struct client *client, struct store *store, const char *label,
                      struct failure *failure, struct backup_point *ret_point);
/* Makes one every so often, until an interrupt. It fails when the first one does, unless nodes knew
 * too little (ST_LIMIT), and when the store or the server has refused it for a minute. After other
 * errors it says what is wrong, and tries again. */
int backup_archive(struct client *client, struct store *store, uint64_t every_ms, bool json,
                   struct failure *failure);
