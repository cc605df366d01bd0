#include "sim/cluster/queue/cluster_trees.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "types/verify.h"

/* The rows of one keyspace in one partition. */
struct space {
    struct cluster_host *host;
    uint16_t partition;
    uint32_t keyspace;
};

struct walk {
    struct tier *tier;
    struct tier_iter *it;
    struct slice prefix, key;
    struct record record;
};

static struct engine *engine_of(const struct space *s)
{
    return s->host->parts[node_shard_index(s->host->node, s->partition)].engine;
}

/* Rows expire by the clock of their partition's leader. */
static uint64_t now_ms_of(const struct space *s)
{
    struct cluster_host *h = cluster_sim_leader(s->host->sim, s->partition);
    return h != NULL ? group_now_ms(groups_find(cluster_host_groups(h, s->partition), s->partition))
                     : s->host->shard->now_ms;
}

static void row_name(struct buffer *out, const struct space *s, uint32_t keyspace, struct slice key)
{
    uint32_t generation = engine_partition(engine_of(s), s->partition)->generation;
    row_key_encode(out, s->partition, generation, keyspace, key);
}

/* Iterates over the keys with `prefix`. The caller must walk to the end, which closes the
 * iterator. */
static struct walk walk_begin(const struct space *s, struct slice prefix)
{
    BUFFER_AUTO struct buffer start = {0}, end = {0};
    struct walk w = {.tier = process_tier(s->host->p), .prefix = prefix};
    row_name(&start, s, s->keyspace, prefix);
    row_name(&end, s, s->keyspace + 1, slice_make(NULL, 0));
    CHECK(w.tier->ops->iter(w.tier, NULL, buffer_slice(&start), buffer_slice(&end), 0, &w.it) == 0);
    return w;
}

static bool walk_next(struct walk *w)
{
    struct slice row, value;
    while (w->tier->ops->iter_next(w->it, &row, &value) == 0) {
        w->key = slice_make(row.data + ROW_KEY_PREFIX_BYTES, row.len - ROW_KEY_PREFIX_BYTES);
        if (w->key.len < w->prefix.len ||
            !slice_equal(slice_make(w->key.data, w->prefix.len), w->prefix))
            break;
        CHECK(record_decode(value, &w->record) == 0);
        if (!(w->record.flags & RECORD_TOMBSTONE))
            return true;
    }
    w->tier->ops->iter_close(w->it);
    return false;
}

static uint64_t count_rows(const struct space *s, struct slice prefix)
{
    uint64_t count = 0;
    for (struct walk w = walk_begin(s, prefix); walk_next(&w);)
        count++;
    return count;
}

/* --- the rows of trees --- */

struct node_reader {
    struct tree_rows rows;
    struct space nodes;
    struct buffer *values; /* copies of the values that get() has returned */
    size_t count;
};

static int rows_get(struct tree_rows *rows, const void *owner, struct slice bytes,
                    struct slice *ret_value)
{
    struct node_reader *r = container_of(rows, struct node_reader, rows);
    const struct key key = {
        .bytes = bytes,
        .hash = key_hash(r->nodes.host->node->hash_seed, r->nodes.keyspace, bytes),
        .keyspace = r->nodes.keyspace,
        .partition = r->nodes.partition,
    };
    struct record record;
    int st = engine_load(engine_of(&r->nodes), &key, &record); /* the engine must find it, too */
    if (st != 0 || (record.flags & RECORD_TOMBSTONE))
        return ST_NOTFOUND;
    r->values = mem_realloc(r->values, (r->count + 1) * sizeof(*r->values));
    struct buffer *value = &r->values[r->count++];
    *value = (struct buffer){0};
    buffer_append_slice(value, record.value);
    *ret_value = buffer_slice(value);
    return 0;
}

static int rows_check(struct tree_rows *rows)
{
    return 0;
}

static bool owner_of(struct node_reader *r, const uint8_t *object, struct nodes_owner *ret_owner)
{
    uint8_t name[NODES_OWNER_KEY_BYTES];
    struct slice value;
    return rows_get(&r->rows, NULL, nodes_owner_key(name, object), &value) == 0 &&
           nodes_owner_decode(value, ret_owner) == 0;
}

static const char *head_fault(struct node_reader *r, struct slice key, struct slice head)
{
    const uint8_t *object = head_object(head);
    uint8_t name[NODES_KEY_BYTES];
    struct nodes_owner owner;
    enum head_type type;
    uint64_t nodes = 0;
    if (head_type(head, &type) != 0)
        return "a head is malformed";
    if (object != NULL) {
        if (!owner_of(r, object, &owner) || owner.state != NODES_OWNED ||
            !slice_equal(owner.key, key))
            return "a tree does not own its object";
        nodes_key(name, object, 0);
        nodes = count_rows(&r->nodes, slice_make(name, 1 + HEAD_OBJECT_BYTES));
    }
    COLLECTION_AUTO struct collection c;
    collection_open(&c, &r->rows, NULL, type, &head);
    return verify_collection(&c, nodes);
}

static const char *space_fault(const struct space *keys, bool swept)
{
    static const struct tree_rows_ops ops = {.get = rows_get, .check = rows_check};
    bool tiny = keys->host->node->settings->debug_tiny_nodes;
    struct node_reader r = {
        .rows = {.ops = &ops, .sizes = tiny ? TREE_SIZES_TINY : TREE_SIZES_DEFAULT},
        .nodes = {keys->host, keys->partition, keys->keyspace + ROW_KEYSPACE_NODES},
    };
    const char *fault = NULL;
    struct nodes_owner owner;
    uint64_t trees = 0;
    for (struct walk w = walk_begin(keys, slice_str("")); walk_next(&w);) {
        if (fault != NULL || !record_typed(&w.record) || !record_live(&w.record, now_ms_of(keys)))
            continue;
        fault = head_fault(&r, w.key, w.record.value);
        trees += head_object(w.record.value) != NULL;
    }
    for (struct walk w = walk_begin(&r.nodes, slice_str("N")); walk_next(&w);)
        if (fault == NULL &&
            (w.key.len != NODES_KEY_BYTES || !owner_of(&r, w.key.data + 1, &owner)))
            fault = "a node has no object";
    if (fault == NULL && swept && count_rows(&r.nodes, slice_str("O")) != trees)
        fault = "an object has no owner";
    for (size_t i = 0; i < r.count; i++)
        buffer_free(&r.values[i]);
    free(r.values);
    return fault;
}

const char *cluster_trees_fault(struct cluster_host *h, bool swept)
{
    const char *fault = NULL;
    for (unsigned p = 0; p < h->node->partitions; p++) {
        if (cluster_view_clustered(h->shard->view) &&
            groups_find(cluster_host_groups(h, p), p) == NULL)
            continue;
        for (unsigned db = 0; db < NODE_SPACES && fault == NULL; db++) {
            const struct space keys = {h, (uint16_t)p, node_keyspace(h->node, db)};
            if (keys.keyspace < ROW_KEYSPACE_IDS)
                fault = space_fault(&keys, swept);
        }
    }
    return fault;
}

uint64_t cluster_trees_rows(struct cluster_host *h, uint32_t keyspace)
{
    uint64_t count = 0;
    for (unsigned p = 0; p < h->node->partitions; p++)
        count += count_rows(&(struct space){h, (uint16_t)p, keyspace}, slice_str(""));
    return count;
}

uint64_t cluster_trees_hash(struct cluster_host *h, uint32_t incarnation)
{
    uint64_t hash = 0;
    for (unsigned i = 0; i < 2 * h->node->partitions; i++) {
        const struct space s = {h, (uint16_t)(i / 2), incarnation + i % 2 * ROW_KEYSPACE_NODES};
        uint64_t now_ms = now_ms_of(&s);
        for (struct walk w = walk_begin(&s, slice_str("")); walk_next(&w);) {
            const uint64_t numbers[] = {w.record.stamp, record_expiry(&w.record)};
            if (!record_live(&w.record, now_ms))
                continue;
            hash = hash_bytes(hash, w.key.data, w.key.len);
            hash = hash_bytes(hash, w.record.value.data, w.record.value.len);
            hash = hash_bytes(hash, numbers, sizeof(numbers));
        }
    }
    return hash;
}
