#include "types/nodes.h"

#include "base/check.h"
#include "base/planted.h"
#include "base/status.h"

#define INDEXED_NODES_MAX 1024 /* that one run copies only to search them */
#define LARGE_SAVE_NODES  2048 /* a larger save frees each draft as soon as its row is put */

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

static __attribute__((noinline)) int get_row(struct nodes *n, uint64_t number,
                                             struct slice *ret_value)
{
    uint8_t key[NODES_KEY_BYTES];
    int st =
        n->rows->ops->get(n->rows, n->owner, nodes_key(key, n->head.object, number), ret_value);
    if (st == 0)
        leaf_prefetch(ret_value->data, ret_value->len);
    return st;
}

static int get_value(struct nodes *n, uint64_t number, struct slice *ret_value)
{
    const struct draft *draft = drafts_find(n->drafts, number);
    if (number >= n->head.next_node || (draft != NULL && (draft->flags & DRAFT_DROPPED)))
        return ST_NOTFOUND;
    if (draft == NULL)
        return get_row(n, number, ret_value);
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

__attribute__((flatten)) bool nodes_read_root(struct nodes *n, enum head_tree tree,
                                              struct tree_node *ret_node)
{
    if (!n->head.is_inline)
        return read_node(n, tree, n->head.roots[tree], ret_node);
    if (!nodes_spend(n, n->head.leaves[tree].len))
        return false;
    *ret_node = (struct tree_node){.tree = tree, .entries = n->head.leaves[tree]};
    return true;
}

__attribute__((flatten)) bool nodes_read_child(struct nodes *n, const struct tree_node *parent,
                                               struct leaf_ref ref, struct tree_node *ret_node)
{
    struct tree_node node = {0};
    if (parent->level > 1 && n->drafts != NULL)
        draft_pool_prefetch(n->rows->pool, n->drafts->object + ref.node);
    if (!read_node(n, parent->tree, ref, &node))
        return false;
    if (node.level + 1 != parent->level) /* this also rules out cycles */
        return nodes_corrupt(n, ref.node);
    *ret_node = node;
    return true;
}

int nodes_sift(struct nodes *n, uint64_t number, struct slice value)
{
    uint8_t key[NODES_KEY_BYTES];
    if (!nodes_spend(n, 0) || number >= n->head.next_node || drafts_find(n->drafts, number) != NULL)
        return 0;
    int st = n->rows->ops->sift(n->rows, n, nodes_key(key, n->head.object, number), value);
    if (st == ST_COLD)
        nodes_fail(n, st, number);
    return st;
}

static struct drafts *drafts_of(struct nodes *n)
{
    if (n->drafts == NULL)
        n->drafts = drafts_create(n->rows->pool, bytes_get_u64(n->head.object));
    return n->drafts;
}

static struct slice entries_of(const struct draft *draft)
{
    return leaf_from(buffer_slice(&draft->value), NODES_HEADER_BYTES);
}

const struct child_index *nodes_index(struct nodes *n, struct tree_node *node)
{
    if (n->rows->pool == NULL || node->entries.len > nodes_bytes_max(n))
        return NULL;
    struct draft *draft = drafts_find(n->drafts, node->number);
    if (draft == NULL && n->rows->indexed_nodes++ < INDEXED_NODES_MAX) {
        struct slice row = {node->entries.data - NODES_HEADER_BYTES,
                            node->entries.len + NODES_HEADER_BYTES};
        draft = drafts_add_inner(drafts_of(n), node->number, row);
    }
    if (draft == NULL)
        return NULL;
    node->entries = entries_of(draft);
    if (draft->index.children == 0)
        child_index_build(&draft->index, node->entries);
    return draft->index.children > 0 ? &draft->index : NULL;
}

/* --- changing --- */

void nodes_touch(struct nodes *n)
{
    if (n->changed)
        return;
    n->changed = true;
    /* Copy the inline leaves: the head's record may be freed before this collection is saved. */
    for (int tree = 0; tree < TREES && n->head.is_inline; tree++) {
        if (n->head.leaves[tree].len > 0 && n->leaves[tree].cap == 0)
            n->leaves[tree] = draft_pool_take_buffer(n->rows->pool);
        buffer_append_slice(&n->leaves[tree], n->head.leaves[tree]);
        n->head.leaves[tree] = buffer_slice(&n->leaves[tree]);
    }
}

/* A run's limits count only what it adds to the changes that were kept. */
static inline void count_unsaved(struct nodes *n)
{
    const struct drafts *all = n->drafts;
    struct drafts_size added = {0};
    if (all != NULL) {
        added.nodes = all->size.nodes - all->kept_size.nodes;
        added.bytes =
            all->size.bytes > all->kept_size.bytes ? all->size.bytes - all->kept_size.bytes : 0;
    }
    n->rows->unsaved_nodes += added.nodes - n->unsaved.nodes;
    n->rows->unsaved_bytes += added.bytes - n->unsaved.bytes;
    n->unsaved = added;
}

static struct draft *draft_copy(struct nodes *n, const struct tree_node *node,
                                enum draft_flags flag)
{
    struct draft *draft =
        drafts_add(drafts_of(n), node->number, NODES_HEADER_BYTES + node->entries.len);
    buffer_append_u8(&draft->value, (uint8_t)node->tree);
    buffer_append_u8(&draft->value, (uint8_t)node->level);
    buffer_append_slice(&draft->value, node->entries);
    drafts_flag(n->drafts, draft, flag);
    count_unsaved(n);
    return draft;
}

/* Returns the node's index, which the caller must update, or NULL. */
static inline struct child_index *edit_draft(struct nodes *n, struct tree_node *node, size_t offset,
                                             size_t end, struct slice with)
{
    struct draft *draft = drafts_find(n->drafts, node->number);
    if (draft == NULL)
        draft = draft_copy(n, node, DRAFT_EDITED);
    if (draft->flags & DRAFT_DROPPED) { /* two refs point to this node */
        nodes_corrupt(n, node->number);
        n->rows->stopped = true;
        return NULL;
    }
    drafts_edit(n->drafts, draft, NODES_HEADER_BYTES + offset, NODES_HEADER_BYTES + end, with);
    count_unsaved(n);
    node->entries = entries_of(draft);
    return draft->index.children > 0 ? &draft->index : NULL;
}

void nodes_edit(struct nodes *n, struct tree_node *node, size_t offset, size_t end,
                struct slice with)
{
    nodes_touch(n);
    n->edits[node->tree]++;
    if (n->head.is_inline) {
        leaf_replace(&n->leaves[node->tree], offset, end, with);
        node->entries = n->head.leaves[node->tree] = buffer_slice(&n->leaves[node->tree]);
        return;
    }
    struct child_index *index = edit_draft(n, node, offset, end, with);
    if (index != NULL)
        child_index_edit(index, offset, end, with);
}

void nodes_cut(struct nodes *n, struct tree_node *node, size_t len)
{
    nodes_edit(n, node, len, node->entries.len, (struct slice){0});
    struct draft *draft = drafts_find(n->drafts, node->number);
    CHECK(draft != NULL);
    draft_shrink(draft);
    node->entries = entries_of(draft);
}

void nodes_patch(struct nodes *n, struct tree_node *node, size_t end, struct slice ref,
                 uint32_t child, int64_t added)
{
    struct child_index *index = edit_draft(n, node, end - ref.len, end, ref);
    if (index != NULL && child_index_offset(index, child + 1) == end)
        child_index_count(index, child, added);
    else if (index != NULL) /* it was built after the caller's seek */
        index->children = 0;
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
    node.entries = entries_of(draft_copy(n, &node, DRAFT_ADDED));
    nodes_spend(n, entries.len);
    return node;
}

void nodes_drop(struct nodes *n, uint64_t number)
{
    struct draft *draft = drafts_find(n->drafts, number);
    if (number >= n->head.next_node || n->head.nodes == 0 ||
        (draft != NULL && (draft->flags & DRAFT_DROPPED))) {
        nodes_corrupt(n, number);
        return;
    }
    nodes_touch(n);
    n->head.nodes--;
    if (draft == NULL)
        draft = drafts_add(drafts_of(n), number, 0);
    drafts_flag(n->drafts, draft, DRAFT_DROPPED);
    count_unsaved(n);
    nodes_spend(n, 0);
}

/* --- objects --- */

static void detach_drafts(struct nodes *n)
{
    n->drafts = NULL;
    n->shares_drafts = false;
    count_unsaved(n);
}

static void discard_drafts(struct nodes *n)
{
    if (n->drafts == NULL)
        return;
    (n->shares_drafts ? drafts_undo : drafts_free)(n->drafts);
    detach_drafts(n);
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
    if (head_has_ttls(&n->head))
        n->head.fields_len = 0;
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
    n->head.seed = n->rows->seed;
    n->head.next_node = 1;
    n->head.is_inline = false;
    n->new_object = true;
}

void nodes_abandon(struct nodes *n)
{
    empty_trees(n);
    discard_drafts(n);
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
    if (to != NULL && matches_ref(node, ref) && drafts_find(to->drafts, node->number) == NULL)
        draft_copy(to, node, DRAFT_ADDED);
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

/* --- saving --- */

static void save_drafts(struct drafts *all, const uint8_t *object, struct tree_rows *rows,
                        const void *owner)
{
    uint8_t bytes[NODES_KEY_BYTES];
    for (struct draft *draft = all->newest; draft != NULL; draft = draft->older) {
        if (draft->flags == 0)
            continue;
        struct slice key = nodes_key(bytes, object, draft->number);
        if (!(draft->flags & DRAFT_DROPPED))
            rows->ops->put(rows, owner, key, buffer_slice(&draft->value));
        else if (!(draft->flags & DRAFT_ADDED))
            rows->ops->remove(rows, owner, key);
        if (all->count > LARGE_SAVE_NODES && draft->index.children == 0)
            buffer_free(&draft->value);
    }
}

void nodes_save(struct nodes *n)
{
    CHECK(n->rows->status == 0);
    CHECK(!n->shares_drafts);
    if (n->new_object)
        n->rows->ops->adopt(n->rows, n->owner, n->head.object);
    if (n->drafts != NULL)
        save_drafts(n->drafts, n->head.object, n->rows, n->owner);
    discard_drafts(n);
    n->new_object = false;
}

void nodes_free(struct nodes *n)
{
    discard_drafts(n);
    for (int tree = 0; tree < TREES; tree++)
        draft_pool_give_buffer(n->rows->pool, &n->leaves[tree]);
    draft_pool_give_buffer(n->rows->pool, &n->scratch);
}

void nodes_keep(struct nodes *n, struct nodes_kept *kept)
{
    CHECK(n->rows->status == 0);
    CHECK(!n->head.is_inline && !n->new_object);
    head_copy(&kept->head, &n->head);
    kept->drafts = drafts_of(n);
    drafts_keep(kept->drafts);
    detach_drafts(n);
}

void nodes_resume(struct nodes *n, const struct nodes_kept *kept)
{
    head_copy(&n->head, &kept->head);
    n->drafts = kept->drafts;
    n->shares_drafts = true;
    if (n->scratch.cap == 0)
        n->scratch = draft_pool_take_buffer(n->rows->pool);
}

void nodes_take_over(struct nodes *n, struct nodes_kept *kept)
{
    if (!n->shares_drafts) /* `n` has abandoned the object, so its rows are garbage */
        drafts_free(kept->drafts);
    n->shares_drafts = false;
    kept->drafts = NULL;
}

void nodes_kept_save(struct nodes_kept *kept, struct tree_rows *rows, const void *owner)
{
    save_drafts(kept->drafts, kept->head.object, rows, owner);
    drafts_free(kept->drafts);
    kept->drafts = NULL;
}
