/* Elements in memory, encoded as the entries of one tree, to be sorted for tree_load.h. A zeroed
 * list is empty. */
#pragma once

#include "types/element.h"
#include "types/nodes.h"

struct entry_list {
    struct buffer entries; /* in the format of a leaf, and in the order of adding */
    struct buffer index;   /* what is sorted */
    size_t count;
};

/* `head` is in tree form. Only its type and seed are used. */
void entry_list_add(struct entry_list *list, const struct head *head, enum head_tree tree,
                    const struct element *element);
/* A stable sort by key. It counts against the limits of `n`, unless that is NULL. If the run stops,
 * the order is unspecified. */
void entry_list_sort(struct entry_list *list, struct nodes *n);
struct leaf_entry entry_list_at(const struct entry_list *list, size_t i);
/* Whether entry i is followed by one with the same key. */
bool entry_list_repeats(const struct entry_list *list, size_t i);
void entry_list_free(struct entry_list *list); /* leaves it empty and usable */

static inline size_t entry_list_bytes(const struct entry_list *list)
{
    return list->entries.len + list->index.len;
}
