#include "call/bookmark.h"

#include "base/hash.h"
#include "call/call_collection.h"
#include "call/place.h"
#include "store/cold_keys.h"

#define AHEAD_PART      8 /* of tree_rows.long_bytes is requested by a run */
#define AHEAD_NODES_MIN 256

static void name_add(struct bookmark *mark, const void *data, size_t len)
{
    for (size_t i = 0; i < ARRAY_SIZE(mark->name); i++)
        mark->name[i] = hash_bytes(mark->name[i], data, len);
}

bool call_bookmark_find(struct call *c, struct bookmark *ret_mark)
{
    struct bookmark mark = {.name = {c->node->hash_seed, ~c->node->hash_seed}};
    struct record record;
    struct head head;
    uint64_t bytes = 0;
    *ret_mark = (struct bookmark){0};
    /* Heads in a write buffer have no stamps, and the saves of a single key may be deferred. */
    if (c->cold == NULL || c->in_exec || c->in_script || c->key_count < 2 ||
        (c->place != NULL && c->place->ops->buffers != NULL))
        return false;
    for (int i = 0; i < c->key_count; i++) {
        if (call_look(c, &c->keys[i].key, &record) != 0 || head_decode(record.value, &head) != 0)
            return false;
        bytes += head_node_bytes(&head);
        name_add(&mark, &record.stamp, sizeof(record.stamp));
        if (!head.is_inline)
            name_add(&mark, record.value.data, record.value.len);
    }
    if (bytes <= c->trees->long_bytes)
        return false;
    for (int i = 0; i < c->argc; i++)
        name_add(&mark, c->argv[i].data, c->argv[i].len);
    name_add(&mark, &c->keys[0].key.keyspace, sizeof(c->keys[0].key.keyspace));
    mark.named = true;
    *ret_mark = mark;
    return draft_pool_find_bookmark(c->trees->pool, ret_mark);
}

uint64_t call_bookmark_nodes_max(const struct call *c)
{
    return AHEAD_NODES_MIN + c->trees->long_bytes / AHEAD_PART / c->trees->sizes.node_bytes;
}

void call_bookmark_passed(struct call *c)
{
    cold_keys_clear(c->cold);
    c->cold->advanced = true;
}

void call_bookmark_keep(struct call *c, const struct bookmark *mark)
{
    if (mark->named && c->trees->status == ST_COLD)
        draft_pool_keep_bookmark(c->trees->pool, mark);
}
