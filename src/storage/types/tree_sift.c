/* Lets a search of a long list pass the leaves that lack its value, without reading them.
 *
 * One descent has two phases. It first passes leaves, up to one that may have the value. If that
 * leaf is not known yet, the run has failed with ST_COLD, and the descent goes on to request about
 * as many leaves again as it has passed. So the reruns grow with the logarithm of the leaves. */
#include "base/status.h"
#include "types/tree.h"

#define AHEAD_LEAVES_MIN 512
#define AHEAD_LEAVES_MAX 262144

struct sift {
    struct tree_walk *walk;
    uint64_t first, end; /* the ranks that were left at the start */
    uint64_t requested;  /* entries, for the next run */
    uint64_t per_leaf;   /* entries, on average */
};

bool tree_leaf_has(struct slice row, struct slice value)
{
    struct leaf_entry entry;
    if (row.len <= NODES_HEADER_BYTES || row.data[0] != TREE_FIRST || row.data[1] != 0)
        return true;
    for (struct slice rest = leaf_from(row, NODES_HEADER_BYTES); rest.len > 0;)
        if (!leaf_take(&rest, &entry) || entry.key.len > 0 || slice_equal(entry.value, value))
            return true;
    return false;
}

static uint64_t min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* Accounts for entries that are requested for the next run. Returns whether to request more. */
static bool request(struct sift *s, uint64_t count)
{
    s->requested += count;
    return s->requested <
           min(AHEAD_LEAVES_MIN * s->per_leaf + s->walk->passed, AHEAD_LEAVES_MAX * s->per_leaf);
}

/* `count` entries of the leaf are in the walk's range. These two return false to end the descent.
 */
static bool sift_leaf(struct sift *s, const struct tree_node *parent, struct leaf_ref ref,
                      uint64_t count)
{
    struct tree_walk *walk = s->walk;
    struct nodes *n = walk->nodes;
    struct tree_node leaf;
    int st = nodes_sift(n, ref.node, *walk->sought);
    if (n->rows->status != 0) {
        if (st == 0)
            nodes_read_child(n, parent, ref, &leaf);
        return request(s, count);
    }
    if (st == 0)
        return false;
    walk->first += walk->reverse ? 0 : count;
    walk->count -= count;
    walk->passed += count;
    return true;
}

/* `rank` is that of the node's first entry, and `entries` how many it has. */
static bool sift_below(struct sift *s, const struct tree_node *node, uint64_t rank,
                       uint64_t entries)
{
    BUFFER_AUTO struct buffer list = {0};
    struct nodes *n = s->walk->nodes;
    struct leaf_child child;
    struct tree_node below;
    uint64_t sum = 0;
    for (struct slice rest = node->entries; rest.len > 0; sum += child.ref.count) {
        if (!leaf_take_child(&rest, &child) || child.ref.count > entries - sum)
            return nodes_corrupt(n, node->number);
        buffer_append(&list, &child.ref, sizeof(child.ref));
    }
    if (sum != entries)
        return nodes_corrupt(n, node->number);
    const struct leaf_ref *refs = (const struct leaf_ref *)(const void *)list.data;
    const bool reverse = s->walk->reverse;
    const size_t children = list.len / sizeof(*refs);
    bool more = true;
    sum = 0;
    for (size_t i = 0; i < children && more && !n->rows->stopped; i++) {
        struct leaf_ref ref = refs[reverse ? children - 1 - i : i];
        uint64_t first = rank + (reverse ? entries - sum - ref.count : sum);
        uint64_t from = first > s->first ? first : s->first, to = min(first + ref.count, s->end);
        sum += ref.count;
        if (from >= to)
            continue;
        if (node->level == 1)
            more = sift_leaf(s, node, ref, to - from);
        else if (nodes_read_child(n, node, ref, &below))
            more = sift_below(s, &below, first, ref.count);
        else
            more = request(s, to - from);
    }
    return more;
}

void tree_sift(struct tree_walk *walk)
{
    struct nodes *n = walk->nodes;
    const uint64_t all = tree_count(n, TREE_FIRST);
    struct sift s = {.walk = walk,
                     .first = walk->first,
                     .end = walk->first + walk->count,
                     .per_leaf = all / (n->head.nodes + 1) + 1};
    struct tree_node root;
    if (nodes_read_root(n, TREE_FIRST, &root) && root.level > 0)
        sift_below(&s, &root, 0, all);
    if (n->rows->status != 0)
        walk->count = 0;
}
