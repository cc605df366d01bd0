#include "types/child_index.h"

#include "base/mem.h"

#define COUNT_MAX   (UINT64_C(1) << 32) /* of one child, so that a node's sum fits in a mark */
#define SPARE_MARKS 16

static void reserve(struct child_index *x, uint32_t children)
{
    if (children < x->capacity)
        return;
    x->capacity = children + SPARE_MARKS;
    x->marks = mem_realloc(x->marks, x->capacity * sizeof(*x->marks));
}

/* Adds `distance` between mark `first` and the one before it. */
static void shift(struct child_index *x, uint32_t first, uint64_t distance)
{
    bool forward = first > x->children / 2;
    uint64_t *marks = forward ? x->marks + first : x->marks, by = forward ? distance : -distance;
    size_t count = forward ? x->children + 1 - first : first;
#pragma GCC unroll 4
    for (size_t i = 0; i < count; i++)
        marks[i] += by;
}

/* Replaces children [first, end). Returns false if the result can't be indexed. */
static __attribute__((flatten)) bool replace(struct child_index *x, uint32_t first, uint32_t end,
                                             struct slice with)
{
    struct leaf_entry entry;
    uint32_t added = 0, after = x->children - end;
    if (child_index_offset(x, x->children) + with.len > UINT16_MAX)
        return false;
    for (struct slice rest = with; rest.len > 0; added++)
        if (!leaf_take(&rest, &entry))
            return false;
    uint64_t mark = x->marks[first], old_end = x->marks[end];
    x->children = first + added + after;
    reserve(x, x->children);
    memmove(x->marks + first + added + 1, x->marks + end + 1, after * sizeof(*x->marks));
    for (size_t len = with.len; leaf_take(&with, &entry); len = with.len) {
        uint64_t count = leaf_ref_count(entry.value);
        if (count == 0 || count > COUNT_MAX)
            return false;
        mark += (count << CHILD_INDEX_OFFSET_BITS) + (len - with.len);
        x->marks[++first] = mark;
    }
    shift(x, first + 1, mark - old_end);
    return true;
}

void child_index_build(struct child_index *x, struct slice entries)
{
    reserve(x, 0);
    x->marks[0] = x->children = 0;
    if (!replace(x, 0, 0, entries))
        x->children = 0;
}

static uint32_t by_offset(const struct child_index *x, size_t offset)
{
    uint32_t child = 0;
    for (uint32_t left = x->children + 1; left > 1; left -= left / 2)
        if (child_index_offset(x, child + left / 2) <= offset)
            child += left / 2;
    CHECK(child_index_offset(x, child) == offset);
    return child;
}

void child_index_edit(struct child_index *x, size_t offset, size_t end, struct slice with)
{
    if (!replace(x, by_offset(x, offset), by_offset(x, end), with))
        x->children = 0;
}

void child_index_count(struct child_index *x, uint32_t child, int64_t added)
{
    if (added != 0)
        shift(x, child + 1, (uint64_t)added << CHILD_INDEX_OFFSET_BITS);
}

uint32_t child_index_by_rank(const struct child_index *x, uint64_t rank)
{
    uint32_t child = 0;
    if (rank == 0)
        return 0;
    if (rank >= child_index_before(x, x->children - 1))
        return x->children - 1;
    for (uint32_t left = x->children; left > 1; left -= left / 2)
        if (child_index_before(x, child + left / 2) <= rank)
            child += left / 2;
    return child;
}

/* The first eight bytes of a key, padded with zeros. `readable` bytes at key.data may be read. */
static inline uint64_t prefix_of(struct slice key, size_t readable)
{
    uint64_t prefix = 0;
    if (likely(readable >= sizeof(prefix)))
        return bytes_get_be64(key.data) &
               ~(key.len < sizeof(prefix) ? UINT64_MAX >> 8 * key.len : 0);
    for (size_t i = 0; i < key.len; i++)
        prefix |= (uint64_t)key.data[i] << (56 - 8 * i);
    return prefix;
}

__attribute__((flatten)) uint32_t child_index_by_key(const struct child_index *x,
                                                     struct slice entries, struct slice key)
{
    uint64_t wanted = prefix_of(key, key.len);
    uint32_t child = 0;
    for (uint32_t left = x->children; left > 1; left -= left / 2) {
        size_t offset = child_index_offset(x, child + left / 2);
        struct slice rest = slice_make(entries.data + offset, entries.len - offset);
        struct leaf_entry entry;
        CHECK(leaf_take(&rest, &entry));
        uint64_t prefix = prefix_of(entry.key, entry.key.len + rest.len);
        uint32_t passes =
            likely(prefix != wanted) ? prefix < wanted : leaf_compare(entry.key, key) <= 0;
        child += left / 2 & -passes; /* a branch would be mispredicted half of the time */
    }
    return child;
}
