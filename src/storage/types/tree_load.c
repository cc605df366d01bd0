#include "types/tree_load.h"

#include "base/check.h"

#define LENGTHS_BYTES_MAX 8  /* the two varints of an entry */
#define REF_BYTES_MAX     27 /* three varints */

static bool is_full(const struct tree_load *t, unsigned level, size_t next_bytes)
{
    const struct tree_load_node *node = &t->levels[level];
    return node->count >= (level > 0 ? 2 : 1) &&
           node->entries.len + LENGTHS_BYTES_MAX + next_bytes > t->node_bytes;
}

/* Writes the level's node, and adds it to its parent. */
static void close_node(struct tree_load *t, unsigned level)
{
    CHECK(level + 2 < NODES_LEVELS_MAX);
    struct tree_load_node *node = &t->levels[level], *parent = node + 1;
    node->ref.node = t->put(t->ctx, t->tree, level, buffer_slice(&node->entries));
    if (is_full(t, level + 1, node->separator.len + REF_BYTES_MAX)) {
        close_node(t, level + 1);
        buffer_append_slice(&parent->separator, buffer_slice(&node->separator));
    }
    leaf_append_child(&parent->entries, buffer_slice(&node->separator), node->ref);
    parent->count++;
    parent->ref.count += node->ref.count;
    parent->ref.bytes += node->ref.bytes;
    buffer_clear(&node->entries);
    buffer_clear(&node->separator);
    node->ref = (struct leaf_ref){0};
    node->count = 0;
}

void tree_load_add(struct tree_load *t, struct leaf_entry entry)
{
    struct tree_load_node *leaf = &t->levels[0];
    if (is_full(t, 0, entry.key.len + entry.value.len)) {
        close_node(t, 0);
        buffer_append_slice(&leaf->separator,
                            leaf_separator(buffer_slice(&t->last_key), entry.key));
    }
    leaf_append(&leaf->entries, entry);
    leaf->ref = (struct leaf_ref){.count = ++leaf->count, .bytes = leaf->entries.len};
    buffer_clear(&t->last_key);
    buffer_append_slice(&t->last_key, entry.key);
}

struct leaf_ref tree_load_end(struct tree_load *t)
{
    unsigned top = 0;
    while (t->levels[top + 1].count > 0)
        close_node(t, top++);
    struct leaf_ref root = t->levels[top].ref;
    if (root.count > 0)
        root.node = t->put(t->ctx, t->tree, top, buffer_slice(&t->levels[top].entries));
    for (unsigned level = 0; level <= top; level++) {
        buffer_free(&t->levels[level].entries);
        buffer_free(&t->levels[level].separator);
    }
    buffer_free(&t->last_key);
    return root;
}
