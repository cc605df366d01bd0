#include "types/type_zset.h"

#include "base/check.h"
#include "types/collection_private.h"

/* Seeks in the first tree, and leaves the key in c->key. `member` must not point into c->key. */
static bool seek_ordered(struct collection *c, uint64_t score_bits, struct slice member,
                         struct tree_path *path)
{
    CHECK(c->nodes.head.type == TYPE_ZSET);
    buffer_clear(&c->key);
    bytes_put_be64(buffer_reserve(&c->key, ELEMENT_SCORE_BYTES), score_bits);
    c->key.len += ELEMENT_SCORE_BYTES;
    buffer_append_slice(&c->key, member);
    return tree_seek(&c->nodes, TREE_FIRST, buffer_slice(&c->key), path);
}

/* Like seek_ordered(), but a missing element counts as corruption. */
static bool seek_existing(struct collection *c, double score, struct slice member,
                          struct tree_path *path)
{
    return seek_ordered(c, element_score_bits(score), member, path) &&
           (path->found || nodes_corrupt(&c->nodes, 0));
}

/* Decodes only the entry that matches. Names in one collection tend to differ at their ends. */
static __attribute__((flatten)) bool find_inline(struct nodes *n, struct slice member,
                                                 struct element *ret_element)
{
    struct tree_node root;
    struct leaf_entry entry;
    if (tree_count(n, TREE_FIRST) == 0 || !nodes_read_root(n, TREE_FIRST, &root))
        return false;
    for (struct slice rest = root.entries; leaf_take(&rest, &entry);) {
        if (entry.key.len != ELEMENT_SCORE_BYTES + member.len ||
            (member.len > 0 && entry.key.data[entry.key.len - 1] != member.data[member.len - 1]))
            continue;
        if (leaf_compare(leaf_from(entry.key, ELEMENT_SCORE_BYTES), member) == 0)
            return element_decode(&n->head, TREE_FIRST, entry, ret_element) || nodes_corrupt(n, 0);
    }
    return false;
}

/* Sets index->found and, if found, *ret_score. In tree form `index` is the member's position in the
 * second tree, and c->key holds its key. Returns false on failure. */
static bool look_up(struct collection *c, struct slice member, struct tree_path *index,
                    double *ret_score)
{
    struct element element = {0};
    CHECK(c->nodes.head.type == TYPE_ZSET);
    if (c->nodes.head.is_inline) {
        index->found = find_inline(&c->nodes, member, &element);
    } else if (!collection_seek_member(c, member, index) ||
               (index->found && !collection_decode(c, index, &element))) {
        return false;
    }
    if (index->found)
        *ret_score = element.score;
    return true;
}

bool type_zset_score(struct collection *c, struct slice member, double *ret_score)
{
    struct tree_path index;
    return look_up(c, member, &index, ret_score) && index.found;
}

bool type_zset_rank(struct collection *c, struct slice member, uint64_t *ret_rank,
                    double *ret_score)
{
    struct tree_path path;
    double score = 0;
    if (!type_zset_score(c, member, &score) || !seek_existing(c, score, member, &path))
        return false;
    *ret_rank = path.rank;
    *ret_score = score;
    return true;
}

bool type_zset_remove(struct collection *c, struct slice member)
{
    struct tree_path index, path;
    double score = 0;
    if (!look_up(c, member, &index, &score) || !index.found ||
        !seek_existing(c, score, member, &path))
        return false;
    if (collection_count(c) == 1) {
        nodes_abandon(&c->nodes);
        return true;
    }
    tree_remove(&path);
    if (!c->nodes.head.is_inline)
        tree_remove(&index);
    return true;
}

static void add_again(struct collection *c, const struct element *element)
{
    type_zset_set(c, element->member, element->score);
}

bool type_zset_set(struct collection *c, struct slice member, double score)
{
    BUFFER_AUTO struct buffer copy = {0};
    struct tree_path index, path;
    uint8_t bits[ELEMENT_SCORE_BYTES];
    double old = 0;
    if (!collection_admits(c, member.len))
        return false;
    if (!look_up(c, member, &index, &old)) {
        /* request these cold nodes too */
        seek_ordered(c, element_score_bits(score), member, &path);
        return false;
    }
    if (index.found && old == score)
        return false;
    buffer_append_slice(&copy, member); /* `member` may point into a node that changes */
    member = buffer_slice(&copy);

    bytes_put_be64(bits, element_score_bits(score));
    struct leaf_entry indexed = {buffer_slice(&c->key), slice_make(bits, sizeof(bits))};
    if (!c->nodes.head.is_inline && index.found)
        tree_replace(&index, indexed.value);
    else if (!c->nodes.head.is_inline)
        tree_insert(&index, indexed);

    if (index.found && seek_existing(c, old, member, &path))
        tree_remove(&path);
    if (!seek_ordered(c, element_score_bits(score), member, &path))
        return false;
    if (path.found)
        return nodes_corrupt(&c->nodes, 0);
    tree_insert(&path, (struct leaf_entry){.key = buffer_slice(&c->key)});
    collection_grow(c, add_again);
    return !index.found;
}

uint64_t type_zset_below_score(struct collection *c, double score, bool or_equal)
{
    struct tree_path path;
    uint64_t bits = element_score_bits(score) + or_equal; /* no overflow, even for infinity */
    return seek_ordered(c, bits, (struct slice){0}, &path) ? path.rank : 0;
}

/* Returns the first rank from `low` on whose member is >= `member`, or > if `or_equal`. Assumes
 * that members ascend. */
static uint64_t bisect_members(struct collection *c, uint64_t low, struct slice member,
                               bool or_equal)
{
    struct element element;
    for (uint64_t high = collection_count(c); low < high;) {
        uint64_t middle = low + (high - low) / 2;
        if (!collection_at(c, middle, &element))
            return 0;
        int order = slice_compare(element.member, member);
        if (order < 0 || (or_equal && order == 0))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

uint64_t type_zset_below_member(struct collection *c, struct slice member, bool or_equal)
{
    struct tree_path path;
    struct element first, next;
    if (!collection_at(c, 0, &first) ||
        !seek_ordered(c, element_score_bits(first.score), member, &path))
        return 0;
    if (path.found || path.rank == collection_count(c) || !collection_at(c, path.rank, &next) ||
        next.score == first.score)
        return path.rank + (or_equal && path.found);
    return bisect_members(c, path.rank, member, or_equal);
}
