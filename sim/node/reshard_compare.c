#include "sim/node/reshard_compare.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/map.h"
#include "base/mem.h"
#include "ring/slot.h"
#include "store/engine_private.h"
#include "types/nodes.h"

#define WALK_ROWS 1000

struct copied_row {
    struct record record; /* its value is `bytes` */
    uint8_t bytes[];
};

/* All rows of an incarnation at one replica, by key. */
struct rows {
    struct reshard_replica of;
    struct engine *engine;
    struct map *keys, *nodes;
};

static void rows_put(struct map *to, struct slice key, const struct record *record)
{
    struct copied_row *row = mem_alloc(sizeof(*row) + record->value.len);
    row->record = *record;
    row->record.value.data = row->bytes;
    if (record->value.len > 0)
        memcpy(row->bytes, record->value.data, record->value.len);
    free(map_put(to, key, row));
}

static struct map *tier_rows(const struct rows *r, uint32_t keyspace)
{
    BUFFER_AUTO struct buffer start = {0}, end = {0};
    struct tier *tier = process_tier(r->of.host->p);
    uint32_t generation = engine_partition(r->engine, r->of.place)->generation;
    struct map *rows = map_create(0);
    struct tier_iter *it;
    struct slice name, value;
    row_key_encode(&start, r->of.place, generation, keyspace, slice_str(""));
    row_key_encode(&end, r->of.place, generation, keyspace + 1, slice_str(""));
    CHECK(tier->ops->iter(tier, NULL, buffer_slice(&start), buffer_slice(&end), 0, &it) == 0);
    while (tier->ops->iter_next(it, &name, &value) == 0) {
        struct record record;
        CHECK(record_decode(value, &record) == 0);
        name = slice_make(name.data + ROW_KEY_PREFIX_BYTES, name.len - ROW_KEY_PREFIX_BYTES);
        rows_put(rows, name, &record);
    }
    tier->ops->iter_close(it);
    return rows;
}

static enum table_verdict on_table_row(void *ctx, const struct key *key,
                                       const struct record *record, bool clean)
{
    struct rows *r = ctx;
    if (record_is_header(record)) /* the tier has the whole record */
        return TABLE_KEEP;
    if (key->partition == r->of.place && key->keyspace % ROW_KEYSPACE_NODES == r->of.incarnation)
        rows_put(key->keyspace == r->of.incarnation ? r->keys : r->nodes, key->bytes, record);
    return TABLE_KEEP;
}

/* Reads the tier and the table directly, since a scan would take turns and warm the cache. */
static struct rows rows_read(struct reshard_replica of)
{
    struct rows r = {.of = of, .engine = of.host->parts[of.place % of.host->shards].engine};
    r.keys = tier_rows(&r, of.incarnation);
    r.nodes = tier_rows(&r, of.incarnation + ROW_KEYSPACE_NODES);
    for (uint64_t cursor = 0; table_walk(r.engine->table, &cursor, WALK_ROWS, on_table_row, &r);)
        continue;
    return r;
}

static void rows_free(struct rows *r)
{
    struct map *const maps[] = {r->keys, r->nodes};
    struct slice key;
    void *row;
    for (size_t i = 0; i < ARRAY_SIZE(maps); i++) {
        for (size_t at = 0; map_next(maps[i], &at, &key, &row);)
            free(row);
        map_free(maps[i]);
    }
}

static const struct record *live_in(const struct map *rows, struct slice key, uint64_t now_ms)
{
    const struct copied_row *row = map_get(rows, key);
    return row != NULL && record_live(&row->record, now_ms) ? &row->record : NULL;
}

/* Hashes a tree's head, nodes and owner, without its object id. */
static uint64_t tree_hash(const struct rows *r, struct slice head)
{
    const uint8_t *object = head_object(head);
    size_t before = (size_t)(object - head.data);
    uint64_t sum = hash_bytes(hash_bytes(0, head.data, before), object + HEAD_OBJECT_BYTES,
                              head.len - before - HEAD_OBJECT_BYTES);
    struct slice name;
    void *row;
    for (size_t at = 0; map_next(r->nodes, &at, &name, &row);) {
        const struct record *node = &((const struct copied_row *)row)->record;
        if (!record_live(node, 0) || memcmp(name.data + 1, object, HEAD_OBJECT_BYTES) != 0)
            continue;
        uint64_t number = hash_bytes(name.data[0], name.data + NODES_OWNER_KEY_BYTES,
                                     name.len - NODES_OWNER_KEY_BYTES);
        sum += hash_bytes(number, node->value.data, node->value.len);
    }
    return sum;
}

static bool is_tree(const struct record *record)
{
    return record_typed(record) && head_object(record->value) != NULL;
}

/* Returns how the copy of the key is wrong, or NULL. */
static const char *key_fault(const struct rows *home, const struct rows *copy, struct slice key,
                             uint64_t now_ms)
{
    unsigned partitions = home->of.host->sim->partitions;
    bool belongs = slot_partition(slot_of(key), partitions) ==
                   slot_place_partition(copy->of.place, partitions);
    const struct record *was = belongs ? live_in(home->keys, key, now_ms) : NULL;
    const struct record *is = live_in(copy->keys, key, now_ms);
    if (was == NULL)
        return is != NULL ? "should not exist" : NULL;
    if (is == NULL)
        return "is missing";
    if (record_expiry(was) != record_expiry(is) || record_type(was) != record_type(is))
        return "has another type or expiry";
    if (is_tree(was) && is_tree(is))
        return tree_hash(home, was->value) != tree_hash(copy, is->value) ? "has another tree"
                                                                         : NULL;
    return !slice_equal(was->value, is->value) ? "has another value" : NULL;
}

void reshard_compare(struct reshard_replica home, struct reshard_replica copy)
{
    struct rows both[] = {rows_read(home), rows_read(copy)};
    /* Either may have dropped what has expired by its own time. */
    uint64_t now_ms = engine_partition(both[1].engine, copy.place)->judge_ms;
    uint64_t home_ms = engine_partition(both[0].engine, home.place)->judge_ms;
    struct slice key;
    void *row;
    now_ms = home_ms > now_ms ? home_ms : now_ms;
    for (size_t i = 0; i < ARRAY_SIZE(both); i++) {
        for (size_t at = 0; map_next(both[i].keys, &at, &key, &row);) {
            const char *fault = key_fault(&both[0], &both[1], key, now_ms);
            if (fault != NULL)
                world_fail(
                    home.host->sim->world, "copy",
                    "at the switch to incarnation %u, key %.*s %s in partition %u of node %u",
                    copy.incarnation, (int)key.len, (const char *)key.data, fault, copy.place,
                    process_id(copy.host->p));
        }
    }
    rows_free(&both[0]);
    rows_free(&both[1]);
}
