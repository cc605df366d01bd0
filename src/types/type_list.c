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

/* Removes one run of neighbouring matches at a time, and searches on from there. */
uint64_t type_list_remove(struct collection *c, struct slice member, uint64_t limit, bool reverse)
{
    uint64_t unseen = collection_count(c), kept = 0, removed = 0;
    struct collection_walk walk;
    struct element element;
    CHECK(c->nodes.head.type == TYPE_LIST);
    while (removed < limit) {
        uint64_t run = 0;
        (limit == UINT64_MAX ? collection_walk : collection_search)(c, reverse ? 0 : kept, unseen,
                                                                    reverse, &walk);
        while (run < limit - removed && collection_next(&walk, &element)) {
            if (slice_equal(element.member, member))
                run++;
            else if (run == 0)
                kept++;
            else
                break;
        }
        if (run == 0)
            break;
        uint64_t before = collection_count(c);
        unseen = before - kept - run;
        collection_remove(c, reverse ? unseen : kept, run);
        if (collection_count(c) != before - run)
            break; /* the removal failed */
        removed += run;
    }
    return removed;
}
