/* Builds a tree (tree.h) bottom-up from entries that are in order. Each node is filled and written
 * once, and only one node of each level is held. So the tree may be larger than memory. */
#pragma once

#include "types/nodes.h"

struct tree_load {
    enum head_tree tree;
    size_t node_bytes; /* the size limit for one node's entries */
    /* Stores a finished node, and returns the number that it got. */
    uint64_t (*put)(void *ctx, enum head_tree tree, unsigned level, struct slice entries);
    void *ctx;

    /* The remaining fields must start as 0. */
    struct buffer last_key;
    struct tree_load_node {
        struct buffer entries, separator;
        struct leaf_ref ref;
        unsigned count; /* of `entries` */
    } levels[NODES_LEVELS_MAX];
};

void tree_load_add(struct tree_load *t, struct leaf_entry entry);
/* Writes the remaining nodes, frees all memory, and returns the root. */
struct leaf_ref tree_load_end(struct tree_load *t);
