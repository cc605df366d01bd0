#include "types/collection_load.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/number.h"
#include "types/collection_private.h"
#include "types/tree_load.h"
#include "types/type_hash.h"
#include "types/type_list.h"
#include "types/type_set.h"
#include "types/type_zset.h"

static void add_directly(struct collection_load *load, struct element e)
{
    struct collection *c = load->to;
    double old;
    switch (c->nodes.head.type) {
    case TYPE_HASH:
        load->repeated |= !type_hash_put(c, e.member, e.value, e.expire_ms);
        break;
    case TYPE_SET:
        load->repeated |= !type_set_add(c, e.member);
        break;
    case TYPE_ZSET:
        if (load->combine != NULL && type_zset_score(c, e.member, &old))
            e.score = load->combine(load->ctx, old, e.score);
        load->repeated |= !type_zset_set(c, e.member, e.score);
        break;
    default:
        type_list_insert(c, collection_count(c), e.member);
    }
}

static void hold(struct collection_load *load, const struct head *head, const struct element *e)
{
    size_t bytes = e->member.len + e->value.len;
    if (collection_admits(load->to, bytes) && nodes_spend(&load->to->nodes, bytes))
        entry_list_add(&load->held, head, element_member_tree(head), e);
}

/* Takes the first elements back out of the collection, and leaves it with empty trees. */
static void begin_holding(struct collection_load *load)
{
    struct nodes *n = &load->to->nodes;
    const struct head head = {.type = n->head.type, .seed = n->rows->seed};
    struct collection_walk walk;
    struct element e;
    collection_walk(load->to, 0, UINT64_MAX, false, &walk);
    while (collection_next(&walk, &e))
        hold(load, &head, &e);
    nodes_abandon(n);
    nodes_new_object(n);
}

void collection_load_add(struct collection_load *load, const struct element *element)
{
    const struct nodes *n = &load->to->nodes;
    if (n->head.type == TYPE_HASH && element->expire_ms != 0)
        collection_load_flush(load); /* held elements have no TTLs */
    if (n->rows->status != 0)
        return;
    if (load->held.count > 0)
        hold(load, &n->head, element);
    else
        add_directly(load, *element);
    size_t bytes = entry_list_bytes(&load->held);
    if (bytes > COLLECTION_LOAD_BYTES_MAX ||
        (n->rows->held_bytes_max != 0 && bytes > n->rows->held_bytes_max))
        collection_load_flush(load);
    else if (!load->flushed && collection_count(load->to) >= COLLECTION_LOAD_MIN)
        begin_holding(load);
}

static uint64_t put_node(void *ctx, enum head_tree tree, unsigned level, struct slice entries)
{
    return nodes_add(ctx, tree, level, entries).number;
}

static struct element element_of(const struct head *head, struct leaf_entry entry)
{
    struct element e;
    CHECK(element_decode(head, element_member_tree(head), entry, &e));
    return e;
}

/* Returns the held element *inout_i, merged with its repeats, and moves on to the next member. */
static struct element take_member(struct collection_load *load, size_t *inout_i)
{
    const struct head *head = &load->to->nodes.head;
    struct element e = element_of(head, entry_list_at(&load->held, (*inout_i)++));
    while (head->type != TYPE_LIST && entry_list_repeats(&load->held, *inout_i - 1)) {
        const double so_far = e.score;
        e = element_of(head, entry_list_at(&load->held, (*inout_i)++));
        if (load->combine != NULL)
            e.score = load->combine(load->ctx, so_far, e.score);
        load->repeated = true;
    }
    return e;
}

static struct tree_load tree_load_for(struct nodes *n, enum head_tree tree)
{
    return (struct tree_load){
        .tree = tree, .node_bytes = nodes_bytes_max(n), .put = put_node, .ctx = n};
}

static void build_trees(struct collection_load *load)
{
    struct nodes *n = &load->to->nodes;
    struct tree_load tree = tree_load_for(n, element_member_tree(&n->head));
    struct entry_list by_score = {0};
    uint8_t score[ELEMENT_SCORE_BYTES];
    entry_list_sort(&load->held, n); /* a list's keys are all empty */
    for (size_t i = 0; i < load->held.count && !n->rows->stopped;) {
        const struct element e = take_member(load, &i);
        struct leaf_entry entry = entry_list_at(&load->held, i - 1);
        if (n->head.type == TYPE_ZSET) {
            bytes_put_be64(score, element_score_bits(e.score));
            entry.value = slice_make(score, sizeof(score));
            entry_list_add(&by_score, &n->head, TREE_FIRST, &e);
        }
        tree_load_add(&tree, entry);
    }
    n->head.roots[tree.tree] = tree_load_end(&tree);
    if (n->head.type != TYPE_ZSET)
        return;
    if (by_score.entries.len > n->rows->sizes.inline_bytes)
        entry_list_free(&load->held); /* redo_if_small() will not need it */
    tree = tree_load_for(n, TREE_FIRST);
    entry_list_sort(&by_score, n);
    for (size_t i = 0; i < by_score.count && !n->rows->stopped; i++)
        tree_load_add(&tree, entry_list_at(&by_score, i));
    n->head.roots[TREE_FIRST] = tree_load_end(&tree);
    entry_list_free(&by_score);
}

struct set_member {
    struct slice name; /* in load->held, where addresses ascend in the order of adding */
    int64_t integer;   /* 0 if it is none */
};

static int in_inline_order(const void *a, const void *b)
{
    const struct set_member *x = a, *y = b;
    if (x->integer != y->integer)
        return x->integer < y->integer ? -1 : 1;
    return (x->name.data > y->name.data) - (x->name.data < y->name.data);
}

/* Gives an empty set the leaf that type_set_add() would, without a search for each member. `trees`
 * is the head that build_trees() made. Returns false, with no change, if the members do not fit, or
 * only some are integers. */
static bool build_inline_set(struct collection_load *load, const struct head *trees)
{
    struct nodes *n = &load->to->nodes;
    MEM_AUTO struct set_member *members =
        mem_zalloc(trees->roots[TREE_FIRST].count * sizeof(*members));
    BUFFER_AUTO struct buffer leaf = {0};
    size_t count = 0, integers = 0;
    for (size_t i = 0; i < load->held.count; i++) {
        if (i > 0 && entry_list_repeats(&load->held, i - 1))
            continue;
        CHECK(count < trees->roots[TREE_FIRST].count);
        struct set_member *m = &members[count++];
        m->name = element_of(trees, entry_list_at(&load->held, i)).member;
        integers += number_parse_i64(m->name, &m->integer) == 0;
    }
    if (integers > 0 && integers < count)
        return false;
    qsort(members, count, sizeof(*members), in_inline_order);
    for (size_t i = 0; i < count; i++)
        leaf_append(&leaf, (struct leaf_entry){.key = members[i].name});
    if (leaf.len > n->rows->sizes.inline_bytes)
        return false;
    nodes_edit(n, &(struct tree_node){.tree = TREE_FIRST}, 0, 0, buffer_slice(&leaf));
    n->head.roots[TREE_FIRST] = (struct leaf_ref){.count = count, .bytes = leaf.len};
    return true;
}

/* Starts again if the result may fit inline. That form has another order, and no hashes. */
static void redo_if_small(struct collection_load *load)
{
    struct nodes *n = &load->to->nodes;
    struct head head = n->head;
    struct slice rest = buffer_slice(&load->held.entries);
    struct leaf_ref *root = &head.roots[TREE_FIRST];
    if (element_is_hashed(&head, TREE_FIRST)) /* a key's length may take a byte less, too */
        root->bytes -= root->count * (ELEMENT_HASH_BYTES + 1);
    head.roots[TREE_SECOND].bytes = 0;
    if (collection_outgrows_inline(&head, &n->rows->sizes))
        return;
    nodes_abandon(n);
    if (head.type == TYPE_SET && !n->rows->stopped && build_inline_set(load, &head))
        return;
    for (struct leaf_entry entry; !n->rows->stopped && leaf_take(&rest, &entry);)
        add_directly(load, element_of(&head, entry));
}

bool collection_load_flush(struct collection_load *load)
{
    load->flushed = true;
    if (load->held.count == 0)
        return true;
    if (load->to->nodes.rows->status == 0) {
        build_trees(load);
        redo_if_small(load);
    }
    entry_list_free(&load->held);
    return load->to->nodes.rows->status == 0;
}
