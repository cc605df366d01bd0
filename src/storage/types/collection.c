#include "base/check.h"
#include "base/status.h"
#include "types/collection_private.h"
#include "types/hash_ttl.h"
#include "types/type_zset.h"

#define REBUILD_REMOVED_MIN 1024 /* members */
#define REBUILD_KEPT_PART   4    /* at most this part of the members, and of their bytes, stays */

/* --- opening and saving --- */

int collection_open(struct collection *c, struct tree_rows *rows, const void *owner,
                    enum head_type type, const struct slice *head)
{
    enum head_type stored = type;
    *c = (struct collection){
        .nodes = {.rows = rows, .owner = owner, .head = {.type = type, .is_inline = true}}};
    if (head == NULL)
        return 0; /* it owns no memory yet, so it may be opened again */
    c->nodes.scratch = draft_pool_take_buffer(rows->pool);
    c->key = draft_pool_take_buffer(rows->pool);
    int st = head_type(*head, &stored);
    if (st == 0)
        st = stored == type ? head_decode(*head, &c->nodes.head) : ST_INVALID;
    if (st != 0)
        nodes_fail(&c->nodes, st, 0);
    return st;
}

void collection_close(struct collection *c)
{
    if (c->nodes.rows == NULL) /* zeroed, and never opened */
        return;
    nodes_free(&c->nodes);
    draft_pool_give_buffer(c->nodes.rows->pool, &c->key);
}

bool collection_save(struct collection *c, struct slice *ret_head)
{
    struct nodes *n = &c->nodes;
    if (n->rows->status != 0 || !n->changed)
        return false;
    buffer_clear(&c->key);
    if (collection_count(c) > 0 || head_may_be_empty(n->head.type)) {
        nodes_save(n);
        head_encode(&c->key, &n->head);
    }
    *ret_head = buffer_slice(&c->key);
    return true;
}

/* --- elements --- */

bool collection_admits(struct collection *c, size_t bytes)
{
    return bytes <= ELEMENT_BYTES_MAX || nodes_fail(&c->nodes, ST_RANGE, 0);
}

bool collection_decode(struct collection *c, const struct tree_path *path,
                       struct element *ret_element)
{
    CHECK(path->found);
    return element_decode(&c->nodes.head, path->tree, path->entry, ret_element) ||
           nodes_corrupt(&c->nodes, path->steps[path->depth - 1].node.number);
}

bool collection_seek(struct collection *c, uint64_t rank, struct tree_path *path,
                     struct element *ret_element)
{
    return rank < collection_count(c) && tree_seek_rank(&c->nodes, TREE_FIRST, rank, path) &&
           collection_decode(c, path, ret_element);
}

bool collection_at(struct collection *c, uint64_t rank, struct element *ret_element)
{
    struct tree_path path;
    return collection_seek(c, rank, &path, ret_element);
}

static enum head_tree hashed_tree(const struct collection *c)
{
    return element_member_tree(&c->nodes.head);
}

bool collection_seek_member(struct collection *c, struct slice member, struct tree_path *path)
{
    struct nodes *n = &c->nodes;
    buffer_clear(&c->key);
    if (!n->head.is_inline) {
        bytes_put_be32(buffer_reserve(&c->key, ELEMENT_HASH_BYTES), element_hash(&n->head, member));
        c->key.len += ELEMENT_HASH_BYTES;
    }
    buffer_append_slice(&c->key, member);
    return (n->head.is_inline ? tree_seek_unsorted : tree_seek)(n, hashed_tree(c),
                                                                buffer_slice(&c->key), path);
}

/* --- removing --- */

bool collection_remove_member(struct collection *c, struct slice member)
{
    struct tree_path path;
    if (!collection_seek_member(c, member, &path) || !path.found)
        return false;
    if (collection_count(c) == 1)
        nodes_abandon(&c->nodes);
    else
        tree_remove(&path);
    return true;
}

/* Removes a member of a sorted set from its second tree. */
static void unindex_member(struct collection *c, struct slice member)
{
    struct tree_path path;
    if (!collection_seek_member(c, member, &path))
        return;
    if (path.found)
        tree_remove(&path);
    else
        nodes_corrupt(&c->nodes, 0);
}

static void unindex(struct collection *c, uint64_t first, uint64_t count)
{
    struct collection_walk walk;
    struct element element;
    collection_walk(c, first, count, false, &walk);
    while (collection_next(&walk, &element))
        unindex_member(c, element.member);
}

/* Appends entries of the first tree. Returns false once `kept` is too long for a rebuild. */
static bool keep_entries(struct nodes *n, uint64_t first, uint64_t count, struct buffer *kept)
{
    const uint64_t bytes_max = n->head.roots[TREE_FIRST].bytes / REBUILD_KEPT_PART;
    struct tree_walk walk;
    struct leaf_entry entry;
    tree_walk(n, TREE_FIRST, first, count, false, &walk);
    while (kept->len <= bytes_max && tree_walk_next(&walk, &entry))
        leaf_append(kept, entry);
    return kept->len <= bytes_max;
}

/* Removes most of a sorted set by moving the rest to a new object, since unindex() would read both
 * trees and copy the second. Returns false, with no change, if too much stays. */
static bool rebuild_without(struct collection *c, uint64_t first, uint64_t count)
{
    struct nodes *n = &c->nodes;
    const uint64_t all = collection_count(c), seed = n->head.seed;
    BUFFER_AUTO struct buffer kept = {0};
    struct leaf_entry entry;
    struct element element;
    if (all - count > all / REBUILD_KEPT_PART || !keep_entries(n, 0, first, &kept) ||
        !keep_entries(n, first + count, all - first - count, &kept))
        return false;
    if (n->rows->status != 0)
        return true;
    nodes_abandon(n);
    nodes_new_object(n);
    n->head.seed = seed; /* the cursors of ZSCAN stay valid */
    for (struct slice rest = buffer_slice(&kept); !n->rows->stopped && leaf_take(&rest, &entry);)
        if (element_decode(&n->head, TREE_FIRST, entry, &element))
            type_zset_set(c, element.member, element.score);
    if (collection_count(c) != all - count) /* a bad or duplicate entry */
        nodes_corrupt(n, 0);
    return true;
}

void collection_remove_at(struct collection *c, struct tree_path *path, struct slice member)
{
    struct nodes *n = &c->nodes;
    CHECK(n->head.type == TYPE_LIST || n->head.type == TYPE_ZSET);
    if (collection_count(c) == 1) {
        nodes_abandon(n);
        return;
    }
    if (n->head.type == TYPE_ZSET && !n->head.is_inline)
        unindex_member(c, member);
    tree_remove(path);
}

void collection_remove(struct collection *c, uint64_t first, uint64_t count)
{
    struct nodes *n = &c->nodes;
    uint64_t all = collection_count(c);
    CHECK(n->head.type != TYPE_STREAM);
    if (first >= all || count == 0)
        return;
    if (count > all - first)
        count = all - first;
    if (count == all) {
        nodes_abandon(n);
        return;
    }
    if (n->head.type == TYPE_ZSET && !n->head.is_inline) {
        if (count >= REBUILD_REMOVED_MIN && rebuild_without(c, first, count))
            return;
        unindex(c, first, count);
    }
    tree_remove_range(n, TREE_FIRST, first, count);
}

/* --- from inline to tree, and copies --- */

bool collection_outgrows_inline(const struct head *head, const struct tree_sizes *sizes)
{
    const struct leaf_ref *leaf = &head->roots[TREE_FIRST];
    uint64_t bytes = leaf->bytes + head->roots[TREE_SECOND].bytes;
    if (head->type == TYPE_HASH)
        return leaf->count > sizes->hash_inline_fields || bytes > sizes->hash_inline_bytes;
    return bytes > sizes->inline_bytes;
}

void collection_grow(struct collection *c, collection_add_fn *add)
{
    struct nodes *n = &c->nodes;
    if (!n->head.is_inline || !collection_outgrows_inline(&n->head, &n->rows->sizes))
        return;
    BUFFER_AUTO struct buffer leaf = {0}, ttls = {0};
    const struct head old = n->head;
    struct leaf_entry entry;
    struct element element;
    buffer_append_slice(&leaf, old.leaves[TREE_FIRST]);
    buffer_append_slice(&ttls, old.leaves[TREE_SECOND]);
    nodes_new_object(n);
    for (struct slice rest = buffer_slice(&leaf); leaf_take(&rest, &entry);)
        if (element_decode(&old, TREE_FIRST, entry, &element))
            add(c, &element);
    hash_ttl_reindex(n, buffer_slice(&ttls));
    if (collection_count(c) != old.roots[TREE_FIRST].count) /* a bad or duplicate entry */
        nodes_corrupt(n, 0);
}

void collection_grow_stream(struct collection *c)
{
    struct nodes *n = &c->nodes;
    struct buffer leaves[TREES] = {0};
    struct leaf_entry entry;
    struct tree_path path;
    if (!n->head.is_inline || !collection_outgrows_inline(&n->head, &n->rows->sizes))
        return;
    for (int tree = 0; tree < TREES; tree++)
        buffer_append_slice(&leaves[tree], n->head.leaves[tree]);
    nodes_new_object(n);
    for (int tree = 0; tree < TREES; tree++) {
        struct slice rest = buffer_slice(&leaves[tree]);
        while (leaf_take(&rest, &entry) && tree_seek_rank(n, tree, tree_count(n, tree), &path))
            tree_insert(&path, entry);
        buffer_free(&leaves[tree]);
    }
}

void collection_copy(struct collection *to, struct collection *from)
{
    CHECK(to->nodes.head.type == from->nodes.head.type);
    CHECK(collection_count(to) == 0);
    nodes_copy(&to->nodes, &from->nodes);
}

/* --- walks --- */

void collection_walk(struct collection *c, uint64_t first, uint64_t count, bool reverse,
                     struct collection_walk *walk)
{
    tree_walk(&c->nodes, TREE_FIRST, first, count, reverse, &walk->entries);
}

void collection_search(struct collection *c, uint64_t first, uint64_t count, bool reverse,
                       struct collection_walk *walk)
{
    collection_walk(c, first, count, reverse, walk);
    walk->entries.search = true;
}

/* Counts the entries whose hash is below `hash`. Returns false on failure. */
static bool hash_rank(struct collection *c, uint64_t hash, uint64_t *ret_rank)
{
    uint8_t key[ELEMENT_HASH_BYTES];
    struct tree_path path;
    bytes_put_be32(key, (uint32_t)hash);
    if (hash > UINT32_MAX)
        path.rank = tree_count(&c->nodes, hashed_tree(c));
    else if (!tree_seek(&c->nodes, hashed_tree(c), slice_make(key, sizeof(key)), &path))
        return false;
    *ret_rank = path.rank;
    return true;
}

/* The cursor is the lowest hash not yet returned. Entries with equal hashes are returned in the
 * same step. */
uint64_t collection_scan(struct collection *c, uint64_t cursor, uint64_t count,
                         struct collection_walk *walk)
{
    struct nodes *n = &c->nodes;
    enum head_tree tree = hashed_tree(c);
    uint64_t all = tree_count(n, tree), first, end;
    struct tree_path last;
    struct element element;
    CHECK(n->head.type != TYPE_LIST);
    CHECK(count > 0);
    collection_walk(c, 0, n->head.is_inline ? UINT64_MAX : 0, false, walk);
    if (n->head.is_inline || !hash_rank(c, cursor, &first))
        return 0;
    tree_walk(n, tree, first, count, false, &walk->entries);
    if (count >= all - first || !tree_seek_rank(n, tree, first + count - 1, &last) ||
        !collection_decode(c, &last, &element))
        return 0;
    uint64_t next = (uint64_t)bytes_get_be32(last.entry.key.data) + 1;
    if (!hash_rank(c, next, &end))
        return 0;
    if (next <= cursor || end < first + count) { /* keys out of order: a scan might never end */
        nodes_corrupt(n, 0);
        return 0;
    }
    tree_walk(n, tree, first, end - first, false, &walk->entries);
    return end < all && next <= UINT32_MAX ? next : 0;
}

bool collection_next(struct collection_walk *walk, struct element *ret_element)
{
    struct nodes *n = walk->entries.nodes;
    struct leaf_entry entry;
    while (tree_walk_next(&walk->entries, &entry)) {
        if (!element_decode(&n->head, walk->entries.tree, entry, ret_element))
            return nodes_corrupt(n, 0);
        if (!head_has_ttls(&n->head) || !hash_ttl_has_expired(n, ret_element->member))
            return true;
    }
    return false;
}
