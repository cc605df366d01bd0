#include "types/draft_pool.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"

#define ROOM_BYTES       256  /* spare capacity for further edits */
#define SPARE_BYTES_MAX  4608 /* a larger draft or buffer is not reused */
#define SPARE_STEP_BYTES 1280 /* spares have few sizes, so that they soon fit any node */
#define SPARES_MAX       256
#define SPARE_BUFFERS    8
#define BYTES_PER_SLOT   256
#define ADMIT_ONE_IN     16 /* while the cache is full: an index costs more than one linear search */

struct draft_pool {
    struct buffer buffers[SPARE_BUFFERS];
    struct draft *spares[SPARES_MAX];
    unsigned buffer_count, spare_count, spares_max, refused;
    size_t bytes, bytes_max; /* of the drafts in `slots` */
    size_t mask, hand;       /* `hand` is the next slot to evict */
    struct draft *slots[];   /* indexed drafts, direct-mapped by name */
};

struct draft_pool *draft_pool_create(size_t bytes_max)
{
    size_t slots = 1, spares = bytes_max / 4 / SPARE_BYTES_MAX;
    while (2 * slots * BYTES_PER_SLOT <= bytes_max)
        slots *= 2;
    struct draft_pool *pool = mem_zalloc(sizeof(*pool) + slots * sizeof(struct draft *));
    pool->spares_max = spares < SPARES_MAX ? (unsigned)spares : SPARES_MAX;
    pool->bytes_max = bytes_max - (size_t)pool->spares_max * SPARE_BYTES_MAX;
    pool->mask = slots - 1;
    return pool;
}

static void draft_free(struct draft *draft)
{
    if (draft == NULL)
        return;
    buffer_free(&draft->value);
    free(draft->index.marks);
    free(draft);
}

void draft_pool_free(struct draft_pool *pool)
{
    if (pool == NULL)
        return;
    for (size_t i = 0; i <= pool->mask; i++)
        draft_free(pool->slots[i]);
    for (unsigned i = 0; i < pool->spare_count; i++)
        draft_free(pool->spares[i]);
    for (unsigned i = 0; i < pool->buffer_count; i++)
        buffer_free(&pool->buffers[i]);
    free(pool);
}

static size_t bytes_of(const struct draft *draft)
{
    return sizeof(*draft) + draft->value.cap + draft->index.capacity * sizeof(uint64_t);
}

struct draft *draft_pool_take(struct draft_pool *pool, size_t bytes)
{
    bool reuses = pool != NULL && pool->spare_count > 0;
    struct draft *draft = reuses ? pool->spares[--pool->spare_count] : mem_zalloc(sizeof(*draft));
    draft->value.len = draft->index.children = 0;
    if (bytes > 0 && draft->value.cap < bytes + ROOM_BYTES / 2) {
        free(draft->value.data);
        draft->value.cap = bytes + ROOM_BYTES;
        if (reuses)
            draft->value.cap += SPARE_STEP_BYTES - draft->value.cap % SPARE_STEP_BYTES;
        draft->value.data = mem_alloc(draft->value.cap);
    }
    return draft;
}

void draft_shrink(struct draft *draft)
{
    struct buffer *b = &draft->value;
    if (b->cap <= b->len + SPARE_BYTES_MAX)
        return;
    b->cap = b->len + ROOM_BYTES;
    b->data = mem_realloc(b->data, b->cap);
}

static void retire(struct draft_pool *pool, struct draft *draft)
{
    if (draft != NULL && pool != NULL && pool->spare_count < pool->spares_max &&
        bytes_of(draft) <= SPARE_BYTES_MAX)
        pool->spares[pool->spare_count++] = draft;
    else
        draft_free(draft);
}

static struct draft *vacate(struct draft_pool *pool, uint64_t name)
{
    struct draft *draft = pool->slots[name & pool->mask];
    pool->slots[name & pool->mask] = NULL;
    pool->bytes -= draft != NULL ? bytes_of(draft) : 0;
    return draft;
}

void draft_pool_prefetch(const struct draft_pool *pool, uint64_t name)
{
    if (pool != NULL)
        __builtin_prefetch(pool->slots[name & pool->mask]);
}

struct draft *draft_pool_take_inner(struct draft_pool *pool, uint64_t name, struct slice value)
{
    struct draft *draft = vacate(pool, name);
    if (draft != NULL) {
        leaf_prefetch(draft->value.data, draft->value.len);
        leaf_prefetch(draft->index.marks, draft->index.children * sizeof(uint64_t));
    }
    if (draft != NULL &&
        (PLANTED(deferred_index_stale) ? draft->value.len == value.len
                                       : slice_equal(buffer_slice(&draft->value), value)))
        return draft;
    if (draft == NULL && pool->bytes > pool->bytes_max / 8 * 7 &&
        ++pool->refused % ADMIT_ONE_IN != 0)
        return NULL;
    retire(pool, draft);
    draft = draft_pool_take(pool, value.len);
    buffer_append_slice(&draft->value, value);
    return draft;
}

void draft_pool_give(struct draft_pool *pool, uint64_t name, struct draft *draft)
{
    if (pool == NULL || draft->index.children == 0) {
        retire(pool, draft);
        return;
    }
    retire(pool, vacate(pool, name));
    draft->name = name;
    pool->slots[name & pool->mask] = draft;
    pool->bytes += bytes_of(draft);
    while (pool->bytes > pool->bytes_max)
        retire(pool, vacate(pool, pool->hand++));
}

void draft_pool_forget(struct draft_pool *pool, uint64_t name)
{
    const struct draft *draft = pool != NULL ? pool->slots[name & pool->mask] : NULL;
    if (draft != NULL && draft->name == name)
        retire(pool, vacate(pool, name));
}

struct buffer draft_pool_take_buffer(struct draft_pool *pool)
{
    return pool != NULL && pool->buffer_count > 0 ? pool->buffers[--pool->buffer_count]
                                                  : (struct buffer){0};
}

void draft_pool_give_buffer(struct draft_pool *pool, struct buffer *b)
{
    if (b->cap == 0)
        return;
    if (pool != NULL && pool->buffer_count < SPARE_BUFFERS && b->cap <= SPARE_BYTES_MAX)
        pool->buffers[pool->buffer_count++] = (struct buffer){.data = b->data, .cap = b->cap};
    else
        free(b->data);
    *b = (struct buffer){0};
}
