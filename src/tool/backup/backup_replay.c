#include "backup/backup_replay.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "backup/backup_choice.h"
#include "backup/backup_hold.h"
#include "backup/backup_partial.h"
#include "backup/backup_report.h"
#include "backup/backup_trees.h"
#include "backup/backup_users.h"
#include "base/check.h"
#include "base/codec.h"
#include "base/mem.h"
#include "base/utc.h"
#include "client/interrupt.h"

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
    memcpy(m->cluster, base->cluster, sizeof(m->cluster));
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

/* Gives `m` the users of the last point that has any, or else those of the backup. Returns the time
 * at which they were stored. */
static uint64_t take_users(const struct replay *r, const struct backup_manifest *base,
                           struct backup_manifest *m)
{
    const struct backup_manifest *last = base, *stored = base, *point = &r->steps[r->count - 1].m;
    for (const struct step *s = r->steps; s < r->steps + r->count; s++) {
        stored = s->m.users.len > 0 ? &s->m : stored;
        last = s->m.users_hash != 0 && s->m.users_hash == stored->users_hash ? &s->m : last;
    }
    buffer_append_slice(&m->users, buffer_slice(&stored->users));
    m->had_users = point->had_users || base->had_users; /* older builds' points don't say it */
    m->had_login = point->had_login || base->had_login;
    return last->moment_ms;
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

/* Checks that the newest state is likely the one that the user wants, and says which that is. */
static int check_newest(struct client *client, struct store *store,
                        const struct backup_point *point, const struct backup_manifest *m,
                        const struct backup_restore_options *options, struct failure *failure)
{
    struct backup_origin target;
    char moment[UTC_BYTES];
    int st = backup_origin_get(client, failure, &target);
    if (st < 0)
        return st;
    st = backup_choice_check(store, point->backup, m, &target, failure);
    backup_origin_free(&target);
    utc_text(m->moment_ms, moment);
    if (st == 0 && !options->json)
        printf("reading the %s, of %s\n",
               point->name[0] != '\0' ? "newest point in time" : "last backup", moment);
    fflush(stdout);
    return st;
}

/* Lets the restored cluster continue this store's backups. Reports the restored backup as its
 * latest, so that an alert fires if no other follows. */
static void go_on(struct client *client, struct store *store, const struct backup_manifest *base)
{
    struct backup_origin origin = {0};
    struct failure why;
    bool other = false;
    if (backup_origin_get(client, &why, &origin) < 0 ||
        backup_origin_follow(store, &origin, &why, &other) < 0)
        fprintf(
            stderr,
            "torc: the first backup of this cluster there needs --new-cluster, as that can't be "
            "noted: %s\n",
            why.text);
    backup_origin_free(&origin);
    if (other)
        backup_report_made(client, base);
}

int backup_restore_at(struct client *client, struct store *store, struct backup_point *point,
                      const struct backup_restore_options *options, struct failure *failure,
                      struct backup_restored *ret_restored)
{
    struct replay r = {.store = store, .only = options->only, .later.next = next};
    struct backup_manifest base = {0}, built = {.later = &r.later};
    struct backup_restored restored = {0};
    struct backup_missing missing = {0};
    bool replays = point->name[0] != '\0', puts_users = false;
    struct backup_manifest *m = replays ? &built : &base;
    struct backup_hold *hold = backup_hold_begin(store, point->backup, options);
    int st = replays ? prepare(&r, point, failure) : 0;
    if (st == 0)
        st = backup_manifest_get(store, point->backup, failure, &base);
    if (st == 0 && replays)
        build(&r, &base, m);
    uint64_t users_ms = st == 0 && replays ? take_users(&r, &base, m) : m->moment_ms;
    bool partial = st == 0 && backup_partial_warn(point->backup, &base);
    if (st == 0 && options->newest)
        st = check_newest(client, store, point, m, options, failure);
    if (st == 0)
        st = backup_users_plan(client, m, users_ms, options, failure, &puts_users);
    if (st == 0)
        st = verify_selected(store, options, &base, m, failure, &missing);
    if (st == 0)
        st = backup_restore(client, store, m, options, failure, &restored);
    if (st == 0 && backup_selection_is_all(&options->only) && !options->dry_run)
        go_on(client, store, &base);
    if (st == 0 && puts_users && options->dry_run)
        restored.users = backup_users_count(buffer_slice(&m->users));
    else if (st == 0 && puts_users)
        st = backup_users_put(client, buffer_slice(&m->users), failure, &restored.users);
    restored.missing = missing;
    restored.partial = partial;
    point->moment_ms = m->moment_ms;
    if (st == 0)
        *ret_restored = restored;
    backup_hold_end(hold);
    backup_manifest_free(&built);
    backup_manifest_free(&base);
    replay_free(&r);
    return st;
}
