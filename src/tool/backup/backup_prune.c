#include "backup/backup_prune.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "backup/backup_names.h"
#include "backup/backup_points.h"
#include "backup/backup_turns.h"
#include "client/interrupt.h"

#define YOUNG_MS    86400000
#define PAGES_BYTES (sizeof(BACKUP_PAGES "ab/") - 1)
#define ID_BYTES    (BACKUP_PAGE_ID_CHARS + 1)

/* The sorted ids of the pages that some backups refer to. */
struct named {
    struct buffer ids;
    size_t count;
};

static int compare(const void *a, const void *b)
{
    return strcmp(a, b);
}

static int add_named(struct store *s, struct turn *turn, const char *name, struct failure *failure,
                     struct named *named)
{
    struct backup_manifest m;
    struct failure why;
    char object[STORE_NAME_BYTES_MAX + 1];
    backup_manifest_object(name, object);
    int st = turn_renew(turn, failure);
    if (st < 0)
        return st;
    st = backup_manifest_get(s, name, &why, &m);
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

static int remove_object(struct store *s, struct turn *turn, const char *name,
                         struct failure *failure)
{
    if (interrupt_pending())
        return failure_set(failure, ST_AGAIN, "interrupted.");
    int st = turn_renew(turn, failure);
    return st == 0 ? store_remove(s, name, failure) : st;
}

static int remove_backup(struct store *s, struct turn *turn, const char *name,
                         struct failure *failure)
{
    char object[STORE_NAME_BYTES_MAX + 1];
    snprintf(object, sizeof(object), BACKUP_VERIFIED "%.40s", name);
    int st = remove_object(s, turn, object, failure);
    backup_manifest_object(name, object);
    return st == 0 ? remove_object(s, turn, object, failure) : st;
}

/* `old`: pages of the backups being removed. These need no minimum age to be deleted. */
static int remove_pages(struct store *s, struct turn *turn, const struct named *named,
                        const struct named *old, struct failure *failure,
                        struct backup_pruned *pruned)
{
    struct store_list pages;
    uint64_t now_ms = (uint64_t)time(NULL) * 1000;
    int st = backup_page_list(s, failure, &pages);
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
        if (!gone && page->changed_ms + YOUNG_MS > now_ms)
            continue;
        st = remove_object(s, turn, page->name, failure);
        pruned->bytes += st == 0 ? page->bytes : 0;
    }
    store_list_free(&pages);
    return st;
}

/* Removes the damage notes of pages that this or an earlier prune has deleted. */
static int remove_notes(struct store *s, struct turn *turn, struct failure *failure)
{
    struct store_list notes = {0}, pages = {0};
    int st = store_list(s, BACKUP_DAMAGED, failure, &notes);
    if (st == 0 && notes.count > 0)
        st = store_sync(s, failure); /* a damaged page must not outlive its note in a crash */
    if (st == 0 && notes.count > 0)
        st = backup_page_list(s, failure, &pages);
    for (size_t i = 0; i < notes.count && st == 0; i++)
        if (backup_page_note_is_stale(&pages, notes.items[i].name))
            st = remove_object(s, turn, notes.items[i].name, failure);
    store_list_free(&notes);
    store_list_free(&pages);
    return st;
}

/* `name` starts with a backup's name and a slash. */
static bool is_kept(const struct store_list *kept, const char *name)
{
    size_t len = strcspn(name, "/");
    for (size_t i = 0; i < kept->count; i++) {
        const char *backup = kept->items[i].name + BACKUP_FOLDER_BYTES;
        if (strlen(backup) == len && strncmp(backup, name, len) == 0)
            return true;
    }
    return false;
}

/* Removes the points in time whose backup is not kept. */
static int remove_points(struct store *s, const char *folder, const struct store_list *kept,
                         struct turn *turn, struct failure *failure, struct backup_pruned *pruned)
{
    struct store_list all;
    int st = store_list(s, folder, failure, &all);
    if (st < 0)
        return st;
    for (size_t i = 0; i < all.count && st == 0; i++) {
        if (!backup_names_is_own(all.items[i].name) ||
            is_kept(kept, all.items[i].name + strlen(folder)))
            continue;
        st = remove_object(s, turn, all.items[i].name, failure);
        pruned->bytes += st == 0 ? all.items[i].bytes : 0;
    }
    store_list_free(&all);
    return st;
}

/* A point's base may be older than the latest backup before it (backup/backup_points.h). So this
 * also keeps a backup that has the latest point, or any point from `from_ms` on. Reorders `all` so
 * that the first *goes backups are those to remove. */
static int keep_ground(struct store *s, struct store_list *all, uint64_t from_ms, size_t *goes,
                       struct failure *failure)
{
    struct backup_point *points;
    size_t count, last = 0;
    if (*goes == 0)
        return 0;
    const char *newest = all->items[all->count - 1].name + BACKUP_FOLDER_BYTES;
    int st = backup_points_list(s, NULL, failure, &points, &count);
    if (st < 0)
        return st;
    for (size_t i = 0; i < count; i++)
        last = points[i].moment_ms >= points[last].moment_ms ? i : last;
    if (count > 0 && strncmp(points[last].name, newest, BACKUP_SECOND_CHARS) > 0 &&
        points[last].moment_ms < from_ms)
        from_ms = points[last].moment_ms;
    for (size_t n = 0; n < count; n++)
        for (size_t i = 0; i < *goes && points[n].moment_ms >= from_ms; i++)
            if (strcmp(all->items[i].name + BACKUP_FOLDER_BYTES, points[n].backup) == 0) {
                struct store_object ground = all->items[i];
                all->items[i] = all->items[--*goes];
                all->items[*goes] = ground;
            }
    free(points);
    return 0;
}

/* Returns how many of the oldest backups to remove. */
static size_t count_old(const struct store_list *all, struct backup_keep keep, uint64_t from_ms)
{
    char limit[BACKUP_NAME_BYTES];
    size_t old = 0;
    if (keep.count > 0)
        return all->count > keep.count ? all->count - keep.count : 0;
    /* Keep the last backup before the limit: it is the base of points after the limit. */
    backup_manifest_name(from_ms, limit);
    while (old + 1 < all->count &&
           strncmp(all->items[old + 1].name + BACKUP_FOLDER_BYTES, limit, BACKUP_SECOND_CHARS) <= 0)
        old++;
    return old;
}

/* Reads whether a backup has keys, and which cluster it is from. */
static int look(struct store *s, const char *name, struct failure *failure, bool *ret_keys,
                char ret_cluster[BACKUP_ID_CHARS + 1])
{
    struct backup_manifest m;
    int st = backup_manifest_get(s, name, failure, &m);
    if (st < 0)
        return st;
    *ret_keys = backup_manifest_rows(&m) > 0;
    memcpy(ret_cluster, m.cluster, sizeof(m.cluster));
    backup_manifest_free(&m);
    return 0;
}

/* If all kept backups are empty, also keeps the latest non-empty backup of another cluster: a
 * replacement cluster has none of the lost one's keys. This does not apply if a cluster has deleted
 * its own keys. */
static void keep_full(struct store *s, struct store_list *all, size_t *goes)
{
    char later[BACKUP_ID_CHARS + 1], cluster[BACKUP_ID_CHARS + 1] = "";
    struct failure ignored; /* add_named() reports the error */
    bool keys = false;
    for (size_t i = all->count; i > 0 && *goes > 0; i--) {
        struct store_object full = all->items[i - 1];
        const char *name = full.name + BACKUP_FOLDER_BYTES;
        memcpy(later, cluster, sizeof(later));
        if (look(s, name, &ignored, &keys, cluster) < 0 || (keys && i > *goes))
            return;
        if (!keys || (cluster[0] != '\0' && strcmp(cluster, later) == 0))
            continue;
        memmove(&all->items[i - 1], &all->items[i], (*goes - i) * sizeof(full));
        all->items[--*goes] = full;
        fprintf(stderr,
                "torc: backup %s stays, too: it has keys of another cluster, and the later ones "
                "have none.\n",
                name);
        return;
    }
}

/* Adds the partial backups to `all`: those to remove at the front, those to keep at the end. */
static int add_partial(struct store *s, struct backup_keep keep, uint64_t from_ms,
                       struct store_list *all, size_t *goes, struct failure *failure)
{
    struct store_list partial, both = {0};
    const char *oldest = NULL; /* the oldest complete backup that is kept */
    int st = backup_manifest_list_in(s, BACKUP_PARTIAL_FOLDER, failure, &partial);
    if (st < 0)
        return st;
    for (size_t i = *goes; i < all->count; i++)
        if (oldest == NULL || strcmp(all->items[i].name + BACKUP_FOLDER_BYTES, oldest) < 0)
            oldest = all->items[i].name + BACKUP_FOLDER_BYTES;
    size_t old = count_old(&partial, keep, from_ms);
    while (oldest != NULL && old < partial.count &&
           strncmp(partial.items[old].name + BACKUP_FOLDER_BYTES, oldest, BACKUP_SECOND_CHARS) < 0)
        old++;
    for (size_t i = 0; i < old; i++)
        store_list_add(&both, partial.items[i].name, 0, 0);
    for (size_t i = 0; i < all->count; i++)
        store_list_add(&both, all->items[i].name, 0, 0);
    for (size_t i = old; i < partial.count; i++)
        store_list_add(&both, partial.items[i].name, 0, 0);
    store_list_free(&partial);
    store_list_free(all);
    *all = both;
    *goes += old;
    return 0;
}

static int prune(struct store *s, struct backup_keep keep, struct turn *turn,
                 struct failure *failure, struct backup_pruned *pruned)
{
    struct store_list all;
    struct named named = {0}, old = {0};
    uint64_t now_ms = (uint64_t)time(NULL) * 1000;
    uint64_t from_ms = keep.count > 0 ? UINT64_MAX : now_ms > keep.ms ? now_ms - keep.ms : 0;
    int st = backup_manifest_list(s, failure, &all);
    if (st < 0)
        return st;
    size_t goes = count_old(&all, keep, from_ms);
    keep_full(s, &all, &goes);
    st = keep_ground(s, &all, from_ms, &goes, failure);
    if (st == 0)
        st = add_partial(s, keep, from_ms, &all, &goes, failure);
    /* Read all manifests before removing anything: an unreadable one may refer to any page. */
    for (size_t i = 0; i < all.count && st == 0; i++)
        st = add_named(s, turn, all.items[i].name + BACKUP_FOLDER_BYTES, failure,
                       i < goes ? &old : &named);
    if (named.count > 0)
        qsort(named.ids.data, named.count, ID_BYTES, compare);
    if (old.count > 0)
        qsort(old.ids.data, old.count, ID_BYTES, compare);
    for (size_t i = 0; i < goes && st == 0; i++, pruned->backups += st == 0)
        st = remove_backup(s, turn, all.items[i].name + BACKUP_FOLDER_BYTES, failure);
    if (st == 0)
        st = store_sync(s, failure); /* a manifest must not outlive its pages in a crash */
    if (st == 0)
        st = remove_pages(s, turn, &named, &old, failure, pruned);
    if (st == 0)
        st = remove_notes(s, turn, failure);
    const struct store_list kept = {.items = all.items + goes, .count = all.count - goes};
    if (st == 0)
        st = remove_points(s, BACKUP_POINTS, &kept, turn, failure, pruned);
    if (st == 0)
        st = remove_points(s, BACKUP_CHANGES, &kept, turn, failure, pruned);
    buffer_free(&named.ids);
    buffer_free(&old.ids);
    store_list_free(&all);
    return st;
}

int backup_prune(struct store *s, struct backup_keep keep, struct failure *failure,
                 struct backup_pruned *ret_pruned)
{
    struct turn turn;
    struct backup_pruned pruned = {0};
    int st = turn_begin(s, true, failure, &turn);
    if (st < 0)
        return st;
    st = prune(s, keep, &turn, failure, &pruned);
    turn_end(&turn);
    if (st == 0)
        *ret_pruned = pruned;
    return st;
}
