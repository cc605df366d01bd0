/* The drafts of one object, by node number: its changed nodes, and the inner nodes that were
 * searched. Only nodes.c changes them.
 *
 * They can outlive a command. drafts_keep() ends a round, and drafts_undo() returns to the end of
 * the last round. Only changes to the drafts of earlier rounds need the undo log, so the first
 * round logs nothing. */
#pragma once

#include "types/draft_pool.h"

#define DRAFTS_FIRST_BUCKETS 8

enum draft_flags { /* 0: it equals its row */
                   DRAFT_EDITED = 1,
                   DRAFT_ADDED = 2, /* no row has it yet */
                   DRAFT_DROPPED = 4,
};

struct drafts_size { /* of the drafts that have a flag */
    uint64_t nodes, bytes;
};

struct drafts {
    struct draft_pool *pool;
    uint64_t object;      /* a hash of the object id */
    struct draft *newest; /* a list of all, linked by `older` */
    size_t count, mask;
    uint32_t round; /* how often they were kept */
    struct drafts_size size, kept_size;
    struct buffer undo;
    struct draft **buckets, *first_buckets[DRAFTS_FIRST_BUCKETS];
};

struct drafts *drafts_create(struct draft_pool *pool, uint64_t object);
void drafts_free(struct drafts *all);

static inline struct draft **drafts_bucket(const struct drafts *all, uint64_t number)
{
    return &all->buckets[(number * UINT64_C(0x9e3779b97f4a7c15) >> 32) & all->mask];
}

static inline struct draft *drafts_find(const struct drafts *all, uint64_t number)
{
    struct draft *draft = all != NULL ? *drafts_bucket(all, number) : NULL;
    while (draft != NULL && draft->number != number)
        draft = draft->same_bucket;
    return draft;
}

/* Both add a draft without flags: see draft_pool_take() and draft_pool_take_inner(). */
struct draft *drafts_add(struct drafts *all, uint64_t number, size_t bytes);
struct draft *drafts_add_inner(struct drafts *all, uint64_t number, struct slice value);

void drafts_flag(struct drafts *all, struct draft *draft, enum draft_flags flag);
/* Replaces bytes [offset, end) of the value. The caller updates the index. */
void drafts_edit(struct drafts *all, struct draft *draft, size_t offset, size_t end,
                 struct slice with);

void drafts_keep(struct drafts *all);
void drafts_undo(struct drafts *all);
