#include "types/drafts.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"

/* From this length of the undo log on, a draft is logged whole and only once. */
#define UNDO_EDITS_BYTES_MAX 2048

struct undo { /* in the log it follows the `len` bytes that were replaced */
    struct draft *draft;
    size_t len;
    size_t before, after; /* the numbers of bytes that stayed */
    uint8_t flags;
};

struct drafts *drafts_create(struct draft_pool *pool, uint64_t object)
{
    struct drafts *all = mem_alloc(sizeof(*all));
    *all = (struct drafts){.pool = pool, .object = object, .mask = DRAFTS_FIRST_BUCKETS - 1};
    all->buckets = all->first_buckets;
    return all;
}

static void remove_newest(struct drafts *all)
{
    struct draft *draft = all->newest, **at = drafts_bucket(all, draft->number);
    while (*at != draft)
        at = &(*at)->same_bucket;
    *at = draft->same_bucket;
    all->newest = draft->older;
    all->count--;
    if (draft->flags & DRAFT_DROPPED)
        draft->index.children = 0;
    draft_pool_give(all->pool, all->object + draft->number, draft);
}

static void buckets_free(struct drafts *all)
{
    if (all->buckets != all->first_buckets)
        free(all->buckets);
}

void drafts_free(struct drafts *all)
{
    if (all == NULL)
        return;
    while (all->newest != NULL)
        remove_newest(all);
    buckets_free(all);
    draft_pool_give_buffer(all->pool, &all->undo);
    free(all);
}

static void link_bucket(struct drafts *all, struct draft *draft)
{
    struct draft **bucket = drafts_bucket(all, draft->number);
    draft->same_bucket = *bucket;
    *bucket = draft;
}

static struct draft *add(struct drafts *all, uint64_t number, struct draft *draft)
{
    if (all->count++ > all->mask) {
        buckets_free(all);
        all->mask = 8 * (all->mask + 1) - 1;
        all->buckets = mem_zalloc((all->mask + 1) * sizeof(struct draft *));
        for (struct draft *each = all->newest; each != NULL; each = each->older)
            link_bucket(all, each);
    }
    draft->number = number;
    draft->round = draft->whole_round = all->round;
    draft->flags = 0;
    draft->older = all->newest;
    all->newest = draft;
    link_bucket(all, draft);
    return draft;
}

struct draft *drafts_add(struct drafts *all, uint64_t number, size_t bytes)
{
    return add(all, number, draft_pool_take(all->pool, bytes));
}

struct draft *drafts_add_inner(struct drafts *all, uint64_t number, struct slice value)
{
    struct draft *draft = draft_pool_take_inner(all->pool, all->object + number, value);
    return draft != NULL ? add(all, number, draft) : NULL;
}

/* Logs the draft's flags and bytes [offset, end), and then sets `flag`. */
static inline __attribute__((always_inline)) void change(struct drafts *all, struct draft *draft,
                                                         size_t offset, size_t end,
                                                         enum draft_flags flag)
{
    if (draft->whole_round != all->round) {
        if (all->undo.len >= UNDO_EDITS_BYTES_MAX) {
            draft->whole_round = all->round;
            offset = 0;
            end = draft->value.len;
        }
        const struct undo undo = {draft, end - offset, offset, draft->value.len - end,
                                  draft->flags};
        if (all->undo.cap == 0)
            all->undo = draft_pool_take_buffer(all->pool);
        buffer_append(&all->undo, draft->value.data + offset, undo.len);
        buffer_append(&all->undo, &undo, sizeof(undo));
    }
    if (draft->flags == 0) {
        all->size.nodes++;
        all->size.bytes += draft->value.len;
    }
    draft->flags |= flag;
}

void drafts_flag(struct drafts *all, struct draft *draft, enum draft_flags flag)
{
    change(all, draft, 0, 0, flag);
}

void drafts_edit(struct drafts *all, struct draft *draft, size_t offset, size_t end,
                 struct slice with)
{
    change(all, draft, offset, end, DRAFT_EDITED);
    leaf_replace(&draft->value, offset, end, with);
    all->size.bytes += with.len - (end - offset);
}

void drafts_keep(struct drafts *all)
{
    for (struct draft *draft = all->newest; draft != NULL && draft->round == all->round;
         draft = draft->older)
        draft_shrink(draft);
    all->round++;
    all->kept_size = all->size;
    draft_pool_give_buffer(all->pool, &all->undo);
}

void drafts_undo(struct drafts *all)
{
    while (all->undo.len > 0 && !PLANTED(deferred_undo_forgotten)) {
        struct undo undo;
        memcpy(&undo, all->undo.data + all->undo.len - sizeof(undo), sizeof(undo));
        all->undo.len -= sizeof(undo) + undo.len;
        struct draft *draft = undo.draft;
        leaf_replace(&draft->value, undo.before, draft->value.len - undo.after,
                     slice_make(all->undo.data + all->undo.len, undo.len));
        draft->flags = undo.flags;
        draft->whole_round = draft->round;
        draft->index.children = 0;
    }
    while (all->newest != NULL && all->newest->round == all->round)
        remove_newest(all);
    all->size = all->kept_size;
}
