#include "call/deferred.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "call/host.h"
#include "node/config.h"
#include "node/hits.h"

#define BUCKETS        512
#define ROWS_MAX       1024 /* heads and drafts, changed or not */
#define KEY_ROWS_MAX   256  /* so that scattered writes are saved from the processor's cache */
#define POOL_BYTES_MIN (UINT64_C(256) << 10)
#define POOL_BYTES_MAX (UINT64_C(32) << 20)

struct deferred {
    struct shard_deferred hooks;
    struct tree_rows writer;
    struct shard *shard;
    struct draft_pool *pool;
    struct list_head keys;      /* struct deferred_key */
    struct deferred_key *large; /* the running command has taken it beyond KEY_ROWS_MAX */
    uint64_t bytes, rows;       /* `bytes` is an upper bound on what the write-out logs */
    struct buffer head;
    struct deferred_key *buckets[BUCKETS];
};

static struct deferred *deferred_of(const struct shard *s)
{
    return container_of(s->deferred, struct deferred, hooks);
}

static struct shard *owner_of(const struct shard *s, const struct key *key)
{
    return node_shard(s->node, node_shard_index(s->node, key->partition));
}

static struct deferred_key **find(struct deferred *d, const struct key *key)
{
    struct deferred_key **at = &d->buckets[key->hash % BUCKETS];
    while (*at != NULL &&
           ((*at)->key.keyspace != key->keyspace || !slice_equal((*at)->key.bytes, key->bytes)))
        at = &(*at)->same_bucket;
    return at;
}

static void forget(struct deferred *d, struct deferred_key *k)
{
    *find(d, &k->key) = k->same_bucket;
    list_remove(&k->link);
    d->bytes -= k->bytes;
    d->rows -= k->rows;
    d->large = NULL;
    free(k);
}

/* --- writing --- */

static void put_node(struct tree_rows *rows, const void *owner, struct slice name,
                     struct slice value)
{
    struct shard *s = container_of(rows, struct deferred, writer)->shard;
    const struct key key = call_node_key(s->node, owner, name);
    shard_put(s, &key, value, 0);
}

static void remove_node(struct tree_rows *rows, const void *owner, struct slice name)
{
    struct shard *s = container_of(rows, struct deferred, writer)->shard;
    const struct key key = call_node_key(s->node, owner, name);
    shard_delete(s, &key);
}

static void write_key(struct deferred *d, struct deferred_key *k)
{
    nodes_kept_save(&k->nodes, &d->writer, &k->key);
    buffer_clear(&d->head);
    head_encode(&d->head, &k->nodes.head);
    const struct record record = record_make(buffer_slice(&d->head), k->expire_ms, true);
    if (PLANTED(deferred_head_apart)) {
        shard_atomic_end(d->shard);
        shard_settle(d->shard);
        shard_atomic_begin(d->shard);
    }
    shard_write_unwatched(d->shard, &k->key, &record);
    forget(d, k);
}

static void write_out(struct shard *s)
{
    struct deferred *d = deferred_of(s);
    s->deferring = false;
    list_foreach_safe (node, spare, &d->keys)
        write_key(d, list_entry(node, struct deferred_key, link));
    shard_atomic_end(s);
}

void deferred_trim(struct shard *s)
{
    struct deferred *d = deferred_of(s);
    if (d->rows > ROWS_MAX || !shard_batch_takes(s, d->bytes)) {
        write_out(s);
        shard_settle(s);
    } else if (d->large != NULL) {
        write_key(d, d->large);
    }
}

/* --- the shard's state --- */

static void deferred_free(struct shard *s)
{
    struct deferred *d = deferred_of(s);
    CHECK(list_empty(&d->keys));
    draft_pool_free(d->pool);
    buffer_free(&d->head);
    free(d);
}

struct draft_pool *deferred_pool(struct shard *s)
{
    static const struct tree_rows_ops ops = {.put = put_node, .remove = remove_node};
    if (likely(s->deferred != NULL))
        return deferred_of(s)->pool;
    struct deferred *d = mem_zalloc(sizeof(*d));
    uint64_t bytes = POOL_BYTES_MIN + engine_ahead_bytes_max(s->engine) / 4;
    d->hooks = (struct shard_deferred){.write_out = write_out, .free = deferred_free};
    d->writer.ops = &ops;
    d->shard = s;
    d->pool = draft_pool_create(bytes < POOL_BYTES_MAX ? bytes : POOL_BYTES_MAX);
    list_init(&d->keys);
    s->deferred = &d->hooks;
    return d->pool;
}

/* --- commands --- */

/* Whether the handler reaches data only by one call_open() and call_save(). */
static bool opens_one_key(const struct command *cmd)
{
    const unsigned groups = 1u << GROUP_HASH | 1u << GROUP_LIST | 1u << GROUP_SET |
                            1u << GROUP_ZSET | 1u << GROUP_STREAM | 1u << GROUP_GEO;
    return (groups >> cmd->group & 1) && cmd->last == 1 &&
           (cmd->flags & (CMD_NODES | CMD_MOVABLE | CMD_BLOCKING | CMD_ATOMIC)) == CMD_NODES;
}

bool deferred_allows(const struct call *c)
{
    if (c->command == NULL || c->place != NULL || c->in_exec || c->wrap != WRAP_NONE)
        return false;
    if (PLANTED(deferred_past_delete) && c->command->does == DO_del)
        return true;
    /* A history gets one event for each key of a log record. Without a disk, maxmemory is checked
     * against the rows before each write. */
    return opens_one_key(c->command) && c->command->does != DO_hpurge &&
           !(c->node->keyspaces.histories >> c->db & 1) &&
           (c->node->durable || call_settings(c)->maxmemory == 0);
}

struct deferred_key *deferred_read(struct call *c, const struct key *key)
{
    struct deferred_key *k = *find(deferred_of(c->shard), key);
    if (k == NULL)
        return NULL;
    c->gate = c->shard->turn;
    if (c->command->flags & CMD_READONLY)
        hits_count(c->node, c->shard->id, c->db, true);
    return k;
}

static bool may_defer(const struct call *c, const struct open_key *k)
{
    const struct nodes *n = &k->collection.nodes;
    if (!c->shard->may_defer || n->head.is_inline || n->new_object)
        return false;
    /* Other rows depend on the head of a hash whose fields expire. */
    bool plain = n->head.type == TYPE_STREAM ||
                 (n->head.fields_len == 0 && collection_count(&k->collection) > 0);
    return plain && (k->deferred != NULL || deferred_allows(c));
}

static struct deferred_key *add(struct deferred *d, const struct key *key)
{
    struct deferred_key *k = mem_alloc(sizeof(*k) + key->bytes.len);
    k->key = *key;
    k->key.bytes.data = memcpy(k->name, key->bytes.data, key->bytes.len);
    k->bytes = k->rows = 0;
    k->same_bucket = NULL;
    *find(d, key) = k;
    list_node_init(&k->link);
    list_push_back(&d->keys, &k->link);
    if (!d->shard->deferring)
        shard_atomic_begin(d->shard);
    d->shard->deferring = true;
    return k;
}

static void measure(struct deferred *d, struct deferred_key *k)
{
    const struct drafts *drafts = k->nodes.drafts;
    d->bytes -= k->bytes;
    d->rows -= k->rows;
    k->bytes = k->key.bytes.len + sizeof(struct head) + SHARD_WRITE_BYTES + drafts->size.bytes +
               drafts->size.nodes * (NODES_KEY_BYTES + SHARD_WRITE_BYTES);
    k->rows = 1 + drafts->count;
    d->bytes += k->bytes;
    d->rows += k->rows;
    d->large = k->rows > KEY_ROWS_MAX ? k : NULL;
}

bool deferred_save(struct call *c, struct open_key *k)
{
    struct deferred *d = deferred_of(c->shard);
    if (!may_defer(c, k)) {
        if (k->deferred != NULL) {
            nodes_take_over(&k->collection.nodes, &k->deferred->nodes);
            forget(d, k->deferred);
        }
        return false;
    }
    if (k->deferred == NULL)
        k->deferred = add(d, k->key);
    k->deferred->expire_ms = k->expire_ms;
    nodes_keep(&k->collection.nodes, &k->deferred->nodes);
    measure(d, k->deferred);
    call_touch(c, k->key);
    if (!PLANTED(deferred_wakes_nobody))
        shard_tell_watchers(owner_of(c->shard, k->key), k->key);
    c->gate = PLANTED(deferred_reply_ungated) ? 0 : c->shard->turn;
    return true;
}
