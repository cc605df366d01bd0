/* Creating and freeing an engine. Over a cold tier that has rows, a new engine first reads how far
 * each partition was flushed, and which keyspaces the tier has. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "base/status.h"
#include "store/engine_limit.h"
#include "store/engine_private.h"
#include "store/tier_damage.h"

#define KEYSPACE_UNKNOWN UINT32_MAX

/* A start goes on after damage that will heal, and assumes that any row may be there. */
static bool heals(const struct engine *e, int st)
{
    return st == ST_CORRUPT && tier_damage_heals(e->tier->damage);
}

/* Finds the partition and keyspace of the first row in the range, or of the last with
 * TIER_ITER_REVERSE. Returns ST_NOTFOUND if the range is empty. */
static int first_row(struct engine *e, struct slice start, struct slice end, unsigned flags,
                     uint16_t *ret_partition, uint32_t *ret_keyspace)
{
    const struct tier_ops *ops = e->tier->ops;
    struct slice row, value, key;
    struct tier_iter *it;
    uint32_t generation;
    int st = ops->iter(e->tier, NULL, start, end, flags, &it);
    if (st != 0)
        return st;
    st = ops->iter_next(it, &row, &value);
    if (st == 0)
        st = row_key_decode(row, ret_partition, &generation, ret_keyspace, &key);
    ops->iter_close(it);
    return st;
}

/* Sets e->used to one past the highest partition that has rows in the tier. */
static int find_used(struct engine *e)
{
    const struct slice none = slice_make(NULL, 0);
    BUFFER_AUTO struct buffer start = {0}, end = {0};
    uint16_t partition;
    uint32_t keyspace;
    row_key_encode(&start, 0, 0, 0, none);
    row_key_encode(&end, e->options.partitions, 0, 0, none);
    int st = first_row(e, buffer_slice(&start), buffer_slice(&end), TIER_ITER_REVERSE, &partition,
                       &keyspace);
    if (st == 0 || heals(e, st))
        e->used = st == 0 ? partition + 1u : e->options.partitions;
    return st == ST_NOTFOUND || heals(e, st) ? 0 : st;
}

bool engine_partition_lost(struct engine *e, uint16_t partition)
{
    if (!tier_damage_heals(e->tier->damage))
        return false;
    struct engine_part *part = engine_part_use(e, partition);
    part->pub.index = part->pub.flushed_index = part->frozen_index = 0;
    part->tier_rows = part->unread = false;
    part->pub.unknown = !PLANTED(unknown_rows_empty);
    if (part->pub.unknown)
        tier_damage_mark(e->tier->damage, partition, TIER_DAMAGE_CURRENT);
    return true;
}

/* Damage hides the answer, and then healing clears the place. */
static bool has_rows_before(struct engine *e, uint16_t partition, uint32_t generation)
{
    BUFFER_AUTO struct buffer start = {0}, end = {0};
    uint32_t keyspace;
    row_key_encode(&start, partition, 0, 0, slice_make(NULL, 0));
    row_key_encode(&end, partition, generation, 0, slice_make(NULL, 0));
    return first_row(e, buffer_slice(&start), buffer_slice(&end), 0, &partition, &keyspace) == 0;
}

static int load_watermarks(struct engine *e)
{
    for (unsigned p = e->options.shard; p < e->used; p += e->options.shards) {
        struct flush_watermark w;
        int st = flush_watermark_read(e->tier, (uint16_t)p, &w);
        if (st == ST_NOTFOUND || (st == ST_CORRUPT && engine_partition_lost(e, (uint16_t)p)))
            continue;
        if (st != 0)
            return st;
        struct engine_part *part = engine_part(e, (uint16_t)p);
        part->pub.generation = w.generation;
        part->pub.index = w.index;
        part->pub.flushed_index = w.index;
        part->pub.actor = w.actor;
        part->pub.counter = w.counter;
        part->pub.stamp = w.stamp;
        part->pub.undropped =
            w.index == 0 && w.generation > 0 && has_rows_before(e, (uint16_t)p, w.generation);
        part->frozen_index = w.index;
        part->tier_rows = part->unread = true;
    }
    return 0;
}

/* Sets *ret_id to the lowest keyspace id in [first, behind) that has a row in the partition, or to
 * the highest with TIER_ITER_REVERSE; -1 if there is none. */
static int first_keyspace(struct engine *e, uint16_t partition, uint32_t first, uint32_t behind,
                          unsigned flags, int64_t *ret_id)
{
    uint32_t generation = engine_part(e, partition)->pub.generation, keyspace;
    BUFFER_AUTO struct buffer start = {0}, end = {0};
    const struct slice none = slice_make(NULL, 0);
    row_key_encode(&start, partition, generation, first, none);
    row_key_encode(&end, partition, generation, behind, none);
    int st = first_row(e, buffer_slice(&start), buffer_slice(&end), flags, &partition, &keyspace);
    if (st != 0 && st != ST_NOTFOUND && !heals(e, st))
        return st;
    *ret_id = st == ST_NOTFOUND ? -1 : (int64_t)(st == 0 ? keyspace : KEYSPACE_UNKNOWN);
    return 0;
}

/* Finds the highest stored keyspace id in each half of the id space (keys, tree nodes). Ids are
 * assigned in ascending order, so any higher id is a new keyspace, whose key count starts at 0. */
static int load_keyspaces(struct engine *e, uint16_t partition)
{
    static const uint32_t bounds[] = {0, ROW_KEYSPACE_NODES, ROW_KEYSPACE_OWN_FIRST};
    int st = 0;
    if (e->keyspace_lowest < 0)
        st = first_keyspace(e, partition, 0, ROW_KEYSPACE_OWN_FIRST, 0, &e->keyspace_lowest);
    for (unsigned i = 0; st == 0 && i < (PLANTED(nodes_unseen_at_start) ? 1 : ENGINE_HALVES); i++) {
        struct engine_half *half = &e->halves[i];
        int64_t id;
        st = first_keyspace(e, partition, bounds[i], bounds[i + 1], TIER_ITER_REVERSE, &id);
        if (st == 0 && id > half->highest)
            half->highest = half->tiered = half->counted_after = id;
    }
    return st;
}

int engine_create(const struct engine_options *options, struct engine **ret_engine)
{
    CHECK(options->shards > 0);
    CHECK(options->shard < options->shards);
    struct engine *e = mem_zalloc(sizeof(*e));
    e->options = *options;
    e->tier = options->tier;
    struct table_options table = {.cache_bytes = e->tier != NULL ? options->cache_bytes : 0,
                                  .hash_seed = options->hash_seed,
                                  .evicted = &e->cold_keys};
    e->table = table_create(&table);
    engine_resize(e, options->table_bytes, options->cache_bytes, false);
    e->parts = mem_zalloc(options->partitions * sizeof(*e->parts));
    e->halves[0] = e->halves[1] = (struct engine_half){-1, -1, -1};
    e->keyspace_lowest = -1;
    e->count_step_rows = ENGINE_COUNT_STEP_ROWS;
    list_init(&e->frozen);
    list_init(&e->keyspaces);
    list_init(&e->drops);
    list_init(&e->scans_waiting);
    list_init(&e->scans_pinning);
    list_init(&e->installs);
    list_init(&e->images);
    list_init(&e->changed);
    list_init(&e->filters);
    engine_fetches_init(e);
    list_init(&e->sieves);
    if (e->tier != NULL && !e->tier->ops->empty(e->tier)) {
        int st = find_used(e);
        if (st == 0)
            st = load_watermarks(e);
        for (unsigned p = options->shard; st == 0 && p < e->used; p += options->shards)
            if (engine_part(e, (uint16_t)p)->tier_rows)
                st = load_keyspaces(e, (uint16_t)p);
        if (st != 0) {
            engine_free(e);
            return st;
        }
        struct tier_stats stats;
        e->tier->ops->stats(e->tier, &stats);
        e->tier_rows_estimate = stats.rows_estimate;
    }
    *ret_engine = e;
    return 0;
}

void engine_free(struct engine *e)
{
    if (e == NULL)
        return;
    CHECK(e->works == 0);
    engine_scans_done(e);
    engine_fetches_done(e);
    engine_sieves_done(e);
    engine_flushes_done(e);
    engine_changed_done(e);
    engine_filters_done(e);
    engine_drops_done(e);
    engine_counts_done(e);
    engine_warm_done(e);
    table_free(e->table);
    hash_filter_done(&e->cold_keys);
    buffer_free(&e->scratch);
    buffer_free(&e->value);
    free(e->parts);
    free(e);
}

int64_t engine_keyspace_highest(const struct engine *e, unsigned half)
{
    CHECK(half < ENGINE_HALVES);
    return e->halves[half].highest != KEYSPACE_UNKNOWN ? e->halves[half].highest : -1;
}
