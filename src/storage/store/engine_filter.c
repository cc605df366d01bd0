/* Each filter is a blocked Bloom filter with 32-byte blocks. A key sets one bit in each of the
 * eight words of its block. A lookup reads one cache line, and has a false positive rate of 1%. */
#include "store/engine_filter.h"

#include <stdlib.h>

#include "base/mem.h"
#include "store/engine_private.h"

#define WORDS       8
#define KEY_BITS    10
#define FILTERS_MAX 64 /* a lookup probes every filter */
#define SHARE       64 /* filters may use up to 1/SHARE of table_bytes */

struct engine_filter {
    struct list_node link; /* in e->filters, oldest first */
    uint64_t sequence;     /* the generation's sequence number */
    uint64_t blocks;
    uint32_t (*bits)[WORDS];
};

static uint32_t *block_of(const struct engine_filter *f, uint64_t hash)
{
    return f->bits[(hash >> 32) * f->blocks >> 32];
}

static uint32_t bit_of(uint64_t hash, unsigned word)
{
    static const uint32_t salts[WORDS] = {0x47b6137b, 0x44974d91, 0x8824ad5b, 0xa2b7289d,
                                          0x705495c7, 0x2df1424b, 0x9efc4947, 0x5c6bfb31};
    return 1u << ((uint32_t)hash * salts[word] >> 27);
}

static bool has(const struct engine_filter *f, uint64_t hash)
{
    const uint32_t *block = block_of(f, hash);
    for (unsigned i = 0; i < WORDS; i++)
        if ((block[i] & bit_of(hash, i)) == 0)
            return false;
    return true;
}

static uint64_t bytes_of(const struct engine_filter *f)
{
    return sizeof(*f) + f->blocks * sizeof(*f->bits);
}

void engine_filter_free(struct engine_filter *f)
{
    if (f == NULL)
        return;
    list_remove(&f->link);
    free(f->bits);
    free(f);
}

/* --- on the flush thread --- */

static bool any_keeps(const struct flush *flush)
{
    for (size_t i = 0; i < flush->watermarks_count; i++)
        if (flush->watermarks[i].keeps)
            return true;
    return false;
}

void engine_filter_collect(struct engine_generation *g)
{
    const struct flush *flush = &g->flush;
    if (g->table == NULL || g->filter != NULL || !any_keeps(flush))
        return;
    const struct flush_watermark *w = flush->watermarks; /* sorted by partition, like the rows */
    uint64_t rows = table_frozen_count(g->table), count = 0;
    MEM_AUTO uint64_t *hashes = mem_alloc(rows * sizeof(*hashes));
    for (uint64_t i = 0; i < rows; i++) {
        struct key key;
        struct record record;
        table_frozen_row(g->table, i, &key, &record);
        while (w->partition != key.partition)
            w++;
        if (w->keeps)
            hashes[count++] = key_hash(g->e->options.hash_seed, key.keyspace, key.bytes);
    }
    if (count == 0)
        return;
    struct engine_filter *f = g->filter = mem_zalloc(sizeof(*f));
    list_node_init(&f->link);
    f->sequence = g->sequence;
    f->blocks = count * KEY_BITS / (8 * sizeof(*f->bits)) + 1;
    f->bits = mem_zalloc(f->blocks * sizeof(*f->bits));
    for (uint64_t i = 0; i < count; i++) {
        uint32_t *block = block_of(f, hashes[i]);
        for (unsigned word = 0; word < WORDS; word++)
            block[word] |= bit_of(hashes[i], word);
    }
}

/* --- on the engine's own thread --- */

static void drop_oldest(struct engine *e)
{
    struct engine_filter *f = list_entry(list_first(&e->filters), struct engine_filter, link);
    e->filtered_after = f->sequence;
    e->filters_bytes -= bytes_of(f);
    e->filters_count--;
    engine_filter_free(f);
}

void engine_filter_visible(struct engine *e, struct engine_generation *g)
{
    struct engine_filter *f = g->filter;
    g->filter = NULL;
    if (f == NULL)
        return;
    list_push_back(&e->filters, &f->link);
    e->filters_bytes += bytes_of(f);
    e->filters_count++;
    while (e->filters_count > FILTERS_MAX || e->filters_bytes > e->options.table_bytes / SHARE)
        drop_oldest(e);
}

void engine_filters_done(struct engine *e)
{
    while (!list_empty(&e->filters))
        drop_oldest(e);
}

uint64_t engine_filter_last(const struct engine *e, const struct key *key)
{
    const struct list_node *node = e->filters.root.prev;
    for (; node != &e->filters.root; node = node->prev) {
        const struct engine_filter *f = list_entry(node, struct engine_filter, link);
        if (has(f, key->hash))
            return f->sequence;
    }
    return e->filtered_after;
}
