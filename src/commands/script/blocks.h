/* The memory of one Lua state.
 *
 * Small blocks come from slabs and go back to a free list for their size; larger ones come from
 * malloc(3). So all of it can be given back at once, without a walk over the objects: struct blocks
 * is freed in place of lua_close(3). No object in it may own anything outside.
 *
 * Allocations are charged to the node's struct script_memory. While `limited` is set, they fail
 * above its limit, or if refuse() returns true. refuse() is called after every BLOCKS_ASK_BYTES
 * allocated. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "script/script.h"

#define BLOCKS_SMALL_BYTES 512 /* the largest block of a slab */
#define BLOCKS_STEP_BYTES  16
#define BLOCKS_CLASSES     (BLOCKS_SMALL_BYTES / BLOCKS_STEP_BYTES)
#define BLOCKS_ASK_BYTES   (64u << 10)

struct blocks_slab;
struct blocks_large {                  /* header of a large block */
    struct blocks_large *next, **link; /* link: the pointer that points to this header */
    size_t bytes;
    uint64_t pad; /* blocks are aligned to 16 bytes */
    uint8_t data[];
};
struct blocks_free {
    struct blocks_free *next;
};

struct blocks {
    struct script_memory *memory;
    struct blocks_slab *slabs;
    struct blocks_large *large;
    struct blocks_large *vectors; /* blocks that may be a large table's node array (tables.h) */
    uint8_t *fresh, *fresh_end;   /* the unused part of the newest slab */
    struct blocks_free *free[BLOCKS_CLASSES];
    uint64_t used_bytes;  /* counted in memory->used_bytes */
    uint64_t asked_bytes; /* allocated since the last call of refuse() */
    bool limited;
    /* Returns true to fail the allocation. `bytes` is the block's size; `full` means that it
     * exceeds the limit. */
    bool (*refuse)(void *context, size_t bytes, bool full);
    void *context;
};

struct blocks *blocks_create(struct script_memory *memory);
void blocks_free(struct blocks *b);

/* A lua_Alloc; context: the struct blocks. Making a block smaller never fails. */
void *blocks_alloc(void *context, void *block, size_t old_bytes, size_t bytes);
