#include "types/type_list.h"

#include "base/check.h"
#include "types/collection_private.h"

static void add_again(struct collection *c, const struct element *element)
{
    type_list_insert(c, collection_count(c), element->member);
}

void type_list_insert(struct collection *c, uint64_t rank, struct slice member)
{
    struct tree_path path;
    CHECK(c->nodes.head.type == TYPE_LIST);
    if (!collection_admits(c, member.len) || !tree_seek_rank(&c->nodes, TREE_FIRST, rank, &path))
        return;
    tree_insert(&path, (struct leaf_entry){.value = member});
    collection_grow(c, add_again);
}

bool type_list_set(struct collection *c, uint64_t rank, struct slice member)
{
    struct tree_path path;
    CHECK(c->nodes.head.type == TYPE_LIST);
    if (rank >= collection_count(c) || !collection_admits(c, member.len) ||
        !tree_seek_rank(&c->nodes, TREE_FIRST, rank, &path))
        return false;
    tree_replace(&path, member);
    collection_grow(c, add_again);
    return true;
}

static bool is_long(const struct nodes *n)
{
    return n->rows->ops->sift != NULL && head_node_bytes(&n->head) > n->rows->long_bytes;
}

/* A descent costs more than a leaf, so the first leaf is read in any case: matches may be dense. */
bool type_list_find(struct collection_walk *walk, struct slice member, uint64_t *passed)
{
    struct tree_walk *entries = &walk->entries;
    const uint64_t before = entries->passed;
    struct element element;
    bool found = false;
    if (is_long(entries->nodes))
        entries->sought = &member;
    while (!found && collection_next(walk, &element)) {
        found = slice_equal(element.member, member);
        if (unlikely(entries->sought != NULL) && !found && entries->ready == 0)
            tree_sift(entries);
    }
    entries->sought = NULL;
    *passed += entries->passed - before;
    return found;
}

/* Removes one run of neighbouring matches at a time, and searches on from there. */
uint64_t type_list_remove(struct collection *c, struct slice member, uint64_t limit, bool reverse)
{
    uint64_t unseen = collection_count(c), kept = 0, removed = 0;
    struct collection_walk walk;
    struct element element;
    CHECK(c->nodes.head.type == TYPE_LIST);
    while (removed < limit) {
        uint64_t run = 1;
        (limit == UINT64_MAX ? collection_walk : collection_search)(c, reverse ? 0 : kept, unseen,
                                                                    reverse, &walk);
        if (!type_list_find(&walk, member, &kept))
            break;
        kept--;
        if (is_long(&c->nodes)) /* or a cold leaf would request the rest of the list */
            collection_search_anew(&walk);
        while (run < limit - removed && collection_next(&walk, &element) &&
               slice_equal(element.member, member))
            run++;
        uint64_t before = collection_count(c);
        unseen = before - kept - run;
        collection_remove(c, reverse ? unseen : kept, run);
        if (collection_count(c) != before - run)
            break; /* the removal failed */
        removed += run;
    }
    return removed;
}
