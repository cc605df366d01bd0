#include "backup/backup_prune.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "backup/backup_hold.h"
#include "backup/backup_names.h"
#include "backup/backup_points.h"
#include "backup/backup_turns.h"
#include "base/utc.h"
#include "client/interrupt.h"
#include "client/now.h"

#define YOUNG_MS    86400000
#define PAGES_BYTES (sizeof(BACKUP_PAGES "ab/") - 1)
#define ID_BYTES    (BACKUP_PAGE_ID_CHARS + 1)

/* The sorted ids of the pages that some backups refer to. */
struct named {
    struct buffer ids;
    size_t count;
};

struct pruning {
    struct store *store;
    bool dry_run;
    struct turn turn;      /* a dry run has none */
    struct buffer *names;  /* see backup_prune_dry() */
    uint64_t store_ms;     /* when it began, by the store's clock */
    struct store_list all; /* manifests; the first `goes` are to be removed */
    size_t goes;
    struct store_list holds;
    struct named named; /* the pages of kept backups */
    struct named old;   /* those of the others, which need no minimum age to be deleted */
    struct backup_pruned pruned;
};

static int compare(const void *a, const void *b)
{
    return strcmp(a, b);
}

static int may_go_on(struct pruning *p, struct failure *failure)
{
    if (interrupt_pending())
        return failure_set(failure, ST_AGAIN, "interrupted.");
    return p->dry_run ? 0 : turn_renew(&p->turn, failure);
}

static int add_named(struct pruning *p, const char *name, struct failure *failure,
                     struct named *named)
{
    struct backup_manifest m;
    struct failure why;
    char object[STORE_NAME_BYTES_MAX + 1];
    backup_manifest_object(name, object);
    int st = may_go_on(p, failure);
    if (st < 0)
        return st;
    st = backup_manifest_get(p->store, name, &why, &m);
    if (st < 0 && st != ST_CORRUPT) /* the backup may be intact */
        return failure_set(failure, st,
                           "nothing was removed, as backup %s may need any page: %.300s", name,
                           why.text);
    if (st < 0)
        return failure_set(failure, st,
                           "nothing was removed, as backup %s may need any page: %.300s Or delete "
                           "%s; its pages go with the next prune.",
                           name, why.text, object);
    for (size_t i = 0; i < m.keyspace_count; i++)
        for (size_t n = 0; n < m.keyspaces[i].page_count; n++, named->count++)
            buffer_append(&named->ids, m.keyspaces[i].pages[n].id, ID_BYTES);
    backup_manifest_free(&m);
    return 0;
}

static int remove_object(struct pruning *p, const char *name, struct failure *failure)
{
    int st = may_go_on(p, failure);
    return st == 0 && !p->dry_run ? store_remove(p->store, name, failure) : st;
}

static int list_holds(struct pruning *p, struct failure *failure)
{
    store_list_free(&p->holds);
    return backup_hold_list(p->store, p->store_ms, !p->dry_run, failure, &p->holds);
}

/* Puts the manifest back if a restore has begun meanwhile, or may have (backup/backup_hold.h). */
static int remove_manifest(struct pruning *p, const char *object, struct failure *failure)
{
    BUFFER_AUTO struct buffer bytes = {0};
    int st = store_get(p->store, object, failure, &bytes);
    if (st == 0)
        st = remove_object(p, object, failure);
    if (st < 0) /* another prune may have removed it */
        return st == ST_NOTFOUND ? list_holds(p, failure) : st;
    st = list_holds(p, failure);
    if (st == 0 && backup_hold_find(&p->holds, object + BACKUP_FOLDER_BYTES) == NULL)
        return 0;
    int put = store_put(p->store, object, buffer_slice(&bytes), failure);
    return put < 0 ? put : st;
}

/* Moves backup `i` to those that are kept. The next one to be removed takes its place. */
static int spare(struct pruning *p, size_t i, const struct store_object *hold,
                 struct failure *failure)
{
    const struct store_object held = p->all.items[i];
    char since[UTC_BYTES];
    p->goes--;
    memmove(&p->all.items[i], &p->all.items[i + 1], (p->goes - i) * sizeof(held));
    p->all.items[p->goes] = held;
    utc_text(hold->changed_ms, since);
    fprintf(stderr,
            "torc: backup %s stays, too: it is being restored. If that restore was killed, its "
            "hold ends a day after %.*s UTC.\n",
            held.name + BACKUP_FOLDER_BYTES, UTC_MINUTES_CHARS, since);
    return add_named(p, held.name + BACKUP_FOLDER_BYTES, failure, &p->named);
}

static int remove_backups(struct pruning *p, struct failure *failure)
{
    char verified[STORE_NAME_BYTES_MAX + 1];
    int st = list_holds(p, failure);
    while (st == 0 && p->pruned.backups < p->goes) {
        const char *object = p->all.items[p->pruned.backups].name;
        const char *name = object + BACKUP_FOLDER_BYTES;
        if (!p->dry_run && backup_hold_find(&p->holds, name) == NULL)
            st = remove_manifest(p, object, failure);
        if (st < 0)
            return st;
        const struct store_object *hold = backup_hold_find(&p->holds, name);
        if (hold != NULL) {
            st = spare(p, p->pruned.backups, hold, failure);
            continue;
        }
        if (p->dry_run)
            buffer_append(p->names, name, strlen(name) + 1);
        snprintf(verified, sizeof(verified), BACKUP_VERIFIED "%.40s", name);
        st = remove_object(p, verified, failure);
        p->pruned.backups++;
    }
    return st;
}

static int remove_pages(struct pruning *p, struct failure *failure)
{
    const struct named *named = &p->named, *old = &p->old;
    struct store_list pages;
    int st = backup_page_list(p->store, failure, &pages);
    if (st < 0)
        return st;
    for (size_t i = 0; i < pages.count && st == 0; i++) {
        const struct store_object *page = &pages.items[i];
        if (!backup_names_is_own(page->name))
            continue;
        const char *id = page->name + PAGES_BYTES;
        if (named->count > 0 &&
            bsearch(id, named->ids.data, named->count, ID_BYTES, compare) != NULL)
            continue;
        bool gone =
            old->count > 0 && bsearch(id, old->ids.data, old->count, ID_BYTES, compare) != NULL;
        if (!gone && page->changed_ms + YOUNG_MS > p->store_ms)
            continue;
        st = remove_object(p, page->name, failure);
        p->pruned.bytes += st == 0 ? page->bytes : 0;
    }
    store_list_free(&pages);
    return st;
}

/* `name` is a backup's name, or starts with one and a slash. */
static bool is_kept(const struct pruning *p, const char *name)
{
    size_t len = strcspn(name, "/");
    for (size_t i = p->goes; i < p->all.count; i++) {
        const char *backup = p->all.items[i].name + BACKUP_FOLDER_BYTES;
        if (strlen(backup) == len && strncmp(backup, name, len) == 0)
            return true;
    }
    return false;
}

/* Removes the points in time whose backup is not kept. */
static int remove_points(struct pruning *p, const char *folder, struct failure *failure)
{
    struct store_list all;
    int st = store_list(p->store, folder, failure, &all);
    if (st < 0)
        return st;
    for (size_t i = 0; i < all.count && st == 0; i++) {
        if (!backup_names_is_own(all.items[i].name) ||
            is_kept(p, all.items[i].name + strlen(folder)))
            continue;
        st = remove_object(p, all.items[i].name, failure);
        p->pruned.bytes += st == 0 ? all.items[i].bytes : 0;
    }
    store_list_free(&all);
    return st;
}

/* A held backup may lack its manifest, if another prune was killed before it put that back. */
static bool holds_are_kept(const struct pruning *p)
{
    for (size_t i = 0; i < p->holds.count; i++) {
        const char *name = p->holds.items[i].name + BACKUP_HOLD_NAME_AT;
        if (is_kept(p, name))
            continue;
        fprintf(stderr,
                "torc: no rows are removed this time: a restore holds backup %s, which is gone, "
                "and may need any of them.\n",
                name);
        return false;
    }
    return true;
}

static void sort_named(struct named *named)
{
    if (named->count > 0)
        qsort(named->ids.data, named->count, ID_BYTES, compare);
}

static int prune(struct pruning *p, struct backup_keep keep, struct failure *failure)
{
    int st = backup_keep_choose(p->store, keep, failure, &p->all, &p->goes);
    /* Read all manifests before removing anything: an unreadable one may refer to any page. */
    for (size_t i = 0; i < p->all.count && st == 0; i++)
        st = add_named(p, p->all.items[i].name + BACKUP_FOLDER_BYTES, failure,
                       i < p->goes ? &p->old : &p->named);
    if (st == 0)
        st = remove_backups(p, failure);
    if (st < 0 || !holds_are_kept(p))
        return st;
    sort_named(&p->named);
    sort_named(&p->old);
    if (!p->dry_run) /* a manifest must not outlive its pages in a crash */
        st = store_sync(p->store, failure);
    if (st == 0)
        st = remove_pages(p, failure);
    if (st == 0)
        st = remove_points(p, BACKUP_POINTS, failure);
    if (st == 0)
        st = remove_points(p, BACKUP_CHANGES, failure);
    return st;
}

static int run(struct pruning *p, struct backup_keep keep, struct failure *failure,
               struct backup_pruned *ret_pruned)
{
    int st = prune(p, keep, failure);
    if (st == 0)
        *ret_pruned = p->pruned;
    buffer_free(&p->named.ids);
    buffer_free(&p->old.ids);
    store_list_free(&p->all);
    store_list_free(&p->holds);
    return st;
}

int backup_prune(struct store *s, struct backup_keep keep, struct failure *failure,
                 struct backup_pruned *ret_pruned)
{
    struct pruning p = {.store = s};
    int st = turn_begin(s, true, failure, &p.turn);
    if (st < 0)
        return st;
    p.store_ms = p.turn.store_ms;
    st = run(&p, keep, failure, ret_pruned);
    turn_end(&p.turn);
    return st;
}

int backup_prune_dry(struct store *s, struct backup_keep keep, struct failure *failure,
                     struct buffer *names, struct backup_pruned *ret_pruned)
{
    struct pruning p = {.store = s, .dry_run = true, .store_ms = wall_ms(), .names = names};
    int st = backup_hold_list(s, 0, false, failure, &p.holds); /* of any age */
    if (st < 0)
        return st;
    if (p.holds.count > 0) /* otherwise a dry run writes nothing */
        p.store_ms = turn_read_clock(s);
    return run(&p, keep, failure, ret_pruned);
}
