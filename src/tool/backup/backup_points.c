#include "backup/backup_points.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "backup/backup_order.h"
#include "base/mem.h"

#define MOMENT_CHARS 20 /* 20261220T113000.123Z */

static bool read_moment(const char *text, uint64_t *ret_ms)
{
    struct tm utc = {0};
    unsigned ms;
    int end = 0;
    if (sscanf(text, "%4d%2d%2dT%2d%2d%2d.%3uZ%n", &utc.tm_year, &utc.tm_mon, &utc.tm_mday,
               &utc.tm_hour, &utc.tm_min, &utc.tm_sec, &ms, &end) != 7 ||
        end != MOMENT_CHARS)
        return false;
    utc.tm_year -= 1900;
    utc.tm_mon--;
    *ret_ms = (uint64_t)timegm(&utc) * 1000 + ms;
    return true;
}

bool backup_point_read(const char *object, struct backup_point *ret_point)
{
    struct backup_point p = {0};
    const char *backup = object + strlen(BACKUP_POINTS), *name = strrchr(object, '/');
    if (strncmp(object, BACKUP_POINTS, strlen(BACKUP_POINTS)) != 0 || name <= backup ||
        (size_t)(name - backup) >= sizeof(p.backup) || strlen(name + 1) >= sizeof(p.name))
        return false;
    memcpy(p.backup, backup, (size_t)(name - backup));
    strcpy(p.name, name + 1);
    if (!read_moment(p.name, &p.moment_ms))
        return false;
    const char *label = p.name + MOMENT_CHARS;
    if (label[0] != '\0' && (label[0] != '-' || strlen(label) > sizeof(p.label)))
        return false;
    strcpy(p.label, label[0] == '-' ? label + 1 : "");
    *ret_point = p;
    return true;
}

void backup_point_object(const struct backup_point *p, char object[BACKUP_OBJECT_BYTES])
{
    snprintf(object, BACKUP_OBJECT_BYTES, BACKUP_POINTS "%s/%s", p->backup, p->name);
}

void backup_point_page(const struct backup_point *p, size_t keyspace, size_t page,
                       char object[BACKUP_OBJECT_BYTES])
{
    snprintf(object, BACKUP_OBJECT_BYTES, BACKUP_CHANGES "%s/%s.%zu-%zu", p->backup, p->name,
             keyspace, page);
}

int backup_points_list(struct store *s, const char *backup, struct failure *failure,
                       struct backup_point **ret_points, size_t *ret_count)
{
    return backup_points_list_after(s, backup, "", failure, ret_points, ret_count);
}

int backup_points_list_after(struct store *s, const char *backup, const char *after,
                             struct failure *failure, struct backup_point **ret_points,
                             size_t *ret_count)
{
    char folder[BACKUP_OBJECT_BYTES] = BACKUP_POINTS;
    struct store_list all;
    size_t count = 0;
    if (backup != NULL)
        snprintf(folder, sizeof(folder), BACKUP_POINTS "%s/", backup);
    int st = store_list_after(s, folder, after, failure, &all);
    if (st < 0)
        return st;
    struct backup_point *points = mem_alloc((all.count + 1) * sizeof(*points));
    for (size_t i = 0; i < all.count; i++)
        count += backup_point_read(all.items[i].name, &points[count]);
    store_list_free(&all);
    *ret_points = points;
    *ret_count = count;
    return 0;
}

int backup_points_list_beside(struct store *s, const char *backup, struct failure *failure,
                              struct backup_point **ret_points, size_t *ret_count)
{
    struct backup_order order;
    size_t count = 0, kept = 0;
    int st = backup_order_get(s, failure, &order);
    if (st < 0)
        return st;
    uint64_t serial = backup_order_serial(&order, backup);
    st = backup_points_list(s, NULL, failure, ret_points, &count);
    for (size_t i = 0; i < count; i++)
        if (backup_order_serial(&order, (*ret_points)[i].backup) >= serial)
            (*ret_points)[kept++] = (*ret_points)[i];
    backup_order_free(&order);
    if (st == 0)
        *ret_count = kept;
    return st;
}
