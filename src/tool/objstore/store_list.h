/* A listing of a store's objects: names, sizes and times, sorted by name. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define STORE_NAME_BYTES_MAX 200

struct store_object {
    char name[STORE_NAME_BYTES_MAX + 1];
    uint64_t bytes;
    uint64_t changed_ms; /* wall time */
};
struct store_list { /* all zero: an empty list */
    struct store_object *items;
    size_t count;
};

/* Add in any order, then call store_list_sort(). Skips names longer than STORE_NAME_BYTES_MAX,
 * which Torc never writes. */
void store_list_add(struct store_list *list, const char *name, uint64_t bytes, uint64_t changed_ms);
void store_list_sort(struct store_list *list);
/* Returns NULL if the name is not listed. */
const struct store_object *store_list_find(const struct store_list *list, const char *name);
void store_list_free(struct store_list *list); /* leaves the list empty */
