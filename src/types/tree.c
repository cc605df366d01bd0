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

/* Returns the count field of an encoded ref, or 0 if the ref is malformed. */
static uint64_t ref_count(struct slice ref)
{
    size_t at = 0;
    uint64_t count;
    while (at < ref.len && ref.data[at++] >= 0x80)
        continue;
    ref = slice_make(ref.data + at, ref.len - at);
    if (ref.len > 0 && ref.data[0] < 0x80)
        return ref.data[0];
    return take_varint(&ref, &count) ? count : 0;
}

/* leaf_take(), with a fast path for one-byte key and value lengths. */
static bool take_entry(struct slice *in, struct leaf_entry *ret_entry)
{
    if (unlikely(in->len < 2 || (in->data[0] | in->data[1]) >= 0x80))
        return leaf_take(in, ret_entry);
    size_t key_len = in->data[0], value_len = in->data[1], len = 2 + key_len + value_len;
    if (len > in->len)
        return false;
    *ret_entry = (struct leaf_entry){{in->data + 2, key_len}, {in->data + 2 + key_len, value_len}};
    *in = slice_make(in->data + len, in->len - len);
    return true;
}

/* slice_compare(), with a fast path for keys whose first bytes differ, as hashed keys do. */
static int compare_keys(struct slice a, struct slice b)
{
    for (size_t i = 0; i < 2 && i < a.len && i < b.len; i++)
        if (a.data[i] != b.data[i])
            return a.data[i] - b.data[i];
    return slice_compare(a, b);
}

/* find_child() and find_entry() return false if the node is malformed. A seek spends most of its
 * time in this loop, so only the matching child is fully parsed. */
static __attribute__((flatten, noinline)) bool find_child(struct tree_step *step,
                                                          const struct target *target,
                                                          struct leaf_ref *ret_ref)
{
    const struct slice entries = step->node.entries;
    struct slice rest = entries;
    struct leaf_entry entry;
    struct leaf_child child;
    size_t previous = 0, offset = 0;
    uint64_t skipped = 0, count = 0;
    for (size_t at = 0; at < entries.len; at = entries.len - rest.len) {
        if (!take_entry(&rest, &entry))
            return false;
        if (at > 0 && (target->by == BY_RANK ? skipped + count > target->rank
                                             : compare_keys(entry.key, target->key) > 0))
            break;
        previous = offset;
        offset = at;
        skipped += count;
        count = ref_count(entry.value);
        if (count == 0 || count > step->ref.count - skipped)
            return false;
    }
    rest = leaf_from(entries, offset);
    if (!leaf_take_child(&rest, &child) || (rest.len == 0) != (skipped + count == step->ref.count))
        return false;
    step->previous = previous;
    step->offset = offset;
    step->end = entries.len - rest.len;
    step->skipped = skipped;
    step->separator = child.separator;
    *ret_ref = child.ref;
    return child.ref.bytes <= step->ref.bytes;
}

/* Negative: the target comes after this entry. */
static int compare(const struct target *target, struct slice key, uint64_t index)
{
    if (target->by == BY_KEY)
        return compare_keys(key, target->key);
    return (target->by == BY_RANK ? index == target->rank : slice_equal(key, target->key)) ? 0 : -1;
}

static __attribute__((flatten)) bool find_entry(struct tree_step *step, const struct target *target,
                                                struct tree_path *path)
{
    for (struct slice rest = step->node.entries; rest.len > 0; step->skipped++) {
        if (step->skipped == step->ref.count || !take_entry(&rest, &path->entry))
            return false;
        int order = compare(target, path->entry.key, step->skipped);
        if (order > 0)
            return true;
        step->end = step->node.entries.len - rest.len;
        path->found = order == 0;
        if (path->found)
            return true;
        step->previous = step->offset;
        step->offset = step->end;
    }
    return step->skipped == step->ref.count;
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
        *step = (struct tree_step){.node = node, .ref = ref};
        if (!(node.level == 0 ? find_entry(step, &target, path) : find_child(step, &target, &ref)))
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
