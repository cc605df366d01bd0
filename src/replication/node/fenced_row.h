/* Recognises the rows of collections that a build without the features above 31 can't read: heads
 * with field TTLs, and leaves with the activity of a stream's consumers. The directory is fenced
 * (log/identity.h) before such a row is stored, whichever command, entry or snapshot brings it. */
#pragma once

#include "store/record.h"
#include "types/nodes.h"

/* Activity sorts first in a stream's second tree (types/type_stream_groups.h). No other type has
 * such an entry there. */
static inline bool fenced_leaf(struct slice leaf)
{
    struct leaf_entry first;
    return leaf_take(&leaf, &first) && first.value.len == 2 * sizeof(uint64_t) &&
           first.key.len > 0 && first.key.data[0] == 'A';
}

static inline bool fenced_row(uint32_t keyspace, struct slice key, const struct record *record)
{
    const size_t head_bytes = 3; /* before the second leaf (types/head.h) */
    struct slice v = record->value, leaf;
    if (likely(!record_typed(record)))
        return unlikely(row_keyspace_is_nodes(keyspace)) && key.len == NODES_KEY_BYTES &&
               v.len > NODES_HEADER_BYTES && v.data[0] == TREE_SECOND && v.data[1] == 0 &&
               fenced_leaf(leaf_from(v, NODES_HEADER_BYTES));
    if (v.len <= head_bytes || v.data[0] != TYPE_STREAM || v.data[1] != HEAD_INLINE)
        return head_due_ms(v) != 0;
    v = leaf_from(v, head_bytes);
    return leaf_take_word(&v, &leaf) && fenced_leaf(leaf);
}
