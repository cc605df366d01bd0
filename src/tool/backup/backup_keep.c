#include "backup/backup_keep.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "backup/backup_names.h"
#include "backup/backup_order.h"
#include "backup/backup_partial.h"
#include "backup/backup_points.h"
#include "client/now.h"

struct choice {
    struct store *store;
    struct backup_keep keep;
    struct backup_order order;
    struct store_list whole, partial; /* oldest first */
    struct store_list renamed;
    uint64_t present_ms; /* ages count back from here */
};

static const char *name_at(const struct store_list *list, size_t i)
{
    return list->items[i].name + BACKUP_FOLDER_BYTES;
}

/* The start of the second that a backup is named after. */
static uint64_t second_ms(const struct store_list *list, size_t i)
{
    struct tm utc = {0};
    if (strptime(name_at(list, i), "%Y%m%dT%H%M%S", &utc) == NULL || utc.tm_year < 70)
        return 0;
    return (uint64_t)timegm(&utc) * 1000;
}

/* The earliest moment that must stay restorable. */
static uint64_t limit_ms(struct backup_keep keep, uint64_t present_ms)
{
    return keep.count > 0 ? UINT64_MAX : present_ms > keep.ms ? present_ms - keep.ms : 0;
}

/* Returns how many of the oldest backups to remove. The last backup before the limit is kept: it is
 * the base of points after the limit. A date proves no age if it is in the future, or earlier than
 * that of a backup before it. */
static size_t count_old(const struct store_list *all, struct backup_keep keep, uint64_t present_ms)
{
    uint64_t reached_ms = 0;
    size_t old = 0;
    if (keep.count > 0)
        return all->count > keep.count ? all->count - keep.count : 0;
    for (size_t i = 0; i < all->count; i++) {
        uint64_t ms = second_ms(all, i);
        if (ms > present_ms || ms < reached_ms)
            continue;
        reached_ms = ms;
        if (ms <= limit_ms(keep, present_ms))
            old = i;
    }
    return old;
}

/* A point's base may be older than the latest backup before it (backup/backup_points.h). So this
 * also keeps a backup that has the latest point, or any point from the limit on. Reorders the
 * complete backups so that the first *goes are those to remove. */
static int keep_ground(struct choice *c, size_t *goes, struct failure *failure)
{
    struct store_list *all = &c->whole;
    struct backup_point *points;
    const struct backup_point *last = NULL;
    uint64_t from_ms = limit_ms(c->keep, c->present_ms);
    size_t count;
    if (*goes == 0)
        return 0;
    const char *newest = name_at(all, all->count - 1);
    uint64_t serial = backup_order_serial(&c->order, newest);
    int st = backup_points_list(c->store, NULL, failure, &points, &count);
    if (st < 0)
        return st;
    for (size_t i = 0; i < count; i++) {
        if (points[i].moment_ms > c->present_ms &&
            backup_order_serial(&c->order, points[i].backup) < serial)
            points[i].moment_ms = 0; /* it was dated by a clock that has been set back since */
        else if (last == NULL || points[i].moment_ms >= last->moment_ms)
            last = &points[i];
    }
    if (last != NULL && strncmp(last->name, newest, BACKUP_SECOND_CHARS) > 0 &&
        last->moment_ms < from_ms)
        from_ms = last->moment_ms;
    for (size_t n = 0; n < count; n++)
        for (size_t i = 0; i < *goes && points[n].moment_ms >= from_ms; i++)
            if (strcmp(name_at(all, i), points[n].backup) == 0) {
                struct store_object ground = all->items[i];
                all->items[i] = all->items[--*goes];
                all->items[*goes] = ground;
            }
    free(points);
    return 0;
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
    struct failure ignored; /* prune reads it again, and reports the error */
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

/* goes: how many complete backups are removed. */
static size_t count_old_partial(const struct choice *c, size_t goes)
{
    const char *oldest = NULL; /* the oldest complete backup that is kept */
    for (size_t i = goes; i < c->whole.count; i++)
        if (oldest == NULL || backup_order_is_before(&c->order, name_at(&c->whole, i), oldest))
            oldest = name_at(&c->whole, i);
    size_t old = count_old(&c->partial, c->keep, c->present_ms);
    while (oldest != NULL && old < c->partial.count &&
           backup_order_is_before(&c->order, name_at(&c->partial, old), oldest))
        old++;
    return old;
}

static void append(struct store_list *to, const struct store_list *from, size_t first, size_t end)
{
    for (size_t i = first; i < end; i++)
        store_list_add(to, from->items[i].name, 0, 0);
}

/* Fills the lists of `c`, and its present. */
static int list_backups(struct choice *c, struct failure *failure)
{
    struct store_list all;
    uint64_t latest_ms = 0, now = wall_ms();
    int st = backup_partial_list_all(c->store, failure, &all);
    if (st < 0)
        return st;
    for (size_t i = 0; i < all.count; i++) {
        bool whole = strncmp(all.items[i].name, BACKUP_FOLDER, BACKUP_FOLDER_BYTES) == 0;
        bool own = backup_names_is_own(all.items[i].name);
        append(!own ? &c->renamed : whole ? &c->whole : &c->partial, &all, i, i + 1);
        latest_ms = own ? second_ms(&all, i) + 1000 : latest_ms;
    }
    store_list_free(&all);
    c->present_ms = latest_ms < now ? latest_ms : now;
    if (c->keep.count == 0 && now - c->present_ms > c->keep.ms &&
        count_old(&c->whole, c->keep, now) > count_old(&c->whole, c->keep, c->present_ms))
        fputs("torc: ages count from the last backup, which is itself older than --keep. Check "
              "that backups are made, and the clocks of this machine and the server.\n",
              stderr);
    return 0;
}

int backup_keep_choose(struct store *s, struct backup_keep keep, struct failure *failure,
                       struct store_list *ret_all, size_t *ret_goes)
{
    struct choice c = {.store = s, .keep = keep};
    int st = list_backups(&c, failure);
    size_t goes = count_old(&c.whole, keep, c.present_ms);
    keep_full(s, &c.whole, &goes);
    if (st == 0)
        st = backup_order_get(s, failure, &c.order);
    if (st == 0)
        st = keep_ground(&c, &goes, failure);
    if (st == 0) {
        size_t old = count_old_partial(&c, goes);
        *ret_all = (struct store_list){0};
        append(ret_all, &c.partial, 0, old);
        append(ret_all, &c.whole, 0, c.whole.count);
        append(ret_all, &c.partial, old, c.partial.count);
        append(ret_all, &c.renamed, 0, c.renamed.count);
        *ret_goes = old + goes;
    }
    backup_order_free(&c.order);
    store_list_free(&c.whole);
    store_list_free(&c.partial);
    store_list_free(&c.renamed);
    return st;
}
