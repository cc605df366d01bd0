#include "types/verify.h"

#include "base/map.h"
#include "types/collection_private.h"
#include "types/hash_ttl.h"
#include "types/type_stream_groups.h"

/* No build writes larger heads or nodes. These limits bound the verification time. */
#define INLINE_HEAD_BYTES_MAX (128u << 10)
#define NODE_ROW_BYTES_MAX    (8 * ELEMENT_BYTES_MAX)

struct verify {
    struct collection *collection;
    struct map64 *seen; /* node numbers */
    bool has_last;
    struct slice last;  /* the previous key */
    struct slice floor; /* the highest separator so far */
};

static const char *verify_element(struct collection *c, enum head_tree tree,
                                  struct leaf_entry entry)
{
    const struct head *head = &c->nodes.head;
    struct element element, indexed;
    struct tree_path path;
    if (!element_decode(head, tree, entry, &element))
        return "an element is malformed";
    if (element_is_hashed(head, tree) &&
        bytes_get_be32(entry.key.data) != element_hash(head, element.member))
        return "an element has the wrong hash";
    if (head->type != TYPE_ZSET || head->is_inline || tree != TREE_FIRST)
        return NULL;
    /* Both trees have the same count, so this pairs all of their entries. */
    if (!collection_seek_member(c, element.member, &path) || !path.found ||
        !collection_decode(c, &path, &indexed) || indexed.score != element.score)
        return "the trees of a sorted set disagree";
    return NULL;
}

static const char *verify_leaf(struct verify *v, const struct tree_node *leaf)
{
    const struct head *head = &v->collection->nodes.head;
    bool of_ttls = head->type == TYPE_HASH && leaf->tree == TREE_SECOND;
    bool sorted = head->is_inline ? of_ttls || head->type == TYPE_ZSET || head->type == TYPE_STREAM
                                  : head->type != TYPE_LIST;
    struct leaf_entry entry;
    const char *fault = NULL;
    for (struct slice rest = leaf->entries; fault == NULL && leaf_take(&rest, &entry);) {
        if (sorted && v->has_last && slice_compare(v->last, entry.key) >= 0)
            return "keys are out of order";
        if (slice_compare(entry.key, v->floor) < 0)
            return "a key is below its separator";
        v->last = entry.key;
        v->has_last = true;
        if (head->type != TYPE_STREAM && head->type != TYPE_ETCD && !of_ttls)
            fault = verify_element(v->collection, leaf->tree, entry);
    }
    return fault;
}

static const char *verify_node(struct verify *v, const struct tree_node *node, struct leaf_ref ref)
{
    struct nodes *n = &v->collection->nodes;
    struct leaf_ref measured, entries;
    struct leaf_child child;
    struct tree_node below;
    if (!leaf_measure(node->entries, node->level > 0, &measured) ||
        !leaf_measure(node->entries, false, &entries))
        return "a node is malformed";
    if (measured.count != ref.count || measured.bytes != ref.bytes)
        return "a ref has the wrong count or bytes";
    if (n->head.is_inline)
        return verify_leaf(v, node);
    if (map64_put(v->seen, node->number, v) != NULL)
        return "two refs lead to one node";
    if (node->entries.len > nodes_bytes_max(n) && entries.count >= (node->level > 0 ? 4 : 2))
        return "a node is too long";
    if (node->level == 0)
        return verify_leaf(v, node);
    if (entries.count < 2 && node->number == n->head.roots[node->tree].node)
        return "the root has one child";

    const char *fault = NULL;
    struct slice rest = node->entries;
    for (bool first = true; fault == NULL && leaf_take_child(&rest, &child); first = false) {
        if (!first && n->head.type != TYPE_LIST && slice_compare(v->last, child.separator) >= 0)
            return "a key is not below the next separator";
        if (!first)
            v->floor = child.separator;
        if (!nodes_read_child(n, node, child.ref, &below))
            return "a node is missing or malformed";
        fault = verify_node(v, &below, child.ref);
    }
    return fault;
}

static bool has_duplicates(struct collection *c)
{
    struct map *members = map_create(0);
    struct collection_walk walk;
    struct element element;
    collection_walk(c, 0, UINT64_MAX, false, &walk);
    while (collection_next(&walk, &element))
        map_put(members, element.member, c);
    bool duplicates = map_count(members) != collection_count(c);
    map_free(members);
    return duplicates;
}

/* Adds the number of the group's entries in the second tree to *reached. */
static const char *verify_group(struct collection *c, struct slice group, uint64_t *reached)
{
    struct stream_walk consumers, owned;
    struct stream_consumer consumer;
    struct stream_pending pending;
    uint64_t count = 0;
    *reached += 1 + stream_consumer_walk(c, group, &consumers);
    while (stream_consumer_next(&consumers, &consumer)) {
        count += stream_pending_walk(c, stream_pending_all(group, &consumer.name), &owned);
        while (stream_pending_next(&owned, &pending))
            if (!slice_equal(pending.consumer, consumer.name))
                return "a pending entry has the wrong owner";
    }
    *reached += 2 * count;
    return count == stream_pending_count(c, group, NULL) ? NULL : "a pending entry has no owner";
}

static const char *verify_stream(struct collection *c)
{
    struct stream_id last = type_stream_counters(c).last;
    struct collection_walk entries;
    struct stream_entry entry;
    struct stream_walk groups;
    struct stream_group group;
    const char *fault = NULL;
    uint64_t reached = stream_activity_count(c);
    collection_walk(c, 0, UINT64_MAX, false, &entries);
    while (fault == NULL && type_stream_next(&entries, &entry))
        if (stream_id_less(last, entry.id))
            fault = "an entry is above the stream's last id";
    stream_group_walk(c, &groups);
    while (fault == NULL && stream_group_next(&groups, &group))
        fault = verify_group(c, group.name, &reached);
    if (c->nodes.rows->status != 0)
        return "a part of a stream is missing or malformed";
    if (fault == NULL && reached != tree_count(&c->nodes, TREE_SECOND))
        return "a consumer or pending entry belongs to no group";
    return fault;
}

const char *verify_collection(struct collection *c, uint64_t node_rows)
{
    struct nodes *n = &c->nodes;
    struct map64 *seen = map64_create(0);
    const char *fault = n->rows->status != 0 ? "the head is malformed" : NULL;
    for (int tree = 0; tree < TREES && fault == NULL; tree++) {
        struct verify v = {.collection = c, .seen = seen};
        struct tree_node root;
        if (tree_count(n, tree) > 0)
            fault = nodes_read_root(n, tree, &root) ? verify_node(&v, &root, n->head.roots[tree])
                                                    : "a root is missing or malformed";
    }
    uint64_t reached = map64_count(seen);
    map64_free(seen);
    if (fault != NULL)
        return fault;
    if (reached != n->head.nodes)
        return "the head has the wrong number of nodes";
    if (reached != node_rows)
        return "a row belongs to no tree";
    if (n->head.type == TYPE_STREAM)
        return verify_stream(c);
    if (head_has_ttls(&n->head) && !hash_ttl_verify(c))
        return "the TTLs of a hash disagree";
    bool unique = n->head.type != TYPE_LIST;
    return n->head.is_inline && unique && has_duplicates(c) ? "a member is there twice" : NULL;
}

/* --- untrusted rows --- */

static int no_limit(struct tree_rows *rows)
{
    return 0;
}

bool verify_head(struct slice bytes, struct head *ret_head)
{
    static const struct tree_rows_ops ops = {.check = no_limit}; /* an inline head needs no rows */
    struct tree_rows rows = {.ops = &ops, .sizes = TREE_SIZES_DEFAULT};
    struct head head;
    if (bytes.len > INLINE_HEAD_BYTES_MAX || head_decode(bytes, &head) != 0)
        return false;
    COLLECTION_AUTO struct collection c;
    if (collection_open(&c, &rows, NULL, head.type, &bytes) != 0 ||
        (head.is_inline && verify_collection(&c, 0) != NULL))
        return false;
    *ret_head = head;
    return true;
}

bool verify_node_row(struct slice value, struct nodes_totals *inout_totals)
{
    struct leaf_ref measured;
    if (value.len <= NODES_HEADER_BYTES || value.len > NODE_ROW_BYTES_MAX ||
        value.data[0] >= TREES || value.data[1] >= NODES_LEVELS_MAX)
        return false;
    bool inner = value.data[1] > 0;
    if (!leaf_measure(leaf_from(value, NODES_HEADER_BYTES), inner, &measured))
        return false;
    inout_totals->nodes++;
    inout_totals->entries += inner ? 0 : measured.count;
    inout_totals->bytes += inner ? 0 : measured.bytes;
    return true;
}
