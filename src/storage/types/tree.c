/* Reading a tree: seeks and walks. */
#include "types/tree.h"

#include "base/check.h"
#include "types/tree_ahead.h"

#define SEARCH_AHEAD_MIN    256 /* entries */
#define SEARCH_AHEAD_FACTOR 7

struct target {
    enum { BY_KEY, BY_KEY_UNSORTED, BY_RANK } by;
    struct slice key;
    uint64_t rank; /* within the node that is being searched */
    /* do not descend into a subtree that starts at `rank` and has at most this many entries */
    uint64_t whole;
};

static uint64_t min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* --- seeking --- */

/* The next functions return false if the node is malformed. Only the matching child is fully
 * parsed. */
static __attribute__((flatten, noinline)) bool scan_children(struct tree_step *step,
                                                             const struct target *target)
{
    const struct slice entries = step->node.entries;
    struct slice rest = entries;
    struct leaf_entry entry;
    size_t previous = 0, offset = 0;
    uint64_t skipped = 0, count = 0;
    for (size_t at = 0; at < entries.len; at = entries.len - rest.len) {
        if (!leaf_take(&rest, &entry))
            return false;
        if (at > 0 && (target->by == BY_RANK ? skipped + count > target->rank
                                             : leaf_compare(entry.key, target->key) > 0))
            break;
        previous = offset;
        offset = at;
        skipped += count;
        count = leaf_ref_count(entry.value);
        if (count == 0 || count > step->ref.count - skipped)
            return false;
    }
    step->previous = previous;
    step->offset = offset;
    step->skipped = skipped;
    return true;
}

static bool bisect_children(struct tree_step *step, const struct target *target,
                            const struct child_index *index)
{
    step->child = target->by == BY_RANK
                      ? child_index_by_rank(index, target->rank)
                      : child_index_by_key(index, step->node.entries, target->key);
    step->previous = child_index_offset(index, step->child - (step->child > 0));
    step->offset = child_index_offset(index, step->child);
    step->skipped = child_index_before(index, step->child);
    return child_index_before(index, index->children) == step->ref.count;
}

static bool find_child(struct nodes *n, struct tree_step *step, const struct target *target,
                       struct leaf_ref *ret_ref)
{
    const struct child_index *index = nodes_index(n, &step->node);
    struct leaf_child child;
    if (!(index != NULL ? bisect_children(step, target, index) : scan_children(step, target)))
        return false;
    struct slice rest = leaf_from(step->node.entries, step->offset);
    if (!leaf_take_child(&rest, &child) ||
        (rest.len == 0) != (step->skipped + child.ref.count == step->ref.count))
        return false;
    step->end = step->node.entries.len - rest.len;
    step->separator = child.separator;
    *ret_ref = child.ref;
    return child.ref.bytes <= step->ref.bytes;
}

/* slice_equal() without a call. Names in one collection tend to differ at their ends. */
static bool same_key(struct slice a, struct slice b)
{
    return a.len == b.len &&
           (b.len == 0 || (a.data[b.len - 1] == b.data[b.len - 1] && leaf_compare(a, b) == 0));
}

/* Negative: the target comes after this entry. */
static int compare(const struct target *target, struct slice key, uint64_t index)
{
    if (target->by == BY_KEY)
        return leaf_compare(key, target->key);
    return (target->by == BY_RANK ? index == target->rank : same_key(key, target->key)) ? 0 : -1;
}

static inline bool scan_entries(struct tree_step *step, struct target target,
                                struct tree_path *path)
{
    const struct slice entries = step->node.entries;
    struct slice rest = entries;
    struct leaf_entry entry = {0};
    size_t left = rest.len, previous_left = left; /* bytes from an entry to the leaf's end */
    uint64_t skipped = 0;
    int order = -1;
    for (; left > 0; skipped++, previous_left = left, left = rest.len) {
        if (!leaf_take(&rest, &entry))
            return false;
        order = compare(&target, entry.key, skipped);
        if (order >= 0)
            break;
    }
    path->found = order == 0;
    path->entry = entry;
    step->previous = entries.len - previous_left;
    step->offset = entries.len - left;
    step->end = path->found ? entries.len - rest.len : step->offset;
    step->skipped = skipped;
    return left > 0 ? skipped < step->ref.count : skipped == step->ref.count;
}

/* Each kind of target gets its own copy of the loop. */
static __attribute__((flatten, noinline)) bool find_entry(struct tree_step *step,
                                                          const struct target *target,
                                                          struct tree_path *path)
{
    if (target->by == BY_RANK)
        return scan_entries(step, (struct target){.by = BY_RANK, .rank = target->rank}, path);
    if (target->by == BY_KEY)
        return scan_entries(step, (struct target){.by = BY_KEY, .key = target->key}, path);
    return scan_entries(step, (struct target){.by = BY_KEY_UNSORTED, .key = target->key}, path);
}

static bool seek(struct nodes *n, enum head_tree tree, struct target target, struct tree_path *path)
{
    struct leaf_ref ref = n->head.roots[tree];
    struct tree_node node;
    path->nodes = n;
    path->tree = tree;
    path->rank = path->depth = 0;
    path->found = false;
    if (unlikely(target.key.len >= NODES_SPEND_BYTES) && !nodes_spend(n, target.key.len))
        return false;
    if (ref.node == 0 && !n->head.is_inline)
        return !n->rows->stopped;
    if (!nodes_read_root(n, tree, &node))
        return false;
    for (;;) {
        struct tree_step *step = &path->steps[path->depth++];
        step->node = node;
        step->ref = ref;
        step->child = 0;
        if (!(node.level == 0 ? find_entry(step, &target, path)
                              : find_child(n, step, &target, &ref)))
            return nodes_corrupt(n, node.number);
        path->rank += step->skipped;
        target.rank -= step->skipped;
        if (node.level == 0 || (target.rank == 0 && ref.count <= target.whole))
            return true;
        if (path->depth == 1)
            tree_ahead_count(path);
        if (!nodes_read_child(n, &step->node, ref, &node)) {
            tree_ahead_read(path, path->depth);
            return false;
        }
    }
}

bool tree_seek(struct nodes *n, enum head_tree tree, struct slice key, struct tree_path *path)
{
    return seek(n, tree, (struct target){.by = BY_KEY, .key = key}, path);
}

bool tree_seek_unsorted(struct nodes *n, enum head_tree tree, struct slice key,
                        struct tree_path *path)
{
    CHECK(n->head.is_inline);
    return seek(n, tree, (struct target){.by = BY_KEY_UNSORTED, .key = key}, path);
}

bool tree_seek_range(struct nodes *n, enum head_tree tree, uint64_t rank, uint64_t count,
                     struct tree_path *path)
{
    if (rank > tree_count(n, tree)) {
        CHECK(n->rows->status != 0); /* only an earlier failure can produce such a rank */
        return false;
    }
    return seek(n, tree, (struct target){.by = BY_RANK, .rank = rank, .whole = count}, path);
}

bool tree_seek_rank(struct nodes *n, enum head_tree tree, uint64_t rank, struct tree_path *path)
{
    return tree_seek_range(n, tree, rank, 0, path);
}

/* --- walking --- */

/* Reads all nodes below `node` that hold ranks [first, end), so that get() is called for each cold
 * one. Ranks are relative to the node. */
static void ask_below(struct nodes *n, const struct tree_node *node, uint64_t first, uint64_t end)
{
    struct slice rest = node->entries;
    struct leaf_child child;
    struct tree_node below;
    for (uint64_t at = 0; node->level > 0 && at < end; at += child.ref.count) {
        if (n->rows->stopped || !leaf_take_child(&rest, &child))
            return;
        if (at + child.ref.count > first && nodes_read_child(n, node, child.ref, &below))
            ask_below(n, &below, first > at ? first - at : 0, min(end - at, child.ref.count));
    }
}

static void ask_ahead(const struct tree_walk *walk)
{
    struct nodes *n = walk->nodes;
    struct tree_node root;
    uint64_t end = walk->first + walk->count, count = walk->count;
    if (walk->search)
        count = min(count, SEARCH_AHEAD_MIN + walk->passed * SEARCH_AHEAD_FACTOR);
    uint64_t first = walk->reverse ? end - count : walk->first;
    if (nodes_read_root(n, walk->tree, &root))
        ask_below(n, &root, first, first + count);
}

void tree_walk(struct nodes *n, enum head_tree tree, uint64_t first, uint64_t count, bool reverse,
               struct tree_walk *walk)
{
    uint64_t all = tree_count(n, tree);
    walk->nodes = n;
    walk->tree = tree;
    walk->first = min(first, all);
    walk->count = min(count, all - walk->first);
    walk->reverse = reverse;
    walk->search = false;
    walk->sought = NULL;
    walk->passed = reverse ? all - walk->first - walk->count : walk->first;
    walk->edits = n->edits[tree];
    walk->ready = 0;
}

/* Finds the leaf of the next entry. Entries can only be parsed forward, so a reverse walk records
 * the offsets of the preceding entries. */
static bool walk_seek(struct tree_walk *walk)
{
    struct tree_path path;
    uint64_t rank = walk->reverse ? walk->first + walk->count - 1 : walk->first;
    if (!tree_seek_rank(walk->nodes, walk->tree, rank, &path))
        return false;
    CHECK(path.found);
    const struct tree_step *step = &path.steps[path.depth - 1];
    if (!walk->reverse) {
        walk->leaf = leaf_from(step->node.entries, step->offset);
        walk->ready = step->ref.count - step->skipped;
        return true;
    }
    struct slice rest = walk->leaf = step->node.entries;
    for (walk->index = 0; walk->index <= step->skipped; walk->index++) {
        walk->offsets[walk->index % TREE_WALK_BATCH] = walk->leaf.len - rest.len;
        CHECK(leaf_take(&rest, &path.entry)); /* the seek has parsed it */
    }
    walk->ready = min(walk->index, TREE_WALK_BATCH);
    return true;
}

bool tree_walk_next(struct tree_walk *walk, struct leaf_entry *ret_entry)
{
    struct nodes *n = walk->nodes;
    if (walk->count == 0 || n->rows->stopped)
        return false;
    CHECK(walk->edits == n->edits[walk->tree]);
    if (walk->ready == 0 && !walk_seek(walk)) {
        if (walk->sought != NULL)
            tree_sift(walk);
        else
            ask_ahead(walk);
        walk->count = 0;
        return false;
    }
    walk->ready--;
    walk->count--;
    walk->passed++;
    if (walk->reverse) {
        struct slice at = leaf_from(walk->leaf, walk->offsets[--walk->index % TREE_WALK_BATCH]);
        return leaf_take(&at, ret_entry);
    }
    walk->first++;
    if (leaf_take(&walk->leaf, ret_entry) && (walk->ready == 0) == (walk->leaf.len == 0))
        return true;
    walk->count = 0;
    return nodes_corrupt(n, 0);
}
