#include "replica/latest.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/codec.h"
#include "base/mem.h"
#include "base/planted.h"

#define HEAD_BYTES 24 /* header size of a key for latest_next() */
#define ACTORS_MAX 16 /* per block; a further actor starts a new block */

struct block {
    struct list_node link;   /* latest.blocks */
    struct list_node pooled; /* in latest_pool.blocks, unless it is its list's last block */
    uint64_t bytes;          /* size charged to the pool */
    struct dots begin;       /* the dots seen before the block's first key */
    uint64_t actors[ACTORS_MAX];
    unsigned actors_count;
    struct buffer keys;
};

void latest_pool_init(struct latest_pool *pool, uint64_t bytes_max, size_t block_bytes)
{
    *pool = (struct latest_pool){.bytes_max = bytes_max, .block_bytes = block_bytes};
    list_init(&pool->blocks);
}

void latest_init(struct latest *l, struct latest_pool *pool)
{
    l->pool = pool;
    list_init(&l->blocks);
}

static struct block *newest(const struct latest *l)
{
    struct list_node *node = list_last(&l->blocks);
    return node != NULL ? list_entry(node, struct block, link) : NULL;
}

static void drop(struct latest_pool *pool, struct block *b)
{
    if (list_linked(&b->pooled))
        pool->bytes -= b->bytes;
    list_remove(&b->pooled);
    list_remove(&b->link);
    dots_free(&b->begin);
    buffer_free(&b->keys);
    free(b);
}

void latest_clear(struct latest *l)
{
    for (struct block *b; (b = newest(l)) != NULL;)
        drop(l->pool, b);
}

void latest_move(struct latest *to, struct latest *from)
{
    CHECK(to->pool == from->pool);
    CHECK(list_empty(&to->blocks));
    list_splice_back(&to->blocks, &from->blocks);
}

static uint64_t block_bytes(const struct block *b)
{
    uint64_t bytes = sizeof(*b) + b->keys.cap + b->begin.cap * sizeof(struct dots_actor);
    for (unsigned i = 0; i < b->begin.count; i++)
        bytes += b->begin.actors[i].cap * sizeof(struct dots_range);
    return bytes;
}

static struct block *block_begin(struct latest *l, const struct dots *seen)
{
    struct latest_pool *pool = l->pool;
    struct block *last = newest(l);
    if (last != NULL) {
        last->bytes = block_bytes(last);
        pool->bytes += last->bytes;
        list_push_back(&pool->blocks, &last->pooled);
    }
    while (pool->bytes > pool->bytes_max)
        drop(pool, list_entry(list_first(&pool->blocks), struct block, pooled));
    struct block *b = mem_zalloc(sizeof(*b));
    list_node_init(&b->pooled);
    dots_copy(&b->begin, seen);
    list_push_back(&l->blocks, &b->link);
    return b;
}

/* Returns the actor's index in the block, adding it if needed; ACTORS_MAX if the table is full. */
static unsigned actor_number(struct block *b, uint64_t actor)
{
    unsigned i = 0;
    while (i < b->actors_count && b->actors[i] != actor)
        i++;
    if (i == b->actors_count && i < ACTORS_MAX)
        b->actors[b->actors_count++] = actor;
    return i;
}

void latest_add(struct latest *l, const struct dots *seen, const struct key *key,
                const struct record *record)
{
    if (l->pool == NULL)
        return;
    struct block *b = newest(l);
    size_t bytes = HEAD_BYTES + key->bytes.len; /* an upper bound */
    unsigned actor = b != NULL ? actor_number(b, record->actor) : ACTORS_MAX;
    if (actor == ACTORS_MAX || (b->keys.len > 0 && b->keys.len + bytes > l->pool->block_bytes)) {
        b = block_begin(l, seen);
        actor = actor_number(b, record->actor);
    }
    buffer_append_u8(&b->keys, (uint8_t)actor);
    buffer_append_varint(&b->keys, record->versions.len == 0 ? record->counter : 0);
    buffer_append_varint(&b->keys, key->keyspace);
    buffer_append_varint(&b->keys, key->bytes.len);
    buffer_append_slice(&b->keys, key->bytes);
}

static bool all_cover(const struct dots *const *owners, unsigned count, const struct dots *dots)
{
    for (unsigned i = 0; i < count; i++)
        if (!dots_cover(owners[i], dots))
            return false;
    return true;
}

void latest_trim(struct latest *l, const struct dots *const *owners, unsigned count)
{
    for (struct list_node *first; (first = list_first(&l->blocks)) != list_last(&l->blocks);) {
        const struct block *next = list_entry(first->next, struct block, link);
        if (!all_cover(owners, count, &next->begin))
            return;
        drop(l->pool, list_entry(first, struct block, link));
    }
}

struct latest_key latest_next(struct slice keys, size_t *at)
{
    const uint8_t *p = keys.data + *at;
    struct latest_key key = {
        .dot = {bytes_get_u64(p), bytes_get_u64(p + 8)},
        .keyspace = bytes_get_u32(p + 16),
        .bytes = slice_make(p + HEAD_BYTES, bytes_get_u32(p + 20)),
    };
    *at += HEAD_BYTES + key.bytes.len;
    return key;
}

static void append_lacking(const struct block *b, const struct dots *has, struct buffer *out)
{
    struct slice keys = buffer_slice(&b->keys), key;
    while (keys.len > 0) {
        uint8_t actor = 0;
        uint64_t counter = 0, keyspace = 0, len = 0;
        CHECK(take_u8(&keys, &actor) && take_varint(&keys, &counter));
        CHECK(take_varint(&keys, &keyspace) && take_varint(&keys, &len));
        CHECK(take_bytes(&keys, len, &key));
        struct dot dot = {b->actors[actor], counter};
        if (counter != 0 && dots_has(has, dot))
            continue;
        buffer_append_u64(out, dot.actor);
        buffer_append_u64(out, dot.counter);
        buffer_append_u32(out, (uint32_t)keyspace);
        buffer_append_u32(out, (uint32_t)len);
        buffer_append_slice(out, key);
    }
}

bool latest_lacking(const struct latest *l, const struct dots *has, const struct dots *seen,
                    struct buffer *out)
{
    const struct list_node *node = l->blocks.root.prev;
    if (l->pool == NULL)
        return false;
    if (list_empty(&l->blocks))
        return dots_cover(has, seen);
    while (node != &l->blocks.root &&
           !dots_cover(has, &list_entry(node, struct block, link)->begin))
        node = node->prev;
    if (node == &l->blocks.root)
        return false;
    if (PLANTED(quorum_latest_skipped) && node->next != &l->blocks.root)
        node = node->next;
    for (; node != &l->blocks.root; node = node->next)
        append_lacking(list_entry(node, struct block, link), has, out);
    return true;
}
