#include "types/type_hash.h"

#include "base/check.h"
#include "types/collection_private.h"
#include "types/hash_ttl.h"

bool type_hash_get(struct collection *c, struct slice field, struct slice *ret_value)
{
    struct tree_path path;
    CHECK(c->nodes.head.type == TYPE_HASH);
    if (!collection_seek_member(c, field, &path) || !path.found ||
        (head_has_ttls(&c->nodes.head) && hash_ttl_has_expired(&c->nodes, field)))
        return false;
    *ret_value = path.entry.value;
    return true;
}

static void add_again(struct collection *c, const struct element *element)
{
    type_hash_set(c, element->member, element->value);
}

static bool set_value(struct collection *c, struct slice field, struct slice value)
{
    struct tree_path path;
    CHECK(c->nodes.head.type == TYPE_HASH);
    if (!collection_admits(c, field.len + value.len) || !collection_seek_member(c, field, &path))
        return false;
    if (path.found)
        tree_replace(&path, value);
    else
        tree_insert(&path, (struct leaf_entry){buffer_slice(&c->key), value});
    collection_grow(c, add_again);
    return !path.found;
}

bool type_hash_put(struct collection *c, struct slice field, struct slice value, uint64_t expire_ms)
{
    struct nodes *n = &c->nodes;
    if (expire_ms == HASH_KEEP_TTL) {
        if (!head_has_ttls(&n->head) || !hash_ttl_has_expired(n, field))
            return set_value(c, field, value);
        expire_ms = 0;
    }
    if (!collection_admits(c, field.len + value.len))
        return false;
    uint64_t old_ms =
        expire_ms != 0 || head_has_ttls(&n->head) ? hash_ttl_set(n, field, expire_ms) : 0;
    return set_value(c, field, value) || (old_ms != 0 && old_ms <= n->rows->now_ms);
}

bool type_hash_set(struct collection *c, struct slice field, struct slice value)
{
    return head_has_ttls(&c->nodes.head) ? type_hash_put(c, field, value, 0)
                                         : set_value(c, field, value);
}

void type_hash_expire(struct collection *c, struct slice field, uint64_t expire_ms)
{
    hash_ttl_set(&c->nodes, field, expire_ms);
    if (expire_ms != 0)
        collection_grow(c, add_again);
}

bool type_hash_remove(struct collection *c, struct slice field)
{
    CHECK(c->nodes.head.type == TYPE_HASH);
    if (head_has_ttls(&c->nodes.head)) {
        if (hash_ttl_has_expired(&c->nodes, field))
            return false;
        hash_ttl_set(&c->nodes, field, 0);
    }
    return collection_remove_member(c, field);
}
