#include "store/engine_size.h"

#include <stdlib.h>

#include "base/mem.h"
#include "store/engine_private.h"

static void size_run(struct work *work)
{
    struct engine_size *size = container_of(work, struct engine_size, work);
    const struct engine_options *o = &size->e->options;
    const struct slice none = slice_make(NULL, 0);
    struct tier_range *ranges = mem_alloc(size->count * sizeof(*ranges));
    BUFFER_AUTO struct buffer starts = {0}, ends = {0};
    for (unsigned i = 0; i < size->count; i++) {
        uint16_t p = (uint16_t)(o->shard + i * o->shards);
        row_key_encode(&starts, p, size->generations[i], 0, none);
        row_key_encode(&ends, p, size->generations[i], ROW_KEYSPACE_META, none);
    }
    size_t len = starts.len / size->count; /* the same of all: nothing follows the keyspace */
    for (unsigned i = 0; i < size->count; i++)
        ranges[i] = (struct tier_range){slice_make(starts.data + i * len, len),
                                        slice_make(ends.data + i * len, len)};
    size->e->tier->ops->sizes(size->e->tier, ranges, size->count, size->bytes);
    free(ranges);
}

static void size_done(struct work *work)
{
    struct engine_size *size = container_of(work, struct engine_size, work);
    uint64_t *bytes = size->bytes;
    size->e->works--;
    free(size->generations);
    size->done(size, bytes, size->count);
    free(bytes);
}

void engine_size(struct engine *e, struct engine_size *size)
{
    const struct engine_options *o = &e->options;
    CHECK(e->tier != NULL);
    size->e = e;
    CHECK(o->partitions > o->shard);
    unsigned used = e->used > o->shard ? e->used : o->shard + 1u;
    size->count = (used - o->shard - 1u) / o->shards + 1u;
    size->bytes = mem_zalloc(size->count * sizeof(*size->bytes));
    size->generations = mem_zalloc(size->count * sizeof(*size->generations));
    for (unsigned i = 0; i < size->count; i++)
        size->generations[i] = engine_part(e, (uint16_t)(o->shard + i * o->shards))->pub.generation;
    size->work = (struct work){.run = size_run, .done = size_done, .klass = WORK_READ};
    engine_submit(e, &size->work);
}
