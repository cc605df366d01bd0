/* Drafts, which are private copies of tree nodes, and one thread's pool of the unused ones.
 *
 * The pool saves allocations, and caches the indexes of inner nodes. A cached draft is handed out
 * only if its bytes equal the row that the caller has just read. So nothing ever invalidates it:
 * not an undone script, a lost proposal, a restore, or a write by another thread.
 *
 * A draft is either in the pool or has one user. With a NULL pool nothing is cached. */
#pragma once

#include "types/child_index.h"

struct draft {
    struct buffer value; /* as in the node's row */
    struct child_index index;
    uint64_t name; /* while it is cached */

    /* The rest belongs to drafts.c. */
    uint64_t number;
    struct draft *older, *same_bucket;
    uint32_t round;       /* in which it was added */
    uint32_t whole_round; /* in which all of its bytes went to the undo log */
    uint8_t flags;        /* enum draft_flags */
};

struct draft_pool *draft_pool_create(size_t bytes_max);
void draft_pool_free(struct draft_pool *pool);

/* Returns an empty draft with room for `bytes`, and for a few edits. */
struct draft *draft_pool_take(struct draft_pool *pool, size_t bytes);
/* Returns a draft with these bytes, and with their index if it is cached. `name` is the first eight
 * bytes of the object id plus the node's number. Returns NULL if the node is not worth an index,
 * since the cache is full. */
struct draft *draft_pool_take_inner(struct draft_pool *pool, uint64_t name, struct slice value);
void draft_pool_prefetch(const struct draft_pool *pool, uint64_t name);
void draft_pool_give(struct draft_pool *pool, uint64_t name, struct draft *draft);
/* Frees the memory of a deleted node's draft, if it is cached. */
void draft_pool_forget(struct draft_pool *pool, uint64_t name);

/* Frees a large draft's unused room. Limits count only the length of drafts. */
void draft_shrink(struct draft *draft);

/* The pool of scratch buffers. */
struct buffer draft_pool_take_buffer(struct draft_pool *pool);
void draft_pool_give_buffer(struct draft_pool *pool, struct buffer *b);
