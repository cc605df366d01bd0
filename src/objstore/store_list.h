/* What a store or a place holds: names, sizes and times, ascending by name. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define STORE_NAME_BYTES_MAX 200

struct store_object {
    char name[STORE_NAME_BYTES_MAX + 1];
    uint64_t bytes;
    uint64_t changed_ms; /* wall time */
};
struct store_list { /* a zeroed one is empty */
    struct store_object *items;
    size_t count;
};

/* In any order; store_list_sort() follows the last one. A longer name is left out: none of a store
 * is. */
void store_list_add(struct store_list *list, const char *name, uint64_t bytes, uint64_t changed_ms);
void store_list_sort(struct store_list *list);
/* NULL: it is not there. */
const struct store_object *store_list_find(const struct store_list *list, const char *name);
void store_list_free(struct store_list *list); /* it is empty afterwards */
