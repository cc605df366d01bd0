/* A counted B+tree of entries, found by key or by rank (0 is the first). An inline leaf is a tree
 * of one node that never splits. tree.c reads, tree_edit.c changes.
 *
 * Invariants, which verify.c checks:
 * - All leaves are at level 0, no node is empty, and an inner root has two children or more.
 * - A ref has the count and the bytes of all entries in the leaves below it.
 * - Keys are unique and ascend, or all are empty. A child's keys are at least its separator, and
 *   below the next one. The separator of a node's first child is not used, and may be anything.
 * - A node is at most nodes_bytes_max() long, unless it is a leaf of one entry or has fewer than
 *   four children.
 * A node that shrinks below a quarter of that size is merged with a neighbour if they fit, unless
 * it is a leaf that loses the first or last entries of the tree.
 *
 * Failures are recorded in n->rows (tree_rows.h). A corrupt row never causes a crash or an endless
 * loop, but a read validates only the entries it visits, and not the key order. */
#pragma once

#include "types/nodes.h"

#define TREE_WALK_BATCH 128

struct tree_step {
    struct tree_node node;
    struct leaf_ref ref;
    size_t previous, offset, end; /* offsets: previous entry's start, this entry's start and end */
    uint64_t skipped;             /* leaf entries that come before this entry within the node */
    struct slice separator;       /* this entry's key, in an inner node */
    uint32_t child;               /* this entry's number, in an inner node with an index */
};

/* A position in a tree. Any change to the tree invalidates it, even an edit through this path. */
struct tree_path {
    struct nodes *nodes;
    enum head_tree tree;
    uint64_t rank;
    bool found; /* true: `entry` is the match; false: the path is the insertion point */
    struct leaf_entry entry;
    unsigned depth; /* 0: the tree has no node */
    struct tree_step steps[NODES_LEVELS_MAX];
};

static inline uint64_t tree_count(const struct nodes *n, enum head_tree tree)
{
    return n->head.roots[tree].count;
}

/* Returns false on failure; *path is then undefined. */
bool tree_seek(struct nodes *n, enum head_tree tree, struct slice key, struct tree_path *path);
/* `rank` must not exceed tree_count(). */
bool tree_seek_rank(struct nodes *n, enum head_tree tree, uint64_t rank, struct tree_path *path);
/* Seeks in an unsorted inline leaf. If the key is absent, the path points to the leaf's end. */
bool tree_seek_unsorted(struct nodes *n, enum head_tree tree, struct slice key,
                        struct tree_path *path);
/* Like tree_seek_rank(), but does not descend into a subtree that starts at `rank` and has at most
 * `count` entries. */
bool tree_seek_range(struct nodes *n, enum head_tree tree, uint64_t rank, uint64_t count,
                     struct tree_path *path);

/* The caller must keep keys in order. The new key or value may point into the tree itself. */
void tree_insert(struct tree_path *path, struct leaf_entry entry);
void tree_replace(struct tree_path *path, struct slice value);
void tree_remove(struct tree_path *path);
/* Leaves that lie wholly in the range are dropped without being read. */
void tree_remove_range(struct nodes *n, enum head_tree tree, uint64_t first, uint64_t count);

/* Iterates over a range of ranks; the tree must not change meanwhile. At a cold node the walk ends,
 * and requests all nodes of the remaining range. */
struct tree_walk {
    struct nodes *nodes;
    enum head_tree tree;
    uint64_t first, count; /* the remaining range */
    bool reverse;
    bool search; /* the caller may stop early, so read-ahead is limited to a multiple of `passed` */
    uint64_t passed; /* entries visited, plus those that precede the range in walk order */
    const struct slice *sought; /* for tree_sift(), which then also reads ahead; or NULL */
    uint64_t edits;
    struct slice leaf;               /* the current leaf; in a forward walk, its unread part */
    uint64_t ready;                  /* entries that can be taken without a seek */
    uint64_t index;                  /* reverse only: leaf index of the last entry returned */
    size_t offsets[TREE_WALK_BATCH]; /* reverse only: ring of entry offsets, by leaf index */
};

void tree_walk(struct nodes *n, enum head_tree tree, uint64_t first, uint64_t count, bool reverse,
               struct tree_walk *walk);
bool tree_walk_next(struct tree_walk *walk, struct leaf_entry *ret_entry);
/* Passes the next leaves of a list, as long as they lack walk->sought. Call between two leaves. */
void tree_sift(struct tree_walk *walk);
/* Whether the row of a list's leaf has an entry with this value, or is malformed. */
bool tree_leaf_has(struct slice row, struct slice value);
