#include "types/nodes.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"

#define DRAFT_ROOM_BYTES 128 /* spare capacity for further edits */

struct draft {
    struct buffer value;
    bool added; /* a new node, not yet stored as a row */
    bool dropped;
};

struct slice nodes_key(uint8_t to[NODES_KEY_BYTES], const uint8_t *object, uint64_t number)
{
    to[0] = 'N';
    memcpy(to + 1, object, HEAD_OBJECT_BYTES);
    bytes_put_be64(to + 1 + HEAD_OBJECT_BYTES, number);
    return slice_make(to, NODES_KEY_BYTES);
}

bool nodes_key_decode(struct slice key, struct slice *ret_object, uint64_t *ret_number)
{
    if (key.len != NODES_KEY_BYTES || key.data[0] != 'N')
        return false;
    *ret_object = slice_make(key.data + 1, HEAD_OBJECT_BYTES);
    *ret_number = bytes_get_be64(key.data + 1 + HEAD_OBJECT_BYTES);
    return true;
}

struct slice nodes_children(struct slice value)
{
    bool inner = value.len > NODES_HEADER_BYTES && value.data[1] > 0;
    return inner ? leaf_from(value, NODES_HEADER_BYTES) : (struct slice){0};
}

struct slice nodes_owner_key(uint8_t to[NODES_OWNER_KEY_BYTES], const uint8_t *object)
{
    to[0] = 'O';
    memcpy(to + 1, object, HEAD_OBJECT_BYTES);
    return slice_make(to, NODES_OWNER_KEY_BYTES);
}

void nodes_owner_encode(struct buffer *out, const struct nodes_owner *owner)
{
    buffer_append_u8(out, (uint8_t)owner->state);
    if (owner->state == NODES_OPEN) {
        buffer_append_u64(out, owner->totals.nodes);
        buffer_append_u64(out, owner->totals.entries);
        buffer_append_u64(out, owner->totals.bytes);
        buffer_append_u64(out, owner->written_ms);
    }
    buffer_append_slice(out, owner->key);
}

int nodes_owner_decode(struct slice bytes, struct nodes_owner *ret_owner)
{
    struct slice state;
    if (!take_bytes(&bytes, 1, &state))
        return ST_CORRUPT;
    if (state.data[0] < NODES_OWNED || state.data[0] > NODES_OPEN)
        return ST_VERSION;
    struct nodes_owner owner = {.state = state.data[0]};
    if (owner.state == NODES_OPEN &&
        (!take_u64(&bytes, &owner.totals.nodes) || !take_u64(&bytes, &owner.totals.entries) ||
         !take_u64(&bytes, &owner.totals.bytes) || !take_u64(&bytes, &owner.written_ms)))
        return ST_CORRUPT;
    owner.key = bytes;
    *ret_owner = owner;
    return 0;
}

struct nodes_totals nodes_totals_of(const struct head *head)
{
    return (struct nodes_totals){
        .nodes = head->nodes,
        .entries = head->roots[TREE_FIRST].count + head->roots[TREE_SECOND].count,
        .bytes = head_node_bytes(head),
    };
}

bool nodes_totals_equal(struct nodes_totals a, struct nodes_totals b)
{
    return a.nodes == b.nodes && a.entries == b.entries && a.bytes == b.bytes;
}

size_t nodes_bytes_max(const struct nodes *n)
{
    return n->head.type == TYPE_ZSET ? n->rows->sizes.zset_node_bytes : n->rows->sizes.node_bytes;
}

/* --- failures and limits --- */

bool nodes_fail(struct nodes *n, int st, uint64_t number)
{
    struct tree_rows *rows = n->rows;
    CHECK(st < 0);
    if (rows->status == 0) {
        rows->status = st;
        rows->failed_owner = n->owner;
        rows->failed_node = number;
    }
    /* After ST_COLD, ST_CORRUPT does not stop the run: an edit interrupted by a cold node can look
     * like corruption to later operations. */
    if (rows->status != ST_COLD || (st != ST_COLD && st != ST_CORRUPT))
        rows->stopped = true;
    return false;
}

bool nodes_corrupt(struct nodes *n, uint64_t number)
{
    return nodes_fail(n, ST_CORRUPT, number);
}

bool nodes_spend(struct nodes *n, size_t bytes)
{
    struct tree_rows *rows = n->rows;
    rows->unchecked_nodes += 1 + bytes / NODES_SPEND_BYTES;
    if (unlikely(rows->unchecked_nodes >= TREE_ROWS_CHECK_NODES) && !rows->stopped) {
        rows->unchecked_nodes = 0;
        int st = rows->ops->check(rows);
        if (st != 0) {
            nodes_fail(n, st, 0);
            rows->stopped = true;
        }
    }
    return !rows->stopped;
}

/* --- reading --- */

static struct draft *draft_find(const struct nodes *n, uint64_t number)
{
    return n->drafts != NULL ? map64_get(n->drafts, number) : NULL;
}

static int get_value(struct nodes *n, uint64_t number, struct slice *ret_value)
{
    uint8_t key[NODES_KEY_BYTES];
    const struct draft *draft = draft_find(n, number);
    if (number >= n->head.next_node || (draft != NULL && draft->dropped))
        return ST_NOTFOUND;
    if (draft == NULL)
        return n->rows->ops->get(n->rows, n->owner, nodes_key(key, n->head.object, number),
                                 ret_value);
    *ret_value = buffer_slice(&draft->value);
    return 0;
}

static bool read_node(struct nodes *n, enum head_tree tree, struct leaf_ref ref,
                      struct tree_node *ret_node)
{
    struct slice value = {0};
    if (n->rows->stopped)
        return false;
    int st = get_value(n, ref.node, &value);
    if (st != 0)
        nodes_fail(n, st == ST_NOTFOUND ? ST_CORRUPT : st, ref.node);
    if (!nodes_spend(n, value.len) || st != 0)
        return false;
    if (value.len <= NODES_HEADER_BYTES || value.data[0] != tree ||
        value.data[1] >= NODES_LEVELS_MAX)
        return nodes_corrupt(n, ref.node);
    struct tree_node node = {tree, value.data[1], ref.node, leaf_from(value, NODES_HEADER_BYTES)};
    if (node.level == 0 && node.entries.len != ref.bytes)
        return nodes_corrupt(n, ref.node);
    *ret_node = node;
    return true;
}

bool nodes_read_root(struct nodes *n, enum head_tree tree, struct tree_node *ret_node)
{
    if (!n->head.is_inline)
        return read_node(n, tree, n->head.roots[tree], ret_node);
    if (!nodes_spend(n, n->head.leaves[tree].len))
        return false;
    *ret_node = (struct tree_node){.tree = tree, .entries = n->head.leaves[tree]};
    return true;
}

bool nodes_read_child(struct nodes *n, const struct tree_node *parent, struct leaf_ref ref,
                      struct tree_node *ret_node)
{
    struct tree_node node = {0};
    if (!read_node(n, parent->tree, ref, &node))
        return false;
    if (node.level + 1 != parent->level) /* this also rules out cycles */
        return nodes_corrupt(n, ref.node);
    *ret_node = node;
    return true;
}

/* --- changing --- */

void nodes_touch(struct nodes *n)
{
    if (n->changed)
        return;
    n->changed = true;
    /* Copy the inline leaves: the head's record may be freed before this collection is saved. */
    for (int tree = 0; tree < TREES; tree++) {
        buffer_append_slice(&n->leaves[tree], n->head.leaves[tree]);
        n->head.leaves[tree] = buffer_slice(&n->leaves[tree]);
    }
}

static struct draft *draft_add(struct nodes *n, uint64_t number)
{
    struct draft *draft = mem_zalloc(sizeof(*draft));
    if (n->drafts == NULL)
        n->drafts = map64_create(0);
    CHECK(map64_put(n->drafts, number, draft) == NULL);
    n->rows->unsaved_nodes++;
    return draft;
}

static struct draft *draft_copy(struct nodes *n, const struct tree_node *node)
{
    struct draft *draft = draft_add(n, node->number);
    buffer_reserve(&draft->value, NODES_HEADER_BYTES + node->entries.len + DRAFT_ROOM_BYTES);
    buffer_append_u8(&draft->value, (uint8_t)node->tree);
    buffer_append_u8(&draft->value, (uint8_t)node->level);
    buffer_append_slice(&draft->value, node->entries);
    n->rows->unsaved_bytes += draft->value.len;
    return draft;
}

static void replace(struct buffer *b, size_t offset, size_t end, struct slice with)
{
    CHECK(offset <= end);
    CHECK(end <= b->len);
    buffer_reserve(b, with.len);
    if (with.len != end - offset)
        memmove(b->data + offset + with.len, b->data + end, b->len - end);
    if (with.len > 0)
        memcpy(b->data + offset, with.data, with.len);
    b->len = b->len - (end - offset) + with.len;
}

void nodes_edit(struct nodes *n, struct tree_node *node, size_t offset, size_t end,
                struct slice with)
{
    nodes_touch(n);
    n->edits[node->tree]++;
    if (n->head.is_inline) {
        replace(&n->leaves[node->tree], offset, end, with);
        node->entries = n->head.leaves[node->tree] = buffer_slice(&n->leaves[node->tree]);
        return;
    }
    struct draft *draft = draft_find(n, node->number);
    if (draft == NULL)
        draft = draft_copy(n, node);
    if (draft->dropped) { /* two refs point to this node */
        nodes_corrupt(n, node->number);
        n->rows->stopped = true;
        return;
    }
    replace(&draft->value, NODES_HEADER_BYTES + offset, NODES_HEADER_BYTES + end, with);
    n->rows->unsaved_bytes += with.len - (end - offset);
    node->entries = leaf_from(buffer_slice(&draft->value), NODES_HEADER_BYTES);
}

struct tree_node nodes_add(struct nodes *n, enum head_tree tree, unsigned level,
                           struct slice entries)
{
    CHECK(!n->head.is_inline);
    CHECK(entries.len > 0);
    nodes_touch(n);
    n->edits[tree]++;
    n->head.nodes++;
    struct tree_node node = {tree, level, n->head.next_node++, entries};
    struct draft *draft = draft_copy(n, &node);
    draft->added = true;
    node.entries = leaf_from(buffer_slice(&draft->value), NODES_HEADER_BYTES);
    nodes_spend(n, entries.len);
    return node;
}

void nodes_drop(struct nodes *n, uint64_t number)
{
    struct draft *draft = draft_find(n, number);
    if (number >= n->head.next_node || n->head.nodes == 0 || (draft != NULL && draft->dropped)) {
        nodes_corrupt(n, number);
        return;
    }
    nodes_touch(n);
    n->head.nodes--;
    (draft != NULL ? draft : draft_add(n, number))->dropped = true;
    nodes_spend(n, 0);
}

/* --- objects --- */

static void drafts_free(struct nodes *n)
{
    uint64_t number;
    void *value;
    for (size_t at = 0; n->drafts != NULL && map64_next(n->drafts, &at, &number, &value);) {
        struct draft *draft = value;
        n->rows->unsaved_bytes -= draft->value.len;
        n->rows->unsaved_nodes--;
        buffer_free(&draft->value);
        free(draft);
    }
    map64_free(n->drafts);
    n->drafts = NULL;
}

static void empty_trees(struct nodes *n)
{
    nodes_touch(n);
    for (int tree = 0; tree < TREES; tree++) {
        buffer_clear(&n->leaves[tree]);
        n->head.leaves[tree] = (struct slice){0};
        n->head.roots[tree] = (struct leaf_ref){0};
        n->edits[tree]++;
    }
    n->head.nodes = 0;
}

static void draw_object_id(struct nodes *n)
{
    for (size_t i = 0; i < HEAD_OBJECT_BYTES; i += sizeof(uint64_t))
        bytes_put_u64(n->head.object + i, n->rows->ops->random(n->rows));
}

void nodes_new_object(struct nodes *n)
{
    CHECK(n->head.is_inline);
    empty_trees(n);
    draw_object_id(n);
    n->head.seed = n->rows->ops->random(n->rows);
    n->head.next_node = 1;
    n->head.is_inline = false;
    n->new_object = true;
}

void nodes_abandon(struct nodes *n)
{
    empty_trees(n);
    drafts_free(n);
    n->head.is_inline = true;
    n->new_object = false;
}

static bool matches_ref(const struct tree_node *node, struct leaf_ref ref)
{
    struct leaf_ref found;
    return leaf_measure(node->entries, node->level > 0, &found) && found.count == ref.count &&
           found.bytes == ref.bytes;
}

/* With `to` NULL it only reads the nodes, which requests the cold ones. */
static void copy_subtree(struct nodes *to, struct nodes *from, const struct tree_node *node,
                         struct leaf_ref ref)
{
    struct slice rest = node->entries;
    struct leaf_child child;
    struct tree_node below = {0};
    if (to != NULL && matches_ref(node, ref) && draft_find(to, node->number) == NULL)
        draft_copy(to, node)->added = true;
    else if (to != NULL)
        nodes_corrupt(from, node->number);
    while (node->level > 0 && !from->rows->stopped && leaf_take_child(&rest, &child))
        if (nodes_read_child(from, node, child.ref, &below))
            copy_subtree(to, from, &below, child.ref);
}

static void copy_trees(struct nodes *to, struct nodes *from)
{
    struct tree_node root = {0};
    for (int tree = 0; tree < TREES; tree++)
        if (from->head.roots[tree].node != 0 && nodes_read_root(from, tree, &root))
            copy_subtree(to, from, &root, from->head.roots[tree]);
}

void nodes_copy(struct nodes *to, struct nodes *from)
{
    copy_trees(NULL, from); /* so a run that has to be repeated copies nothing */
    if (from->rows->status != 0)
        return;
    nodes_abandon(to);
    to->head = from->head;
    to->changed = false;
    nodes_touch(to); /* copies inline leaves */
    to->new_object = !to->head.is_inline;
    if (to->new_object && !PLANTED(tree_copy_keeps_id))
        draw_object_id(to);
    copy_trees(to, from);
}

void nodes_save(struct nodes *n)
{
    struct tree_rows *rows = n->rows;
    uint8_t key[NODES_KEY_BYTES];
    uint64_t number;
    void *value;
    CHECK(rows->status == 0);
    if (n->new_object)
        rows->ops->adopt(rows, n->owner, n->head.object);
    for (size_t at = 0; n->drafts != NULL && map64_next(n->drafts, &at, &number, &value);) {
        const struct draft *draft = value;
        if (!draft->dropped)
            rows->ops->put(rows, n->owner, nodes_key(key, n->head.object, number),
                           buffer_slice(&draft->value));
        else if (!draft->added)
            rows->ops->remove(rows, n->owner, nodes_key(key, n->head.object, number));
    }
    drafts_free(n);
    n->new_object = false;
}

void nodes_free(struct nodes *n)
{
    drafts_free(n);
    for (int tree = 0; tree < TREES; tree++)
        buffer_free(&n->leaves[tree]);
    buffer_free(&n->scratch);
}
