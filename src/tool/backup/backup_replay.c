#include "backup/backup_replay.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "backup/backup_hold.h"
#include "backup/backup_order.h"
#include "backup/backup_partial.h"
#include "backup/backup_trees.h"
#include "base/check.h"
#include "base/codec.h"
#include "base/mem.h"
#include "base/utc.h"
#include "client/interrupt.h"
#include "client/moment.h"

#define NUMBER_AHEAD_MS_MAX INT64_C(86400000) /* allowed lead over the local clock */

struct step { /* one point of the chain from the backup to the requested point */
    struct backup_point point;
    struct backup_manifest m;
};

struct replay {
    struct backup_later later;
    struct store *store;
    struct backup_selection only; /* changes of other keyspaces are not read */
    struct step *steps;           /* oldest first */
    size_t count;
    unsigned layers, partitions;
    /* Per layer and partition: 1 + the index of the last step that has a full copy, which
     * supersedes earlier steps and the backup. 0: no step has one. */
    size_t *begins;
    uint32_t space;    /* the keyspace that next() is reading */
    size_t step, page; /* next()'s position; step counts down */
    struct buffer rows;
    struct backup_longest longest; /* among the rows returned so far */
};

static void replay_free(struct replay *r)
{
    for (size_t i = 0; i < r->count; i++)
        backup_manifest_free(&r->steps[i].m);
    free(r->steps);
    free(r->begins);
    buffer_free(&r->rows);
}

/* --- choosing the point --- */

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

/* Replaces *point, which is the last backup, by a newer point of an earlier one. A backup with a
 * lower serial has none. A point in the future may be from a clock that was ahead, unless it
 * closely follows the one before: then it is this machine's clock that is behind. */
static void prefer_point(const struct backup_order *order, const struct backup_point *points,
                         size_t count, struct backup_point *point)
{
    const struct backup_point last = *point, *doubted = NULL;
    uint64_t now = (uint64_t)time(NULL) * 1000;
    uint64_t serial = backup_order_serial(order, last.backup);
    for (const struct backup_point *p = points; p < points + count; p++) {
        if (p->moment_ms <= point->moment_ms || strcmp(p->backup, last.backup) > 0 ||
            backup_order_serial(order, p->backup) != serial)
            continue;
        if (p->moment_ms < (now > point->moment_ms ? now : point->moment_ms) + BACKUP_GAP_MS)
            *point = *p;
        else
            doubted = p;
    }
    if (doubted != NULL)
        fprintf(stderr,
                "torc: WARNING: a point in time is in the future by this machine's clock, and is "
                "not restored. If this clock is behind, restore with `--at %s`.\n",
                doubted->name);
}

/* Finds the last point of the backup that was made last, whatever the times of others. If it has
 * none, points may have gone on after an earlier backup (backup/backup_points.h). Otherwise the
 * result is the backup itself. */
static int find_latest(struct store *store, const struct backup_order *order,
                       const struct backup_point *points, size_t count, struct failure *failure,
                       struct backup_point *point)
{
    struct backup_manifest m;
    char last[BACKUP_NAME_BYTES];
    int st = backup_partial_last_whole(store, failure, last);
    for (size_t i = 0; i < count && st == 0; i++)
        if (strcmp(points[i].backup, last) == 0)
            *point = points[i];
    if (st < 0 || point->name[0] != '\0')
        return st;
    st = backup_manifest_get(store, last, failure, &m);
    if (st < 0)
        return st;
    *point = (struct backup_point){.moment_ms = m.moment_ms};
    memcpy(point->backup, last, sizeof(last));
    backup_manifest_free(&m);
    prefer_point(order, points, count, point);
    return 0;
}

static int choose(struct store *store, const char *at, struct failure *failure,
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
        st = find_latest(store, &order, points, count, failure, &point);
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

/* --- the chain of points --- */

static void add_step(struct replay *r, const struct step *step)
{
    if ((r->count & (r->count - 1)) == 0) /* grow at 0 and each power of two */
        r->steps = mem_realloc(r->steps, (r->count * 2 + 1) * sizeof(*r->steps));
    r->steps[r->count++] = *step;
}

/* Reverses the steps, which were collected newest first. */
static void turn_steps(struct replay *r)
{
    for (size_t i = 0, n = r->count; i < n / 2; i++) {
        struct step later = r->steps[i];
        r->steps[i] = r->steps[n - 1 - i];
        r->steps[n - 1 - i] = later;
    }
}

static int find_way(struct replay *r, const struct backup_point *target, struct failure *failure)
{
    struct step step = {.point = *target};
    for (;;) {
        char object[BACKUP_OBJECT_BYTES];
        struct failure why;
        backup_point_object(&step.point, object);
        int st = backup_manifest_get_as(r->store, object, &why, &step.m);
        if (st < 0)
            return failure_set(failure, st,
                               "the way to that point goes by %s, which can't be read: %.300s "
                               "Choose a time before it, or after the next backup.",
                               step.point.name, why.text);
        add_step(r, &step);
        if (step.m.after[0] == '\0')
            break;
        if (strcmp(step.m.after, step.point.name) >= 0) /* damage could form a cycle */
            return failure_set(failure, ST_CORRUPT, "point %s is damaged.", step.point.name);
        snprintf(step.point.name, sizeof(step.point.name), "%s", step.m.after);
    }
    turn_steps(r);
    return 0;
}

static size_t *begins(const struct replay *r, unsigned layer, unsigned partition)
{
    return &r->begins[(size_t)layer * r->partitions + partition];
}

static int find_begins(struct replay *r, struct failure *failure)
{
    CHECK(r->steps != NULL);
    const struct backup_manifest *last = &r->steps[r->count - 1].m;
    r->partitions = last->partitions;
    for (size_t i = 0; i < last->keyspace_count; i++)
        if (last->keyspaces[i].layer >= r->layers)
            r->layers = last->keyspaces[i].layer + 1;
    r->begins = mem_zalloc(((size_t)r->layers * r->partitions + 1) * sizeof(*r->begins));
    for (size_t i = 0; i < r->count; i++) {
        const struct backup_manifest *m = &r->steps[i].m;
        if (m->partitions != r->partitions)
            return failure_set(failure, ST_CORRUPT, "point %s is of another server.",
                               r->steps[i].point.name);
        for (size_t n = 0; n < m->whole_count; n++)
            if (m->wholes[n].layer < r->layers && m->wholes[n].partition < r->partitions)
                *begins(r, m->wholes[n].layer, m->wholes[n].partition) = i + 1;
    }
    return 0;
}

/* --- rows --- */

static int get_page(struct replay *r, size_t step, size_t keyspace, size_t page,
                    struct failure *failure)
{
    const struct step *s = &r->steps[step];
    char object[BACKUP_OBJECT_BYTES];
    struct failure why;
    backup_point_page(&s->point, keyspace, page, object);
    int st =
        backup_page_get_as(r->store, object, &s->m.keyspaces[keyspace].pages[page], &why, &r->rows);
    if (st == 0)
        return 0;
    return failure_set(
        failure, st == ST_NOTFOUND ? ST_CORRUPT : st,
        "changes of point %s are missing or damaged: %.300s Choose a time before it.",
        s->point.name, why.text);
}

/* Copies the rows that no later full copy supersedes to *out, in page format. */
static int take_rows(struct replay *r, unsigned layer, size_t step, struct failure *failure,
                     struct buffer *out)
{
    struct slice left = buffer_slice(&r->rows);
    struct backup_item item;
    uint32_t partition;
    buffer_clear(out);
    while (left.len > 0) {
        if (!take_u32(&left, &partition) || partition >= r->partitions ||
            !backup_page_next(&left, &item))
            return failure_set(failure, ST_CORRUPT, "rows of point %s make no sense.",
                               r->steps[step].point.name);
        if (step + 1 < *begins(r, layer, partition))
            continue;
        backup_page_add(out, &item);
        backup_longest_add_item(&r->longest, &item);
    }
    return 0;
}

/* Returns the keyspace's index, or keyspace_count if it is absent. */
static size_t find_keyspace(const struct backup_manifest *m, uint32_t space)
{
    size_t i = 0;
    while (i < m->keyspace_count && m->keyspaces[i].space != space)
        i++;
    return i;
}

static void begin(struct replay *r)
{
    r->space = 0;
    r->step = r->count;
    r->page = 0;
}

static int next(struct backup_later *later, const struct backup_keyspace *k,
                struct failure *failure, struct buffer *rows)
{
    struct replay *r = container_of(later, struct replay, later);
    if (r->space != k->space)
        begin(r);
    r->space = k->space;
    for (; r->step > 0; r->step--, r->page = 0) {
        size_t step = r->step - 1;
        const struct backup_manifest *m = &r->steps[step].m;
        size_t keyspace = find_keyspace(m, k->space);
        if (keyspace == m->keyspace_count || r->page == m->keyspaces[keyspace].page_count)
            continue;
        int st = get_page(r, step, keyspace, r->page++, failure);
        return st == 0 ? take_rows(r, k->layer, step, failure, rows) : st;
    }
    begin(r);
    return ST_NOTFOUND;
}

static int verify_changes(struct replay *r, struct failure *failure)
{
    BUFFER_AUTO struct buffer rows = {0};
    const struct backup_manifest *last = &r->steps[r->count - 1].m;
    int st = 0;
    for (size_t i = 0; i < last->keyspace_count && st >= 0; i++) {
        if (!backup_selection_has_keyspace(&r->only, last, &last->keyspaces[i]))
            continue;
        begin(r);
        while ((st = next(&r->later, &last->keyspaces[i], failure, &rows)) == 0)
            if (interrupt_pending())
                return failure_set(failure, ST_AGAIN, "interrupted.");
        st = st == ST_NOTFOUND ? 0 : st;
    }
    begin(r);
    return st;
}

/* Loads the chain of points up to `point`, and verifies their changes. */
static int prepare(struct replay *r, const struct backup_point *point, struct failure *failure)
{
    int st = find_way(r, point, failure);
    if (st == 0)
        st = find_begins(r, failure);
    return st == 0 ? verify_changes(r, failure) : st;
}

/* Verifies points[i], including keyspaces that were flushed later. Sets *inout_collections if the
 * point has collections. */
static int verify_point(struct store *store, const struct backup_point *points, size_t i,
                        struct failure *failure, bool *inout_collections)
{
    struct replay r = {.store = store, .later.next = next};
    struct step step = {.point = points[i]};
    char object[BACKUP_OBJECT_BYTES];
    struct failure why;
    size_t before = i;
    backup_point_object(&step.point, object);
    int st = backup_manifest_get_as(store, object, &why, &step.m);
    if (st < 0)
        return failure_set(failure, st, "point %s can't be read: %.300s", points[i].name, why.text);
    add_step(&r, &step);
    *inout_collections |= backup_manifest_has_collections(&step.m);
    bool rests = step.m.after[0] != '\0'; /* it depends on a previous point */
    while (rests && before > 0 && strcmp(points[before - 1].name, step.m.after) != 0)
        before--;
    if (rests && before == 0)
        st = failure_set(failure, ST_CORRUPT, "point %s is missing, which %s needs.", step.m.after,
                         points[i].name);
    if (st == 0)
        st = find_begins(&r, failure);
    if (st == 0)
        st = verify_changes(&r, failure);
    replay_free(&r);
    return st;
}

int backup_verify_chain(struct store *store, const struct backup_point *point,
                        struct failure *failure)
{
    struct replay r = {.store = store, .later.next = next};
    struct backup_manifest base = {0};
    int st = prepare(&r, point, failure);
    if (st == 0)
        st = backup_manifest_get(store, point->backup, failure, &base);
    if (st == 0)
        st = backup_verify_pages(store, &base, failure);
    backup_manifest_free(&base);
    replay_free(&r);
    return st;
}

/* --- the restore --- */

/* Returns an upper bound on the keyspace's changed rows. */
static uint64_t changed_rows(const struct replay *r, uint32_t space)
{
    uint64_t rows = 0;
    for (size_t i = 0; i < r->count; i++) {
        const struct backup_manifest *m = &r->steps[i].m;
        size_t k = find_keyspace(m, space);
        for (size_t n = 0; k < m->keyspace_count && n < m->keyspaces[k].page_count; n++)
            rows += m->keyspaces[k].pages[n].rows;
    }
    return rows;
}

/* Adds the kinds of rows that `m` has for the keyspace. */
static void note_kinds(struct backup_keyspace *k, const struct backup_manifest *m)
{
    size_t i = find_keyspace(m, k->space);
    k->collections |= i < m->keyspace_count && m->keyspaces[i].collections;
    k->field_ttls |= i < m->keyspace_count && m->keyspaces[i].field_ttls;
}

/* The keyspaces as they were at the point, with pages of the backup that are not outdated. Their
 * numbers of rows are upper bounds. */
static void build(const struct replay *r, const struct backup_manifest *base,
                  struct backup_manifest *m)
{
    const struct backup_manifest *last = &r->steps[r->count - 1].m;
    m->moment_ms = last->moment_ms;
    m->longest = r->longest;
    m->libraries_hash = last->libraries_hash;
    for (size_t i = 0; i < r->count && m->libraries.len == 0; i++)
        if (r->steps[i].m.libraries_hash == m->libraries_hash)
            buffer_append_slice(&m->libraries, buffer_slice(&r->steps[i].m.libraries));
    for (size_t i = 0; i < last->setting_count; i++)
        CHECK(backup_manifest_add_setting(m, last->settings[i].name, last->settings[i].value));
    m->keyspaces = mem_zalloc((last->keyspace_count + 1) * sizeof(*m->keyspaces));
    for (; m->keyspace_count < last->keyspace_count; m->keyspace_count++) {
        struct backup_keyspace *k = &m->keyspaces[m->keyspace_count];
        *k = last->keyspaces[m->keyspace_count];
        k->pages = NULL;
        k->page_count = 0;
        k->sum = (struct backup_sum){.rows = changed_rows(r, k->space)};
        note_kinds(k, base);
        for (size_t i = 0; i < r->count; i++)
            note_kinds(k, &r->steps[i].m);
        size_t old = find_keyspace(base, k->space);
        for (size_t n = 0; old < base->keyspace_count && n < base->keyspaces[old].page_count; n++) {
            const struct backup_page *page = &base->keyspaces[old].pages[n];
            if (page->partition >= r->partitions || *begins(r, k->layer, page->partition) != 0)
                continue;
            backup_manifest_add_page(k, page);
            k->sum.rows += page->rows;
        }
    }
}

/* Gives `m` the users of the last point that has any, or else those of the backup. */
static void take_users(const struct replay *r, const struct backup_manifest *base,
                       struct backup_manifest *m)
{
    const struct backup_manifest *last = base, *stored = base;
    char moment[UTC_BYTES];
    for (const struct step *s = r->steps; s < r->steps + r->count; s++) {
        stored = s->m.users.len > 0 ? &s->m : stored;
        last = s->m.users_hash != 0 && s->m.users_hash == stored->users_hash ? &s->m : last;
    }
    buffer_append_slice(&m->users, buffer_slice(&stored->users));
    utc_text(last->moment_ms, moment);
    if (m->users.len > 0 && last != &r->steps[r->count - 1].m)
        fprintf(stderr,
                "torc: WARNING: that point in time has no users, so they are restored as of %s. "
                "Users that were deleted since, and passwords that were changed, work again.\n",
                moment);
}

/* Checks that the collections are complete once all changes up to the point are applied. */
static int verify_collections(struct store *store, const struct backup_point *point,
                              struct failure *failure)
{
    struct replay r = {.store = store, .later.next = next};
    struct backup_manifest base = {0}, m = {.later = &r.later};
    int st = prepare(&r, point, failure);
    if (st == 0)
        st = backup_manifest_get(store, point->backup, failure, &base);
    if (st == 0) {
        build(&r, &base, &m);
        st = backup_trees_verify(store, &m, failure);
    }
    backup_manifest_free(&m);
    backup_manifest_free(&base);
    replay_free(&r);
    return st;
}

int backup_verify_points(struct store *store, const char *backup, struct failure *failure)
{
    struct backup_point *points;
    size_t count;
    bool collections = false;
    int st = backup_points_list(store, backup, failure, &points, &count);
    if (st < 0)
        return st;
    for (size_t i = 0; i < count && st == 0; i++)
        st = verify_point(store, points, i, failure, &collections);
    if (st == 0 && collections)
        st = verify_collections(store, &points[count - 1], failure);
    free(points);
    return st;
}

/* m: the manifest to restore, which may be `base` itself. A keyspace is selected by its name at the
 * point. It may have been renamed (SWAPDB) or emptied (FLUSHDB) since the backup. */
static int verify_selected(struct store *store, const struct backup_restore_options *options,
                           struct backup_manifest *base, struct backup_manifest *m,
                           struct failure *failure, struct backup_missing *missing)
{
    int st = backup_selection_apply(&options->only, m, failure);
    if (st < 0)
        return st;
    if (options->skip_damaged)
        return backup_skip_damaged(store, m, failure, missing);
    if (options->only.keyspace != NULL)
        backup_manifest_keep(base, m->keyspaces[0].space);
    st = backup_verify_pages(store, base, failure);
    backup_longest_add(&m->longest, base->longest.key_bytes, base->longest.value_bytes);
    return st;
}

int backup_restore_at(struct client *client, struct store *store, const char *at,
                      const struct backup_restore_options *options, struct failure *failure,
                      struct backup_point *ret_point, struct backup_restored *ret_restored)
{
    struct replay r = {.store = store, .only = options->only, .later.next = next};
    struct backup_manifest base = {0}, m = {.later = &r.later};
    struct backup_restored restored = {0};
    struct backup_missing missing = {0};
    int st = choose(store, at, failure, ret_point);
    struct backup_hold *hold =
        st == 0 ? backup_hold_begin(store, ret_point->backup, options) : NULL;
    bool replays = st == 0 && ret_point->name[0] != '\0';
    if (replays)
        st = prepare(&r, ret_point, failure);
    if (st == 0)
        st = backup_manifest_get(store, ret_point->backup, failure, &base);
    if (st == 0 && replays)
        build(&r, &base, &m);
    if (st == 0 && replays && options->with_users)
        take_users(&r, &base, &m);
    if (st == 0)
        st = verify_selected(store, options, &base, replays ? &m : &base, failure, &missing);
    if (st == 0)
        st = backup_restore(client, store, replays ? &m : &base, options, failure, &restored);
    restored.missing = missing;
    if (st == 0)
        *ret_restored = restored;
    backup_hold_end(hold);
    backup_manifest_free(&m);
    backup_manifest_free(&base);
    replay_free(&r);
    return st;
}
