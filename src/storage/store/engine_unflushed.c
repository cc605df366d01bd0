#include "store/engine_unflushed.h"

#include <stdlib.h>

static const struct flush_watermark *watermark_of(const struct engine_generation *g,
                                                  uint16_t partition)
{
    for (size_t i = 0; i < g->flush.watermarks_count; i++)
        if (g->flush.watermarks[i].partition == partition)
            return &g->flush.watermarks[i];
    return NULL;
}

void engine_unflushed_open(struct engine_unflushed *u, const struct engine *e, uint16_t partition,
                           uint64_t sequence)
{
    u->count = 0;
    for (struct list_node *node = e->frozen.root.prev; node != &e->frozen.root; node = node->prev) {
        const struct engine_generation *g = list_entry(node, struct engine_generation, link);
        const struct flush_watermark *w = watermark_of(g, partition);
        /* If the partition was replaced since the freeze, skip its stale rows, as the flush
         * does. */
        if (g->sequence > sequence || g->table == NULL || w == NULL || w->stale)
            continue;
        struct unflushed_run *run = &u->runs[u->count++];
        run->g = g;
        run->watermark = *w;
        run->there = false;
    }
}

void engine_unflushed_done(struct engine_unflushed *u)
{
    for (unsigned i = 0; i < ENGINE_FROZEN_MAX; i++)
        buffer_free(&u->runs[i].row);
    free(u->dropped.ids);
    u->dropped = (struct flush_dropped){0};
}

static void encode(struct unflushed_run *run, const struct key *key)
{
    buffer_clear(&run->row);
    row_key_encode(&run->row, key->partition, run->watermark.generation, key->keyspace, key->bytes);
}

/* Sets run->next to the first row >= `row`. */
static void find(struct unflushed_run *run, struct slice row)
{
    uint64_t low = 0, high = table_frozen_count(run->g->table);
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        struct key key;
        struct record record;
        table_frozen_row(run->g->table, middle, &key, &record);
        encode(run, &key);
        if (slice_compare(buffer_slice(&run->row), row) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    run->next = low;
}

static void pass_keyspace(struct unflushed_run *run, uint32_t keyspace)
{
    BUFFER_AUTO struct buffer end = {0};
    row_key_encode(&end, run->watermark.partition, run->watermark.generation, keyspace + 1,
                   slice_make(NULL, 0));
    find(run, buffer_slice(&end));
}

/* Loads the row at run->next, skipping dropped keyspaces. run->there is false at the end of the
 * partition. */
static void take(const struct engine_unflushed *u, struct unflushed_run *run)
{
    run->there = false;
    while (run->next < table_frozen_count(run->g->table)) {
        struct record record;
        table_frozen_row(run->g->table, run->next, &run->op.key, &record);
        if (run->op.key.partition != run->watermark.partition)
            return;
        if (flush_drops(&u->dropped, run->op.key.keyspace)) {
            pass_keyspace(run, run->op.key.keyspace);
            continue;
        }
        encode(run, &run->op.key);
        run->op.record = flush_stored(&run->g->flush, &record, &run->watermark);
        run->there = true;
        return;
    }
}

void engine_unflushed_seek(struct engine_unflushed *u, struct slice row)
{
    for (unsigned i = 0; i < u->count; i++) {
        find(&u->runs[i], row);
        take(u, &u->runs[i]);
    }
}

/* Returns the run with the smallest current key, preferring the newest on ties. NULL if all runs
 * are exhausted. */
static const struct unflushed_run *first(const struct engine_unflushed *u)
{
    const struct unflushed_run *least = NULL;
    for (unsigned i = 0; i < u->count; i++) {
        const struct unflushed_run *run = &u->runs[i];
        if (run->there && (least == NULL ||
                           slice_compare(buffer_slice(&run->row), buffer_slice(&least->row)) < 0))
            least = run;
    }
    return least;
}

bool engine_unflushed_row(const struct engine_unflushed *u, struct slice *ret_row,
                          struct record_op *ret_op)
{
    const struct unflushed_run *run = first(u);
    if (run == NULL)
        return false;
    *ret_row = buffer_slice(&run->row);
    *ret_op = run->op;
    return true;
}

void engine_unflushed_next(struct engine_unflushed *u)
{
    const struct unflushed_run *at = first(u);
    for (unsigned i = 0; i < u->count; i++) {
        struct unflushed_run *run = &u->runs[i];
        if (run == at || !run->there ||
            !slice_equal(buffer_slice(&run->row), buffer_slice(&at->row)))
            continue;
        run->next++;
        take(u, run);
    }
    struct unflushed_run *run = &u->runs[at - u->runs];
    run->next++;
    take(u, run);
}
