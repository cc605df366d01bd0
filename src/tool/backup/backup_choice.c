#include "backup/backup_choice.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "backup/backup_points.h"
#include "base/utc.h"

struct other { /* another backup with keys; name "": none */
    char name[BACKUP_NAME_BYTES];
    uint64_t moment_ms, rows;
};

static bool is_other(const struct backup_manifest *m, const struct backup_manifest *last)
{
    bool same = m->cluster[0] != '\0' && strcmp(m->cluster, last->cluster) == 0;
    return backup_manifest_rows(m) > 0 && (!same || backup_manifest_rows(last) == 0);
}

/* Finds the latest earlier backup that satisfies is_other(). Skips unreadable backups. */
static int find_other(struct store *s, const char *name, const struct backup_manifest *last,
                      struct failure *failure, struct other *ret_other)
{
    struct store_list all;
    struct failure ignored;
    int st = backup_manifest_list(s, failure, &all);
    if (st < 0)
        return st;
    size_t end = 0;
    while (end < all.count && strcmp(all.items[end].name + BACKUP_FOLDER_BYTES, name) != 0)
        end++;
    for (size_t i = end; i > 0 && ret_other->name[0] == '\0'; i--) {
        const char *older = all.items[i - 1].name + BACKUP_FOLDER_BYTES;
        struct backup_manifest m;
        if (backup_manifest_get(s, older, &ignored, &m) < 0)
            continue;
        if (is_other(&m, last)) {
            snprintf(ret_other->name, sizeof(ret_other->name), "%s", older);
            ret_other->moment_ms = m.moment_ms;
            ret_other->rows = backup_manifest_rows(&m);
        }
        backup_manifest_free(&m);
    }
    store_list_free(&all);
    return 0;
}

int backup_choice_check(struct store *s, const char *name, const struct backup_manifest *m,
                        const struct backup_origin *target, struct failure *failure)
{
    struct other other = {0};
    char moment[UTC_BYTES];
    uint64_t rows = backup_manifest_rows(m);
    bool own =
        target->ids.len > 0 && m->cluster[0] != '\0' && backup_origin_may_be(target, m->cluster);
    int st = rows == 0 || own ? find_other(s, name, m, failure, &other) : 0;
    if (st < 0 || other.name[0] == '\0')
        return st;
    utc_text(other.moment_ms, moment);
    if (rows == 0)
        return failure_set(failure, ST_INVALID,
                           "nothing was restored: the last backup, %s, has no keys, and %s of %s "
                           "has %" PRIu64 ". Say which one: `torc backup restore DIRECTORY %s`.",
                           name, other.name, moment, other.rows, other.name);
    fprintf(stderr,
            "torc: WARNING: the last backup, %s with %" PRIu64 " key%s, is of the cluster that it "
            "is restored into. The last one of another cluster is %s of %s with %" PRIu64 ".\n",
            name, rows, rows == 1 ? "" : "s", other.name, moment, other.rows);
    return 0;
}

/* Searches all backups: points may be based on an older one (backup/backup_points.h). */
void backup_choice_tell_points(struct store *s, const char *name, const struct backup_manifest *m,
                               bool whole)
{
    struct backup_point *points;
    const struct backup_point *last = NULL;
    struct failure why;
    size_t count, newer = 0;
    char moment[UTC_BYTES];
    if (backup_points_list_beside(s, name, &why, &points, &count) < 0) {
        fprintf(stderr, "torc: there may be newer points in time: %s\n", why.text);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        if (points[i].moment_ms <= m->moment_ms)
            continue;
        newer++;
        if (last == NULL || points[i].moment_ms > last->moment_ms)
            last = &points[i];
    }
    if (last != NULL) {
        utc_text(last->moment_ms, moment);
        fprintf(
            stderr,
            "torc: WARNING: %zu point%s in time %s newer than this backup, and not restored. The "
            "latest is of %s: %s--at %s` %s.\n",
            newer, newer == 1 ? "" : "s", newer == 1 ? "is" : "are", moment,
            whole ? "`torc backup restore DIRECTORY " : "add `", last->name,
            whole ? "restores it, into an empty server" : "to this command to restore from it");
    }
    free(points);
}
