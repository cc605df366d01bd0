#include "types/entry_list.h"

#include "base/check.h"
#include "base/mem.h"

#define SPEND_ITEMS 64 /* merging this many items counts as the work on one tree node */

struct item {
    uint64_t prefix; /* the key's first bytes, which decide most comparisons */
    size_t offset;
};

static struct item *items_of(const struct entry_list *list)
{
    return (struct item *)(void *)list->index.data;
}

static struct leaf_entry entry_of(const struct entry_list *list, struct item item)
{
    struct slice rest = leaf_from(buffer_slice(&list->entries), item.offset);
    struct leaf_entry entry;
    CHECK(leaf_take(&rest, &entry));
    return entry;
}

void entry_list_add(struct entry_list *list, const struct head *head, enum head_tree tree,
                    const struct element *element)
{
    struct item item = {.offset = list->entries.len};
    element_append(&list->entries, head, tree, element);
    const struct slice key = entry_of(list, item).key;
    for (size_t i = 0; i < sizeof(item.prefix); i++)
        item.prefix = item.prefix << 8 | (i < key.len ? key.data[i] : 0);
    buffer_append(&list->index, &item, sizeof(item));
    list->count++;
}

static inline bool is_less(const struct entry_list *list, struct item a, struct item b)
{
    return a.prefix != b.prefix ? a.prefix < b.prefix
                                : slice_compare(entry_of(list, a).key, entry_of(list, b).key) < 0;
}

/* Returns false if the run has stopped. `spare` has room for half of the items. */
static bool merge_sort(const struct entry_list *list, struct nodes *n, struct item *items,
                       size_t count, struct item *spare)
{
    const size_t half = count / 2;
    if (count < 2)
        return true;
    if (!merge_sort(list, n, items, half, spare) ||
        !merge_sort(list, n, items + half, count - half, spare))
        return false;
    if (!is_less(list, items[half], items[half - 1]))
        return true;
    memcpy(spare, items, half * sizeof(*items));
    for (size_t left = 0, right = half, to = 0; left < half;) {
        bool takes_right = right < count && is_less(list, items[right], spare[left]);
        items[to++] = takes_right ? items[right++] : spare[left++];
        if (to % SPEND_ITEMS == 0 && n != NULL && !nodes_spend(n, 0))
            return false;
    }
    return true;
}

void entry_list_sort(struct entry_list *list, struct nodes *n)
{
    MEM_AUTO struct item *spare = mem_alloc((list->count / 2 + 1) * sizeof(*spare));
    merge_sort(list, n, items_of(list), list->count, spare);
}

struct leaf_entry entry_list_at(const struct entry_list *list, size_t i)
{
    CHECK(i < list->count);
    return entry_of(list, items_of(list)[i]);
}

bool entry_list_repeats(const struct entry_list *list, size_t i)
{
    return i + 1 < list->count && !is_less(list, items_of(list)[i], items_of(list)[i + 1]);
}

void entry_list_free(struct entry_list *list)
{
    buffer_free(&list->entries);
    buffer_free(&list->index);
    list->count = 0;
}
