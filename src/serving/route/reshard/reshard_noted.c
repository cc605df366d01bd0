#include "route/reshard/reshard_noted.h"

#include "base/map.h"
#include "base/planted.h"
#include "command/front_state.h"
#include "types/nodes.h"

#define NAME_BYTES 64 /* memory of a name in a map, besides its own bytes */
#define STALLS_MAX 3  /* after more, writes wait for whole rounds */

struct key reshard_key(const struct reshard_owner *o, bool node, struct slice bytes)
{
    uint32_t keyspace = o->keyspace.incarnation + (node ? ROW_KEYSPACE_NODES : 0);
    return (struct key){.bytes = bytes,
                        .hash = key_hash(o->front->node->hash_seed, keyspace, bytes),
                        .keyspace = keyspace,
                        .partition = o->place};
}

static struct key key_of(const struct reshard_noted *n, struct slice name)
{
    return reshard_key(n->owner, name.data[0], slice_make(name.data + 1, name.len - 1));
}

/* Valid until the next call. */
static struct slice name_of(struct reshard_noted *n, const struct key *key)
{
    buffer_clear(&n->name);
    buffer_append_u8(&n->name, row_keyspace_is_nodes(key->keyspace));
    buffer_append_slice(&n->name, key->bytes);
    return buffer_slice(&n->name);
}

/* A row that is not in memory counts as deleted. */
static struct record peek(const struct reshard_noted *n, const struct key *key)
{
    struct record record;
    int st = engine_peek(n->owner->front->shard->engine, key, &record);
    return st == 0 ? record : (struct record){.flags = RECORD_TOMBSTONE};
}

static void on_put(struct shard_watcher *w, const struct key *key)
{
    struct reshard_noted *n = container_of(w, struct reshard_noted, watcher);
    if ((key->keyspace & ~ROW_KEYSPACE_NODES) != n->owner->keyspace.incarnation)
        return;
    if (PLANTED(reshard_delete_unnoted) && (peek(n, key).flags & RECORD_TOMBSTONE))
        return;
    struct slice name = name_of(n, key);
    if (map_put(n->names, name, n) != NULL)
        return;
    n->memory_bytes += NAME_BYTES + name.len;
    n->row_bytes += NAME_BYTES + name.len + peek(n, key).value.len;
    if (n->memory_bytes >= n->owner->front->node->reshard.limits.noted_bytes)
        n->owner->step_at(n->owner, 0);
}

void reshard_noted_init(struct reshard_noted *n, struct reshard_owner *o)
{
    *n = (struct reshard_noted){
        .owner = o, .watcher.put = on_put, .names = map_create(o->front->node->hash_seed)};
    shard_watch(o->front->shard, &n->watcher);
}

void reshard_noted_done(struct reshard_noted *n)
{
    shard_unwatch(n->owner->front->shard, &n->watcher);
    map_free(n->names);
    map_free(n->round);
    buffer_free(&n->name);
}

bool reshard_noted_has(struct reshard_noted *n, const struct key *key)
{
    return map_get(n->names, name_of(n, key)) != NULL;
}

/* --- rounds --- */

void reshard_noted_begin_round(struct reshard_noted *n, bool converges)
{
    CHECK(n->round == NULL);
    n->stalls += n->left_before != 0 && n->row_bytes > n->left_before / 4 * 3;
    n->left_before = converges ? n->row_bytes : 0;
    n->round = n->names;
    n->names = map_create(n->owner->front->node->hash_seed);
    n->round_at = n->row_bytes = n->copied_bytes = 0;
}

void reshard_noted_visit(struct reshard_noted *n,
                         enum reshard_visit (*visit)(void *ctx, const struct key *key), void *ctx)
{
    struct slice name;
    void *unused;
    bool gap = false;
    for (size_t at = n->round_at; map_next(n->round, &at, &name, &unused);) {
        const struct key key = key_of(n, name);
        enum reshard_visit verdict = visit(ctx, &key);
        if (verdict == VISIT_STOP)
            return;
        gap |= verdict == VISIT_LATER;
        if (verdict == VISIT_LATER)
            continue;
        CHECK(n->memory_bytes >= NAME_BYTES + name.len);
        n->memory_bytes -= NAME_BYTES + name.len;
        n->copied_bytes += NAME_BYTES + name.len;
        map_remove(n->round, name);
        if (!gap)
            n->round_at = at;
    }
    if (gap)
        return;
    map_free(n->round);
    n->round = NULL;
}

/* --- convergence --- */

/* The value, and for a head whose 'O' row was put, the whole tree. */
static uint64_t bytes_to_copy(struct reshard_noted *n, const struct key *key)
{
    uint8_t bytes[NODES_OWNER_KEY_BYTES];
    const struct record record = peek(n, key);
    struct head head;
    if (!record_typed(&record) || head_object(record.value) == NULL ||
        head_decode(record.value, &head) != 0)
        return record.value.len;
    const struct key owner = reshard_key(n->owner, true, nodes_owner_key(bytes, head.object));
    return record.value.len + (reshard_noted_has(n, &owner) ? head_node_bytes(&head) : 0);
}

/* row_bytes has each row as it was first noted, so it may be too low. */
bool reshard_noted_is_little(struct reshard_noted *n)
{
    uint64_t limit = n->owner->front->node->reshard.limits.seal_bytes, bytes = 0;
    struct slice name;
    void *unused;
    for (size_t at = 0; bytes < limit && map_next(n->names, &at, &name, &unused);) {
        const struct key key = key_of(n, name);
        bytes += NAME_BYTES + name.len + bytes_to_copy(n, &key);
    }
    return bytes < limit && n->row_bytes < limit;
}

bool reshard_noted_delays(const struct reshard_noted *n)
{
    return n->memory_bytes >= n->owner->front->node->reshard.limits.noted_bytes ||
           n->stalls > STALLS_MAX || (n->stalls > 0 && n->row_bytes >= n->copied_bytes / 2);
}

void reshard_noted_relax(struct reshard_noted *n)
{
    n->stalls = 0;
    n->left_before = 0;
}
