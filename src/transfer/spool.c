#include "transfer/spool.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#define BLOCK_BYTES 32768

struct run {
    off_t at, end;
    struct buffer block;
    struct slice rest;       /* the unparsed end of the block */
    struct leaf_entry entry; /* the run's current entry */
};

static const char *directory(void)
{
    const char *named = getenv("TMPDIR");
    return named != NULL && named[0] != '\0' ? named : "/var/tmp"; /* /tmp is often in memory */
}

static int failed(int err, struct failure *failure)
{
    return failure_set(failure, ST_IO,
                       "can't sort a large collection in %s: %s. Set TMPDIR to a directory with "
                       "free space.",
                       directory(), strerror(err));
}

int spool_open(struct spool *s, struct failure *failure)
{
    BUFFER_AUTO struct buffer path = {0};
    buffer_printf(&path, "%s/torc-sort-XXXXXX%c", directory(), '\0');
    int fd = mkstemp((char *)path.data);
    if (fd < 0)
        return failed(errno, failure);
    unlink((char *)path.data);
    s->file = fdopen(fd, "w");
    if (s->file != NULL)
        return 0;
    close(fd);
    return failed(ENOMEM, failure);
}

int spool_spill(struct spool *s, size_t bytes_max, struct failure *failure)
{
    if (entry_list_bytes(&s->run) <= bytes_max)
        return 0;
    BUFFER_AUTO struct buffer entry = {0};
    struct run run = {.at = ftello(s->file)};
    entry_list_sort(&s->run, NULL);
    for (size_t i = 0; i < s->run.count; i++) {
        buffer_clear(&entry);
        leaf_append(&entry, entry_list_at(&s->run, i));
        if (!entry_list_repeats(&s->run, i) && fwrite(entry.data, entry.len, 1, s->file) != 1)
            return failed(errno, failure);
    }
    entry_list_free(&s->run);
    run.end = ftello(s->file);
    buffer_append(&s->runs, &run, sizeof(run));
    return fflush(s->file) == 0 ? 0 : failed(errno, failure);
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
        ssize_t n = pread(fileno(s->file), buffer_reserve(&r->block, len), len, r->at);
        if (n <= 0)
            return failed(n < 0 ? errno : EIO, failure);
        r->at += n;
        r->block.len += (size_t)n;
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
        if (!slice_equal(heap->entry.key, buffer_slice(&last_key)))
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

void spool_free(struct spool *s)
{
    struct run *runs = (struct run *)(void *)s->runs.data;
    for (size_t i = 0; i < s->runs.len / sizeof(*runs); i++)
        buffer_free(&runs[i].block);
    buffer_free(&s->runs);
    entry_list_free(&s->run);
    if (s->file != NULL)
        fclose(s->file);
    s->file = NULL;
}
