#include "objstore/store_list.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

void store_list_add(struct store_list *list, const char *name, uint64_t bytes, uint64_t changed_ms)
{
    size_t len = strlen(name);
    if (len > STORE_NAME_BYTES_MAX)
        return;
    if ((list->count & (list->count - 1)) == 0) /* grow at 0 and each power of two */
        list->items = mem_realloc(list->items, (list->count * 2 + 1) * sizeof(*list->items));
    struct store_object *o = &list->items[list->count++];
    memcpy(o->name, name, len + 1);
    o->bytes = bytes;
    o->changed_ms = changed_ms;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct store_object *)a)->name, ((const struct store_object *)b)->name);
}

void store_list_sort(struct store_list *list)
{
    if (list->count > 0)
        qsort(list->items, list->count, sizeof(*list->items), by_name);
}

static int is_named(const void *name, const void *object)
{
    return strcmp(name, ((const struct store_object *)object)->name);
}

const struct store_object *store_list_find(const struct store_list *list, const char *name)
{
    return list->count == 0
               ? NULL
               : bsearch(name, list->items, list->count, sizeof(*list->items), is_named);
}

void store_list_free(struct store_list *list)
{
    free(list->items);
    *list = (struct store_list){0};
}
