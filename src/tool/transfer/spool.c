#include "transfer/spool.h"

#define BLOCK_BYTES 32768

struct run {
    uint64_t at, end;
    struct buffer block;
    struct slice rest;       /* the unparsed end of the block */
    struct leaf_entry entry; /* the run's current entry */
};

int spool_open(struct spool *s, struct failure *failure)
{
    return temp_file_append(&s->file, (struct slice){0}, failure);
}

int spool_spill(struct spool *s, size_t bytes_max, struct failure *failure)
{
    if (entry_list_bytes(&s->run) <= bytes_max)
        return 0;
    BUFFER_AUTO struct buffer block = {0};
    struct run run = {.at = s->file.bytes};
    int st = 0;
    entry_list_sort(&s->run, NULL);
    for (size_t i = 0; st == 0 && i < s->run.count; i++) {
        if (!entry_list_repeats(&s->run, i))
            leaf_append(&block, entry_list_at(&s->run, i));
        if (block.len >= BLOCK_BYTES || i + 1 == s->run.count) {
            st = temp_file_append(&s->file, buffer_slice(&block), failure);
            buffer_clear(&block);
        }
    }
    s->full = st < 0;
    if (s->full)
        return st;
    entry_list_free(&s->run);
    run.end = s->end = s->file.bytes;
    buffer_append(&s->runs, &run, sizeof(run));
    return 0;
}

/* Reads the run's next entry. Returns ST_NOTFOUND at its end. */
static int advance(const struct spool *s, struct run *r, struct failure *failure)
{
    while (!leaf_take(&r->rest, &r->entry)) {
        if (r->at == r->end)
            return ST_NOTFOUND;
        size_t len = r->end - r->at < BLOCK_BYTES ? (size_t)(r->end - r->at) : BLOCK_BYTES;
        if (r->rest.len > 0)
            memmove(r->block.data, r->rest.data, r->rest.len);
        r->block.len = r->rest.len;
        int st = temp_file_read(&s->file, r->at, len, &r->block, failure);
        if (st < 0)
            return st;
        r->at += len;
        r->rest = buffer_slice(&r->block);
    }
    return 0;
}

static bool comes_first(const struct run *a, const struct run *b)
{
    int order = slice_compare(a->entry.key, b->entry.key);
    return order != 0 ? order < 0 : a->end > b->end;
}

static void swap(struct run *a, struct run *b)
{
    const struct run spare = *a;
    *a = *b;
    *b = spare;
}

static void sift_down(struct run *heap, size_t count, size_t i)
{
    for (size_t child; (child = 2 * i + 1) < count; i = child) {
        child += child + 1 < count && comes_first(&heap[child + 1], &heap[child]);
        if (comes_first(&heap[i], &heap[child]))
            return;
        swap(&heap[i], &heap[child]);
    }
}

int spool_merge(struct spool *s, spool_visit *visit, void *ctx, struct failure *failure)
{
    BUFFER_AUTO struct buffer last_key = {0};
    int st = spool_spill(s, 0, failure);
    struct run *heap = (struct run *)(void *)s->runs.data;
    size_t count = s->runs.len / sizeof(*heap);
    for (size_t i = count; st == 0 && i-- > 0;)
        if ((st = advance(s, &heap[i], failure)) == 0)
            sift_down(heap, count, i);
    while (st == 0 && count > 0) {
        sift_down(heap, count, 0);
        if (last_key.data == NULL || !slice_equal(heap->entry.key, buffer_slice(&last_key)))
            st = visit(ctx, heap->entry);
        buffer_clear(&last_key);
        buffer_append_slice(&last_key, heap->entry.key);
        if (st == 0 && (st = advance(s, heap, failure)) == ST_NOTFOUND) {
            swap(heap, &heap[--count]);
            st = 0;
        }
    }
    return st;
}

int spool_replay(struct spool *s, spool_visit *visit, void *ctx, struct failure *failure)
{
    struct run all = {.end = s->end};
    int st = 0;
    while (st == 0 && (all.at < all.end || all.rest.len > 0))
        if ((st = advance(s, &all, failure)) == 0)
            st = visit(ctx, all.entry);
    buffer_free(&all.block);
    for (size_t i = 0; st == 0 && i < s->run.count; i++)
        st = visit(ctx, entry_list_at(&s->run, i));
    return st;
}

void spool_free(struct spool *s)
{
    struct run *runs = (struct run *)(void *)s->runs.data;
    for (size_t i = 0; i < s->runs.len / sizeof(*runs); i++)
        buffer_free(&runs[i].block);
    buffer_free(&s->runs);
    entry_list_free(&s->run);
    temp_file_close(&s->file);
    *s = (struct spool){0};
}
