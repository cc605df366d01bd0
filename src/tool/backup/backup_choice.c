#include "backup/backup_choice.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "backup/backup_keyspaces.h"
#include "backup/backup_order.h"
#include "backup/backup_partial.h"
#include "backup/backup_unfinished.h"
#include "base/utc.h"
#include "client/moment.h"

#define NUMBER_AHEAD_MS_MAX INT64_C(86400000) /* allowed lead over the local clock */

struct latest {
    struct backup_point point;        /* the newest whole state */
    char backup[BACKUP_NAME_BYTES];   /* the last whole backup */
    char partial[BACKUP_NAME_BYTES];  /* a later partial one; "": none */
    char doubted[BACKUP_POINT_BYTES]; /* a newer point that is dated in the future; "": none */
};

/* --- an empty state --- */

struct other { /* another backup with keys; name "": none */
    char name[BACKUP_NAME_BYTES];
    uint64_t moment_ms, rows;
};

static bool is_other(const struct backup_manifest *m, const struct backup_manifest *last)
{
    bool same = m->cluster[0] != '\0' && strcmp(m->cluster, last->cluster) == 0;
    return backup_manifest_rows(m) > 0 && (!same || backup_manifest_rows(last) == 0);
}

/* Finds the latest backup up to `name` that satisfies is_other(). Skips unreadable backups. */
static int find_other(struct store *s, const char *name, const struct backup_manifest *last,
                      struct failure *failure, struct other *ret_other)
{
    struct store_list all;
    struct failure ignored;
    int st = backup_manifest_list(s, failure, &all);
    if (st < 0)
        return st;
    size_t end = all.count;
    while (end > 0 && strcmp(all.items[end - 1].name + BACKUP_FOLDER_BYTES, name) != 0)
        end--;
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
                           "nothing was restored: the newest state has no keys, and backup %s of "
                           "%s has %" PRIu64 ". Say which one: `torc backup restore DIRECTORY %s`, "
                           "or --at with a time or `latest`.",
                           other.name, moment, other.rows, other.name);
    fprintf(stderr,
            "torc: WARNING: the last backup, %s with %" PRIu64 " key%s, is of the cluster that it "
            "is restored into. The last one of another cluster is %s of %s with %" PRIu64 ".\n",
            name, rows, rows == 1 ? "" : "s", other.name, moment, other.rows);
    return 0;
}

/* --- --at --- */

/* Replaces *point by the last backup up to at_ms, if the point is older or unset (moment 0). The
 * archive may have stopped before that backup. */
static int prefer_backup(struct store *store, uint64_t at_ms, struct failure *failure,
                         struct backup_point *point)
{
    char oldest[BACKUP_NAME_BYTES], newest[BACKUP_NAME_BYTES];
    struct store_list all;
    bool found = false;
    int st = backup_manifest_list_in(store, BACKUP_FOLDER, failure, &all);
    if (st < 0)
        return st;
    backup_manifest_name(point->moment_ms, oldest);
    backup_manifest_name(at_ms, newest);
    for (size_t i = all.count; i > 0 && st == 0 && !found; i--) {
        const char *name = all.items[i - 1].name + BACKUP_FOLDER_BYTES;
        struct backup_manifest m;
        if (strncmp(name, oldest, BACKUP_SECOND_CHARS) < 0)
            break;
        if (strncmp(name, newest, BACKUP_SECOND_CHARS) > 0)
            continue;
        st = backup_manifest_get(store, name, failure, &m);
        if (st < 0)
            break;
        found = m.moment_ms <= at_ms && m.moment_ms > point->moment_ms;
        if (found) {
            *point = (struct backup_point){.moment_ms = m.moment_ms};
            snprintf(point->backup, sizeof(point->backup), "%s", name);
        }
        backup_manifest_free(&m);
    }
    store_list_free(&all);
    return st;
}

/* Rejects a digits-only date such as 20260301091400. It would parse as a Unix time years ahead, and
 * so select the latest point. */
static int parse_at(const char *at, struct failure *failure, int64_t *ret_ms)
{
    struct failure ignored;
    char text[UTC_BYTES];
    int64_t ms;
    if (moment_parse(slice_str(at), false, false, &ms, &ignored) < 0)
        return failure_set(failure, ST_NOTFOUND,
                           "no point in time has the name %.60s (`torc backup list` shows them), "
                           "and it is not a time with a zone, such as 2027-01-31T10:00:00Z.",
                           at);
    bool number = strchr(at, '-') == NULL;
    if (number && ms > (int64_t)time(NULL) * 1000 + NUMBER_AHEAD_MS_MAX) {
        utc_text((uint64_t)ms, text);
        return failure_set(
            failure, ST_INVALID,
            "no point in time has the name %.60s, and as a time since 1970 it is in "
            "the future: %s. Write a time with its zone, such as 2027-01-31T10:00:00Z.",
            at, text);
    }
    *ret_ms = ms;
    return 0;
}

/* Replaces l->point, which is the last backup, by a newer point of an earlier one. A backup with a
 * lower serial has none. A point in the future may be from a clock that was ahead, unless it
 * closely follows the one before: then it is this machine's clock that is behind. */
static void prefer_point(const struct backup_order *order, const struct backup_point *points,
                         size_t count, struct latest *l)
{
    struct backup_point *point = &l->point;
    uint64_t now = (uint64_t)time(NULL) * 1000;
    uint64_t serial = backup_order_serial(order, l->backup);
    for (const struct backup_point *p = points; p < points + count; p++) {
        if (p->moment_ms <= point->moment_ms || strcmp(p->backup, l->backup) > 0 ||
            backup_order_serial(order, p->backup) != serial)
            continue;
        if (p->moment_ms < (now > point->moment_ms ? now : point->moment_ms) + BACKUP_GAP_MS)
            *point = *p;
        else
            memcpy(l->doubted, p->name, sizeof(l->doubted));
    }
}

/* Fails if a point rests on a backup after `last` that is missing. A prune removes only earlier
 * ones, so the store has lost that backup, and `last` is not the newest state. */
static int check_bases(struct store *store, const struct backup_point *points, size_t count,
                       const char *last, struct failure *failure)
{
    struct backup_order order;
    struct backup_manifest m;
    int st = backup_order_get(store, failure, &order);
    if (st < 0)
        return st;
    for (size_t i = 0; i < count && st == 0; i++) {
        const char *base = points[i].backup;
        if ((i > 0 && strcmp(base, points[i - 1].backup) == 0) ||
            !backup_order_is_before(&order, last, base))
            continue;
        st = backup_manifest_get(store, base, failure, &m);
        if (st == 0)
            backup_manifest_free(&m);
        else if (st == ST_NOTFOUND)
            failure_set(failure, st,
                        "nothing was restored: backup %s is missing, and newer points in time rest "
                        "on it. Put it back, or choose an earlier state: `%s` is the last backup, "
                        "and `torc backup list` shows its points for --at.",
                        base, last);
    }
    backup_order_free(&order);
    return st;
}

/* Finds the last point of the backup that was made last, whatever the times of others. If it has
 * none, points may have gone on after an earlier backup (backup/backup_points.h). Otherwise the
 * result is the backup itself. */
static int find_latest(struct store *store, const struct backup_point *points, size_t count,
                       struct failure *failure, struct latest *l)
{
    struct backup_manifest m;
    struct backup_order order;
    int st = backup_partial_last_whole(store, failure, l->backup, l->partial);
    if (st == 0)
        st = check_bases(store, points, count, l->backup, failure);
    for (size_t i = 0; i < count && st == 0; i++)
        if (strcmp(points[i].backup, l->backup) == 0)
            l->point = points[i];
    if (st < 0 || l->point.name[0] != '\0')
        return st;
    st = backup_manifest_get(store, l->backup, failure, &m);
    if (st < 0)
        return st;
    l->point.moment_ms = m.moment_ms;
    memcpy(l->point.backup, l->backup, sizeof(l->backup));
    backup_manifest_free(&m);
    st = backup_order_get(store, failure, &order);
    if (st < 0)
        return st;
    prefer_point(&order, points, count, l);
    backup_order_free(&order);
    return 0;
}

static int choose_latest(struct store *store, const struct backup_point *points, size_t count,
                         struct failure *failure, struct backup_point *ret_point)
{
    struct latest l = {0};
    int st = find_latest(store, points, count, failure, &l);
    if (st < 0)
        return st;
    backup_partial_tell_later(l.backup, l.partial);
    if (l.doubted[0] != '\0')
        fprintf(stderr,
                "torc: WARNING: a point in time is in the future by this machine's clock, and is "
                "not restored. If this clock is behind, restore with `--at %s`.\n",
                l.doubted);
    *ret_point = l.point;
    return 0;
}

int backup_choice_at(struct store *store, const char *at, struct failure *failure,
                     struct backup_point *ret_point)
{
    struct backup_point *points, point = {0};
    const struct backup_point *found = NULL;
    size_t count;
    int64_t moment_ms = -1;
    char text[UTC_BYTES];
    struct backup_order order = {0};
    int st = backup_points_list(store, NULL, failure, &points, &count);
    if (st < 0)
        return st;
    st = backup_order_get(store, failure, &order);
    /* The last one: a mark's name is free again once its backup is gone, before its point is. */
    for (size_t i = 0; i < count && at[0] != '\0'; i++)
        if ((strcmp(points[i].label, at) == 0 || strcmp(points[i].name, at) == 0) &&
            (found == NULL || !backup_order_is_before(&order, points[i].backup, found->backup)))
            found = &points[i];
    if (st == 0 && found == NULL && strcmp(at, "latest") == 0)
        st = choose_latest(store, points, count, failure, &point);
    else if (st == 0 && found == NULL)
        st = parse_at(at, failure, &moment_ms);
    for (size_t i = 0; i < count && moment_ms >= 0; i++)
        if (points[i].moment_ms <= (uint64_t)moment_ms &&
            (found == NULL || points[i].moment_ms > found->moment_ms))
            found = &points[i];
    if (found != NULL)
        point = *found;
    free(points);
    backup_order_free(&order);
    if (st == 0 && moment_ms >= 0)
        st = prefer_backup(store, (uint64_t)moment_ms, failure, &point);
    if (st == 0 && point.backup[0] == '\0')
        st = failure_set(failure, ST_NOTFOUND,
                         "there is no point in time and no backup at or before %s: `torc backup "
                         "list` shows them.",
                         at);
    if (st < 0)
        return st;
    if (moment_ms >= 0 && (uint64_t)moment_ms - point.moment_ms > BACKUP_GAP_MS) {
        utc_text(point.moment_ms, text);
        fprintf(stderr, "torc: nothing was stored between %s and the time that was asked for.\n",
                text);
    }
    *ret_point = point;
    return 0;
}

/* --- neither a name nor --at --- */

/* Whether a restore that names no state may take the newest point. */
static int check_point(struct client *client, const struct backup_selection *only,
                       const struct latest *l, struct failure *failure)
{
    struct backup_unfinished other;
    int st = backup_unfinished_get(client, failure, &other);
    if (st < 0 || other.id == backup_selection_id(only, l->point.moment_ms))
        return st; /* the same command has begun with that point */
    if (other.id == backup_selection_id(only, other.moment_ms))
        return backup_unfinished_refuse(&other, failure);
    st = backup_selection_is_all(only) && !only->replace
             ? backup_keyspaces_check_empty(client, only, failure)
             : ST_EXISTS;
    if (st != ST_EXISTS)
        return st;
    return failure_set(failure, ST_INVALID,
                       "nothing was restored: points in time are newer than the last backup, and "
                       "only a full restore into an empty server takes the newest by itself. Add "
                       "`%s` for that backup, `--at %s` for the newest point, or --at with an "
                       "earlier time or a mark: `torc backup list` shows them.",
                       l->backup, l->point.name);
}

int backup_choice_newest(struct client *client, struct store *store,
                         const struct backup_selection *only, struct failure *failure,
                         struct backup_point *ret_point)
{
    struct latest l = {0};
    struct backup_point *points;
    size_t count;
    int st = backup_points_list(store, NULL, failure, &points, &count);
    if (st < 0)
        return st;
    st = find_latest(store, points, count, failure, &l);
    free(points);
    if (st == 0 && l.doubted[0] != '\0')
        return failure_set(failure, ST_INVALID,
                           "nothing was restored: a point in time is in the future by this "
                           "machine's clock. Add `--at %s` if this clock is behind, or else `--at "
                           "latest`.",
                           l.doubted);
    if (st == 0 && l.partial[0] != '\0' &&
        strncmp(l.point.name, l.partial, BACKUP_SECOND_CHARS) <= 0)
        return failure_set(failure, ST_INVALID,
                           "nothing was restored: the last backup, %s, is partial. Add `--at "
                           "latest` for the newest whole state. Then add the partial one's keys: "
                           "`torc backup restore DIRECTORY %s --merge`.",
                           l.partial, l.partial);
    if (st == 0 && l.point.name[0] != '\0')
        st = check_point(client, only, &l, failure);
    if (st == 0)
        *ret_point = l.point;
    return st;
}
