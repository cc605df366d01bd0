#include "script/blocks.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "script/tables.h"

#define SLAB_BYTES (32u << 10)

struct blocks_slab {
    struct blocks_slab *next;
    uint64_t pad; /* blocks are aligned to 16 bytes */
    uint8_t data[SLAB_BYTES - 16];
};

_Static_assert(sizeof(struct blocks_slab) == SLAB_BYTES, "a slab is of whole pages");
_Static_assert(sizeof(struct blocks_large) % 16 == 0, "blocks are aligned to 16 bytes");

struct blocks *blocks_create(struct script_memory *memory)
{
    struct blocks *b = mem_zalloc(sizeof(*b));
    b->memory = memory;
    return b;
}

void blocks_free(struct blocks *b)
{
    if (b == NULL)
        return;
    while (b->slabs != NULL) {
        struct blocks_slab *slab = b->slabs;
        b->slabs = slab->next;
        free(slab);
    }
    for (int i = 0; i < 2; i++) {
        struct blocks_large *next, *large = i == 0 ? b->large : b->vectors;
        for (; large != NULL; large = next) {
            next = large->next;
            free(large);
        }
    }
    atomic_fetch_sub_explicit(&b->memory->used_bytes, b->used_bytes, memory_order_relaxed);
    free(b);
}

/* Charges `bytes` to the memory limit, for a block of size `block_bytes`. Returns false if
 * refused. */
static bool take(struct blocks *b, size_t bytes, size_t block_bytes)
{
    struct script_memory *m = b->memory;
    uint64_t used = atomic_fetch_add_explicit(&m->used_bytes, bytes, memory_order_relaxed);
    b->asked_bytes += bytes;
    if (b->limited) {
        uint64_t max = atomic_load_explicit(&m->bytes_max, memory_order_relaxed);
        bool full = used >= max || bytes > max - used;
        bool ask = full || b->asked_bytes >= BLOCKS_ASK_BYTES;
        if (ask) {
            b->asked_bytes = 0;
            if (b->refuse(b->context, block_bytes, full)) {
                atomic_fetch_sub_explicit(&m->used_bytes, bytes, memory_order_relaxed);
                return false;
            }
        }
    }
    b->used_bytes += bytes;
    return true;
}

static void give(struct blocks *b, size_t bytes)
{
    atomic_fetch_sub_explicit(&b->memory->used_bytes, bytes, memory_order_relaxed);
    b->used_bytes -= bytes;
}

static void *small_alloc(struct blocks *b, size_t bytes)
{
    size_t class = (bytes - 1) / BLOCKS_STEP_BYTES;
    struct blocks_free *free_block = b->free[class];
    if (likely(free_block != NULL)) {
        b->free[class] = free_block->next;
        return free_block;
    }
    size_t size = (class + 1) * BLOCKS_STEP_BYTES;
    if (unlikely((size_t)(b->fresh_end - b->fresh) < size)) {
        if (!take(b, SLAB_BYTES, SLAB_BYTES))
            return NULL;
        struct blocks_slab *slab = mem_alloc(sizeof(*slab));
        slab->next = b->slabs;
        b->slabs = slab;
        b->fresh = slab->data;
        b->fresh_end = slab->data + sizeof(slab->data);
    }
    void *block = b->fresh;
    b->fresh += size;
    return block;
}

static void small_free(struct blocks *b, void *block, size_t bytes)
{
    size_t class = (bytes - 1) / BLOCKS_STEP_BYTES;
    struct blocks_free *free_block = block;
    free_block->next = b->free[class];
    b->free[class] = free_block;
}

static void large_link(struct blocks *b, struct blocks_large *large, size_t bytes)
{
    struct blocks_large **list = tables_nodes(bytes) > 0 ? &b->vectors : &b->large;
    large->bytes = bytes;
    large->next = *list;
    large->link = list;
    if (large->next != NULL)
        large->next->link = &large->next;
    *list = large;
}

static void large_unlink(struct blocks_large *large)
{
    *large->link = large->next;
    if (large->next != NULL)
        large->next->link = large->link;
}

static void *large_alloc(struct blocks *b, size_t bytes)
{
    if (!take(b, sizeof(struct blocks_large) + bytes, bytes))
        return NULL;
    struct blocks_large *large = mem_alloc(sizeof(*large) + bytes);
    large_link(b, large, bytes);
    return large->data;
}

static void large_free(struct blocks *b, void *block, size_t bytes)
{
    struct blocks_large *large = container_of(block, struct blocks_large, data);
    large_unlink(large);
    free(large);
    give(b, sizeof(*large) + bytes);
}

static void *large_realloc(struct blocks *b, void *block, size_t old_bytes, size_t bytes)
{
    if (bytes > old_bytes && !take(b, bytes - old_bytes, bytes))
        return NULL;
    struct blocks_large *large = container_of(block, struct blocks_large, data);
    large_unlink(large);
    large = mem_realloc(large, sizeof(*large) + bytes);
    large_link(b, large, bytes);
    if (bytes < old_bytes)
        give(b, old_bytes - bytes);
    return large->data;
}

void *blocks_alloc(void *context, void *block, size_t old_bytes, size_t bytes)
{
    struct blocks *b = context;
    bool old_small = old_bytes <= BLOCKS_SMALL_BYTES, new_small = bytes <= BLOCKS_SMALL_BYTES;
    if (bytes == 0) {
        if (block == NULL || old_bytes == 0)
            return NULL;
        if (old_small)
            small_free(b, block, old_bytes);
        else
            large_free(b, block, old_bytes);
        return NULL;
    }
    if (block == NULL || old_bytes == 0)
        return new_small ? small_alloc(b, bytes) : large_alloc(b, bytes);
    if (!old_small && !new_small)
        return large_realloc(b, block, old_bytes, bytes);
    if (old_small && new_small &&
        (old_bytes - 1) / BLOCKS_STEP_BYTES == (bytes - 1) / BLOCKS_STEP_BYTES)
        return block;
    bool limited = b->limited;
    b->limited = limited && bytes > old_bytes;
    void *moved = new_small ? small_alloc(b, bytes) : large_alloc(b, bytes);
    b->limited = limited;
    if (moved == NULL)
        return NULL;
    memcpy(moved, block, old_bytes < bytes ? old_bytes : bytes);
    if (old_small)
        small_free(b, block, old_bytes);
    else
        large_free(b, block, old_bytes);
    return moved;
}
