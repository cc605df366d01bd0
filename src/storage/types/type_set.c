#include "types/type_set.h"

#include "base/check.h"
#include "base/number.h"
#include "types/collection_private.h"

bool type_set_has(struct collection *c, struct slice member)
{
    struct tree_path path;
    CHECK(c->nodes.head.type == TYPE_SET);
    return collection_seek_member(c, member, &path) && path.found;
}

/* Where an integer belongs in an inline set. Clients rely on small sets of integers being sorted.
 */
static uint64_t integer_rank(struct slice leaf, int64_t integer)
{
    struct leaf_entry entry;
    uint64_t rank = 0;
    int64_t other;
    while (leaf_take(&leaf, &entry) && number_parse_i64(entry.key, &other) == 0 && other < integer)
        rank++;
    return rank;
}

static void add_again(struct collection *c, const struct element *element)
{
    type_set_add(c, element->member);
}

bool type_set_add(struct collection *c, struct slice member)
{
    struct nodes *n = &c->nodes;
    struct tree_path path;
    int64_t integer;
    CHECK(n->head.type == TYPE_SET);
    if (!collection_admits(c, member.len) || !collection_seek_member(c, member, &path) ||
        path.found)
        return false;
    if (n->head.is_inline && number_parse_i64(member, &integer) == 0 &&
        !tree_seek_rank(n, TREE_FIRST, integer_rank(n->head.leaves[TREE_FIRST], integer), &path))
        return false;
    tree_insert(&path, (struct leaf_entry){.key = buffer_slice(&c->key)});
    collection_grow(c, add_again);
    return true;
}

bool type_set_remove(struct collection *c, struct slice member)
{
    CHECK(c->nodes.head.type == TYPE_SET);
    return collection_remove_member(c, member);
}
