/* An index of the children of an inner node, so that a seek can bisect them. It is never stored.
 *
 * There is a mark for each child, and one for the node's end:
 *
 *   mark:  leaf entries before the child (48 bits) | its offset in the node (16 bits)
 *
 * Marks are relative to the first one. So a change to one child may move either the marks before it
 * or those after it, and is cheap at both ends of a node. */
#pragma once

#include "types/leaf.h"

#define CHILD_INDEX_OFFSET_BITS 16

struct child_index {
    uint64_t *marks;
    uint32_t children; /* 0: there is no index */
    uint32_t capacity;
};

/* Leaves no index if the entries are malformed or too large for marks. */
void child_index_build(struct child_index *x, struct slice entries);
/* Follows an edit that replaces the children in bytes [offset, end). May drop the index. */
void child_index_edit(struct child_index *x, size_t offset, size_t end, struct slice with);
/* Follows a change in the number of leaf entries below one child. */
void child_index_count(struct child_index *x, uint32_t child, int64_t added);

/* In both, `child` may be x->children, which stands for the node's end. */
static inline size_t child_index_offset(const struct child_index *x, uint32_t child)
{
    return (uint16_t)(x->marks[child] - x->marks[0]);
}

static inline uint64_t child_index_before(const struct child_index *x, uint32_t child)
{
    return (x->marks[child] - x->marks[0]) >> CHILD_INDEX_OFFSET_BITS;
}

/* Both return the child that a seek descends to. */
uint32_t child_index_by_rank(const struct child_index *x, uint64_t rank);
uint32_t child_index_by_key(const struct child_index *x, struct slice entries, struct slice key);
