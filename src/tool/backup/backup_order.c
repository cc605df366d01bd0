#include "backup/backup_order.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define SERIAL_DIGITS_MAX 18

int backup_order_get(struct store *s, struct failure *failure, struct backup_order *ret_order)
{
    return store_list(s, BACKUP_SERIALS, failure, &ret_order->serials);
}

void backup_order_free(struct backup_order *o)
{
    store_list_free(&o->serials);
}

/* *ret_stored: the serial is in an object of that name. If there are several, the highest counts:
 * the others are of removed backups with the same name. */
static uint64_t find_serial(const struct backup_order *o, const char *name, bool *ret_stored)
{
    uint64_t own = 0, before = 0;
    *ret_stored = false;
    for (size_t i = 0; i < o->serials.count; i++) {
        const char *text = o->serials.items[i].name + strlen(BACKUP_SERIALS);
        size_t digits = strspn(text, "0123456789");
        if (digits == 0 || digits > SERIAL_DIGITS_MAX || text[digits] != '-')
            continue;
        uint64_t serial = strtoull(text, NULL, 10);
        int side = strcmp(text + digits + 1, name);
        *ret_stored |= side == 0;
        if (side == 0 && serial > own)
            own = serial;
        if (side < 0 && serial > before)
            before = serial;
    }
    return *ret_stored ? own : before;
}

uint64_t backup_order_serial(const struct backup_order *o, const char *name)
{
    bool stored;
    return find_serial(o, name, &stored);
}

bool backup_order_is_before(const struct backup_order *o, const char *a, const char *b)
{
    uint64_t of_a = backup_order_serial(o, a), of_b = backup_order_serial(o, b);
    return of_a != of_b ? of_a < of_b : strcmp(a, b) < 0;
}

struct ranked {
    uint64_t serial;
    struct store_object manifest;
};

static int by_rank(const void *left, const void *right)
{
    const struct ranked *a = left, *b = right;
    if (a->serial != b->serial)
        return a->serial < b->serial ? -1 : 1;
    return strcmp(a->manifest.name + BACKUP_FOLDER_BYTES, b->manifest.name + BACKUP_FOLDER_BYTES);
}

int backup_order_sort(struct store *s, struct failure *failure, struct store_list *backups)
{
    struct backup_order o;
    if (backups->count < 2)
        return 0;
    int st = backup_order_get(s, failure, &o);
    if (st < 0)
        return st;
    MEM_AUTO struct ranked *all = mem_alloc(backups->count * sizeof(*all));
    for (size_t i = 0; i < backups->count; i++) {
        all[i].manifest = backups->items[i];
        all[i].serial = backup_order_serial(&o, all[i].manifest.name + BACKUP_FOLDER_BYTES);
    }
    qsort(all, backups->count, sizeof(*all), by_rank);
    for (size_t i = 0; i < backups->count; i++)
        backups->items[i] = all[i].manifest;
    backup_order_free(&o);
    return 0;
}

static int put_serial(struct store *s, uint64_t serial, const char *name, struct failure *failure)
{
    char object[STORE_NAME_BYTES_MAX + 1];
    snprintf(object, sizeof(object), BACKUP_SERIALS "%" PRIu64 "-%.160s", serial, name);
    return store_touch(s, object, failure);
}

/* Stores the serials of the backups that would otherwise inherit the new one of `name`. */
static int pin_later_names(struct store *s, const struct backup_order *o,
                           const struct store_list *backups, const char *name,
                           struct failure *failure)
{
    int st = 0;
    for (size_t i = 0; i < backups->count && st == 0; i++) {
        const char *other = backups->items[i].name + BACKUP_FOLDER_BYTES;
        bool stored;
        uint64_t serial = find_serial(o, other, &stored);
        if (!stored && strcmp(other, name) > 0)
            st = put_serial(s, serial, other, failure);
    }
    return st == 0 ? store_sync(s, failure) : st;
}

int backup_order_place(struct store *s, const struct store_list *backups, const char *previous,
                       const char *name, struct failure *failure)
{
    struct backup_order o;
    if (previous[0] == '\0')
        return 0;
    int st = backup_order_get(s, failure, &o);
    if (st < 0)
        return st;
    if (backup_order_is_before(&o, name, previous)) {
        uint64_t serial = backup_order_serial(&o, previous) + (strcmp(name, previous) < 0);
        st = pin_later_names(s, &o, backups, name, failure);
        if (st == 0)
            st = put_serial(s, serial, name, failure);
        if (st == 0)
            st = store_sync(s, failure);
    }
    backup_order_free(&o);
    return st;
}
