/* Changing a tree. Every change replaces one run of entries in one node. That node is then split,
 * merged or dropped if need be, which replaces one run of entries in its parent, and so on up to
 * the root: rewrite(). At each level n->scratch holds the entries that go in. Usually a node
 * keeps its shape, and only its ref is overwritten: patch(). */
#include "base/check.h"
#include "base/planted.h"
#include "types/tree.h"
#include "types/tree_ahead.h"

struct change { /* the difference in number and size of leaf entries */
    int64_t count, bytes;
};

/* A node at this level splits above this size. If a collection is larger than the table, each
 * scattered write makes a flush and later compactions rewrite a whole leaf. So its leaves are
 * smaller. */
static size_t split_bytes(const struct nodes *n, unsigned level)
{
    const struct head *h = &n->head;
    bool scattered = h->type == TYPE_HASH || h->type == TYPE_SET || h->type == TYPE_ZSET;
    uint64_t large = n->rows->sizes.large_bytes;
    if (level == 0 && scattered && large != 0 && head_node_bytes(h) > large)
        return n->rows->sizes.node_bytes / 4;
    return nodes_bytes_max(n);
}

/* --- splitting --- */

/* Finds the split point nearest the middle. Each side keeps at least one entry, or two in an inner
 * node. The entries must be well formed. */
static bool find_cut(struct slice entries, bool inner, size_t *ret_offset,
                     struct slice *ret_separator)
{
    struct slice rest = entries;
    struct leaf_entry left = {0}, right;
    size_t best = SIZE_MAX;
    for (unsigned index = 0; rest.len > 0; index++, left = right) {
        size_t offset = entries.len - rest.len;
        size_t imbalance = offset > rest.len ? offset - rest.len : rest.len - offset;
        CHECK(leaf_take(&rest, &right));
        if (inner ? index < 2 || rest.len == 0 : index < 1)
            continue;
        if (imbalance >= best)
            break;
        best = imbalance;
        *ret_offset = offset;
        *ret_separator = inner ? right.key : leaf_separator(left.key, right.key);
    }
    return best != SIZE_MAX;
}

/* Halves these entries of `node` until they fit, and appends a child for each piece to the scratch.
 * The node's first piece keeps its number. Returns the length of the first piece. */
static size_t split_entries(struct nodes *n, const struct tree_node *node, struct slice separator,
                            struct slice entries)
{
    struct leaf_ref ref = {.node = node->number};
    struct slice between = {0};
    size_t cut = 0;
    if (entries.len > split_bytes(n, node->level) &&
        find_cut(entries, node->level > 0, &cut, &between)) {
        size_t first_len = split_entries(n, node, separator, slice_make(entries.data, cut));
        split_entries(n, node, between, leaf_from(entries, cut));
        return first_len;
    }
    CHECK(leaf_measure(entries, node->level > 0, &ref));
    if (entries.data != node->entries.data)
        ref.node = nodes_add(n, node->tree, node->level, entries).number;
    leaf_append_child(&n->scratch, separator, ref);
    return entries.len;
}

static bool split(struct nodes *n, struct tree_node *node, struct slice separator,
                  struct leaf_ref ref)
{
    struct leaf_ref measured;
    if (!leaf_measure(node->entries, node->level > 0, &measured) || measured.count != ref.count ||
        measured.bytes != ref.bytes)
        return nodes_corrupt(n, node->number);
    size_t kept = split_entries(n, node, separator, node->entries);
    nodes_cut(n, node, kept);
    return true;
}

/* --- merging --- */

struct sibling {
    struct leaf_child child;
    struct tree_node node;
};

/* A merged node keeps some free space, so that it does not split again at once. */
static size_t merged_bytes_max(const struct nodes *n, unsigned level)
{
    return split_bytes(n, level) / 4 * 3;
}

/* Moves the entries of `right` to `left` if they fit. n->scratch then holds the parent's entry for
 * the merged node. */
static bool join(struct nodes *n, struct sibling *left, const struct sibling *right)
{
    struct slice rest = right->node.entries;
    struct leaf_entry first;
    if (left->node.number == right->node.number || !leaf_take(&rest, &first))
        return nodes_corrupt(n, right->node.number);
    if (right->node.level > 0) /* a first child's separator is unused, but now needs a value */
        first.key = right->child.separator;
    leaf_append(&n->scratch, first);
    buffer_append_slice(&n->scratch, rest);
    size_t end = left->node.entries.len;
    if (end + n->scratch.len > merged_bytes_max(n, left->node.level)) {
        buffer_clear(&n->scratch);
        return false;
    }
    nodes_edit(n, &left->node, end, end, buffer_slice(&n->scratch));
    if (!PLANTED(tree_merge_keeps_node))
        nodes_drop(n, right->node.number);
    left->child.ref.count += right->child.ref.count;
    left->child.ref.bytes += right->child.ref.bytes;
    buffer_clear(&n->scratch);
    leaf_append_child(&n->scratch, left->child.separator, left->child.ref);
    return true;
}

/* Merges the node with its next or previous sibling, and widens the parent's run to both. */
static bool merge(struct nodes *n, const struct tree_step *step, struct tree_step *parent,
                  bool with_next)
{
    struct sibling self = {{parent->separator, step->ref}, step->node}, other;
    struct slice rest = leaf_from(parent->node.entries, with_next ? parent->end : parent->previous);
    if (with_next ? rest.len == 0 : parent->offset == 0)
        return false;
    if (!leaf_take_child(&rest, &other.child))
        return nodes_corrupt(n, parent->node.number);
    if (step->node.level == 0 && step->ref.bytes + other.child.ref.bytes > merged_bytes_max(n, 0))
        return false; /* too large to merge; no need to read the sibling */
    if (!nodes_read_child(n, &parent->node, other.child.ref, &other.node))
        return false;
    if (!(with_next ? join(n, &self, &other) : join(n, &other, &self)))
        return false;
    if (with_next)
        parent->end = parent->node.entries.len - rest.len;
    else
        parent->offset = parent->previous;
    return true;
}

/* --- from a node up to the root --- */

/* Splits, merges or drops an edited node as needed, and fills n->scratch with the entries that
 * replace it in its parent. `parent` is NULL at the root. Returns false on failure. */
static bool settle(struct nodes *n, struct tree_step *step, struct tree_step *parent, bool sparse)
{
    struct slice separator = parent != NULL ? parent->separator : (struct slice){0};
    size_t len = step->node.entries.len;
    buffer_clear(&n->scratch);
    if ((len == 0) != (step->ref.count == 0) || (len == 0 && step->ref.bytes != 0))
        return nodes_corrupt(n, step->node.number);
    if (len > split_bytes(n, step->node.level))
        return split(n, &step->node, separator, step->ref);
    if (len == 0)
        nodes_drop(n, step->node.number);
    else if (!sparse || parent == NULL ||
             !(merge(n, step, parent, true) || merge(n, step, parent, false)))
        leaf_append_child(&n->scratch, separator, step->ref);
    return true;
}

static bool only_child(struct slice entries, struct leaf_ref *ret_ref)
{
    struct leaf_child child;
    if (!leaf_take_child(&entries, &child) || entries.len > 0)
        return false;
    *ret_ref = child.ref;
    return true;
}

/* Builds the root from the children in n->scratch, which are nodes at `level`. */
static void set_root(struct nodes *n, enum head_tree tree, unsigned level)
{
    struct leaf_ref *root = &n->head.roots[tree], ref = {0};
    struct tree_node node;
    while (n->scratch.len > 0 && !only_child(buffer_slice(&n->scratch), &ref)) {
        if (++level == NODES_LEVELS_MAX || !leaf_measure(buffer_slice(&n->scratch), true, &ref)) {
            nodes_corrupt(n, root->node); /* no real tree is that high or that large */
            return;
        }
        node = nodes_add(n, tree, level, buffer_slice(&n->scratch));
        buffer_clear(&n->scratch);
        CHECK(split(n, &node, (struct slice){0}, ref));
    }
    *root = ref;
    for (; level > 0 && root->node != 0; level--) {
        if (!nodes_read_root(n, tree, &node) || !only_child(node.entries, &ref))
            return;
        if (ref.count != root->count || ref.bytes != root->bytes) {
            nodes_corrupt(n, node.number);
            return;
        }
        nodes_drop(n, node.number);
        *root = ref;
    }
}

/* Whether a node that has shrunk should be merged. Pops will soon empty a leaf at the tree's end.
 */
static bool is_sparse(const struct tree_path *path, const struct tree_step *step,
                      struct change change)
{
    uint64_t left = tree_count(path->nodes, path->tree) + (uint64_t)change.count;
    bool popped = step->node.level == 0 && (path->rank == 0 || path->rank == left);
    return !popped && step->node.entries.len < split_bytes(path->nodes, step->node.level) / 4;
}

static void apply(struct leaf_ref *ref, struct change change)
{
    ref->count += (uint64_t)change.count;
    ref->bytes += (uint64_t)change.bytes;
}

/* Overwrites the parent's ref to the node. Returns false if the new ref has another length. */
static bool patch(struct nodes *n, const struct tree_step *step, struct tree_step *parent,
                  struct change change)
{
    uint8_t bytes[LEAF_REF_BYTES_MAX];
    struct slice ref = leaf_ref_encode(bytes, step->ref);
    if (ref.len != (size_t)(parent->node.entries.data + parent->end - parent->separator.data) -
                       parent->separator.len)
        return false;
    nodes_patch(n, &parent->node, parent->end, ref, parent->child, change.count);
    apply(&parent->ref, change);
    return true;
}

/* Replaces bytes [offset, end) of step `depth - 1` with n->scratch, and updates the ancestors. At
 * depth 0, n->scratch replaces the root. */
static void rewrite(struct tree_path *path, unsigned depth, struct change change)
{
    struct nodes *n = path->nodes;
    while (depth-- > 0) {
        struct tree_step *step = &path->steps[depth];
        bool shrank = n->scratch.len < step->end - step->offset;
        nodes_edit(n, &step->node, step->offset, step->end, buffer_slice(&n->scratch));
        apply(&step->ref, change);
        size_t len = step->node.entries.len;
        bool sparse = shrank && (depth == 0 || is_sparse(path, step, change));
        bool stays =
            !sparse && len > 0 && step->ref.count > 0 && len <= split_bytes(n, step->node.level);
        if (stays && change.count == 0 && change.bytes == 0)
            return;
        for (; stays && depth > 0 && patch(n, step, step - 1, change); depth--)
            step--;
        if (n->head.is_inline || (stays && depth == 0)) {
            n->head.roots[path->tree] = step->ref;
            return;
        }
        int st = n->rows->status;
        if (n->rows->stopped || !settle(n, step, depth > 0 ? step - 1 : NULL, sparse))
            return;
        if (unlikely(n->rows->status != st) && depth > 0) /* a merge has missed a sibling */
            tree_ahead_read(path, depth);
    }
    set_root(n, path->tree, path->depth > 0 ? path->steps[0].node.level : 0);
}

/* --- inserting --- */

/* Whether the entry in n->scratch should go into a new leaf, leaving `leaf` unchanged. This keeps
 * leaves full in a tree that grows at one end, and avoids rewriting a long entry. */
static bool goes_beside(const struct tree_path *path, const struct tree_step *leaf)
{
    const struct nodes *n = path->nodes;
    size_t len = leaf->node.entries.len, max = split_bytes(n, 0);
    if (n->head.is_inline || len + n->scratch.len <= max ||
        (leaf->offset > 0 && leaf->offset < len))
        return false;
    return path->rank == 0 || path->rank == tree_count(n, path->tree) || len > max ||
           n->scratch.len > max;
}

/* Moves the entry from n->scratch into a new leaf, and fills n->scratch with the children that
 * replace the path's leaf. */
static void add_leaf(struct tree_path *path, struct slice key)
{
    struct nodes *n = path->nodes;
    struct leaf_ref ref = {.count = 1, .bytes = n->scratch.len};
    struct slice separator = {0};
    ref.node = nodes_add(n, path->tree, 0, buffer_slice(&n->scratch)).number;
    buffer_clear(&n->scratch);
    if (path->depth == 0) {
        leaf_append_child(&n->scratch, separator, ref);
        return;
    }
    const struct tree_step *leaf = &path->steps[path->depth - 1];
    struct slice rest = leaf_from(leaf->node.entries, leaf->previous);
    struct leaf_entry neighbour;
    CHECK(leaf_take(&rest, &neighbour)); /* the seek has parsed it */
    if (path->depth > 1)
        separator = path->steps[path->depth - 2].separator;
    if (leaf->offset == 0) {
        leaf_append_child(&n->scratch, separator, ref);
        leaf_append_child(&n->scratch, leaf_separator(key, neighbour.key), leaf->ref);
    } else {
        leaf_append_child(&n->scratch, separator, leaf->ref);
        leaf_append_child(&n->scratch, leaf_separator(neighbour.key, key), ref);
    }
}

void tree_insert(struct tree_path *path, struct leaf_entry entry)
{
    struct nodes *n = path->nodes;
    unsigned depth = path->depth;
    buffer_clear(&n->scratch);
    leaf_append(&n->scratch, entry);
    struct change change = {1, (int64_t)n->scratch.len};
    if (depth == 0) {
        add_leaf(path, entry.key);
    } else if (goes_beside(path, &path->steps[depth - 1])) {
        add_leaf(path, entry.key);
        depth--;
    } else {
        path->steps[depth - 1].end = path->steps[depth - 1].offset;
    }
    rewrite(path, depth, change);
}

static int64_t found_bytes(const struct tree_path *path)
{
    CHECK(path->found);
    return (int64_t)(path->steps[path->depth - 1].end - path->steps[path->depth - 1].offset);
}

void tree_replace(struct tree_path *path, struct slice value)
{
    struct buffer *scratch = &path->nodes->scratch;
    int64_t old_bytes = found_bytes(path);
    buffer_clear(scratch);
    leaf_append(scratch, (struct leaf_entry){path->entry.key, value});
    rewrite(path, path->depth, (struct change){0, (int64_t)scratch->len - old_bytes});
}

/* --- removing --- */

void tree_remove(struct tree_path *path)
{
    buffer_clear(&path->nodes->scratch);
    rewrite(path, path->depth, (struct change){-1, -found_bytes(path)});
}

static void drop_subtree(struct nodes *n, const struct tree_node *parent, struct leaf_ref ref)
{
    struct tree_node node;
    struct leaf_child child;
    if (parent->level > 1) {
        if (!nodes_read_child(n, parent, ref, &node))
            return;
        for (struct slice rest = node.entries; rest.len > 0 && !n->rows->stopped;) {
            if (!leaf_take_child(&rest, &child)) {
                nodes_corrupt(n, node.number);
                return;
            }
            drop_subtree(n, &node, child.ref);
        }
    }
    nodes_drop(n, ref.node);
}

/* Extends the step's byte range over the following entries or children, up to `count` leaf entries
 * in total, and drops their subtrees. Returns false if the node is malformed. */
static bool take_run(struct nodes *n, struct tree_step *step, uint64_t count,
                     struct leaf_ref *ret_run)
{
    struct slice rest = leaf_from(step->node.entries, step->offset);
    struct leaf_ref run = {0};
    struct leaf_entry entry;
    for (step->end = step->offset; rest.len > 0 && run.count < count;) {
        struct leaf_child child = {.ref.count = 1};
        if (!(step->node.level > 0 ? leaf_take_child(&rest, &child) : leaf_take(&rest, &entry)))
            return false;
        if (run.count + child.ref.count > count)
            break;
        size_t end = step->node.entries.len - rest.len;
        run.count += child.ref.count;
        run.bytes += step->node.level > 0 ? child.ref.bytes : end - step->end;
        if (step->skipped + run.count > step->ref.count || run.bytes > step->ref.bytes)
            return false;
        step->end = end;
        if (step->node.level > 0)
            drop_subtree(n, &step->node, child.ref);
    }
    *ret_run = run;
    return run.count > 0;
}

static void remove_runs(struct nodes *n, enum head_tree tree, uint64_t first, uint64_t count)
{
    struct tree_path path;
    struct leaf_ref run;
    while (count > 0 && tree_seek_range(n, tree, first, count, &path) && path.depth > 0) {
        struct tree_step *step = &path.steps[path.depth - 1];
        if (!take_run(n, step, count, &run)) {
            nodes_corrupt(n, step->node.number);
            return;
        }
        buffer_clear(&n->scratch);
        rewrite(&path, path.depth, (struct change){-(int64_t)run.count, -(int64_t)run.bytes});
        count -= run.count;
    }
}

/* The leaf in which the range starts is trimmed last. Otherwise it would become underfull, and be
 * merged with each leaf of the range in turn. */
void tree_remove_range(struct nodes *n, enum head_tree tree, uint64_t first, uint64_t count)
{
    struct tree_path path;
    CHECK(first <= tree_count(n, tree));
    CHECK(count <= tree_count(n, tree) - first);
    if (first > 0 && count > 1 && tree_seek_range(n, tree, first, count, &path) && path.found) {
        const struct tree_step *leaf = &path.steps[path.depth - 1];
        uint64_t in_leaf = leaf->ref.count - leaf->skipped;
        if (in_leaf < count) {
            remove_runs(n, tree, first + in_leaf, count - in_leaf);
            count = in_leaf;
        }
    }
    remove_runs(n, tree, first, count);
}
