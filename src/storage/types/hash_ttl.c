#include "types/hash_ttl.h"

#include "base/check.h"
#include "types/collection_private.h"

#define TIME_BYTES       8
#define PURGE_FIELDS_MAX 512
#define PURGE_BYTES_MAX  ((size_t)256 << 10) /* of changed tree nodes, and of names */

enum { BY_EXPIRY = 'E', BY_FIELD = 'F' };

struct ttl {
    uint64_t expire_ms;
    struct slice field;
};

/* --- entries --- */

static uint64_t ttl_count(const struct nodes *n)
{
    return tree_count(n, TREE_SECOND) / 2;
}

/* Seeks one of the TTL's two entries, and leaves its key in *key. */
static bool seek(struct nodes *n, uint8_t order, struct ttl ttl, struct buffer *key,
                 struct tree_path *path)
{
    uint8_t prefix[1 + TIME_BYTES + ELEMENT_HASH_BYTES] = {order};
    size_t len = 1;
    if (order == BY_EXPIRY) {
        bytes_put_be64(prefix + len, ttl.expire_ms);
        len += TIME_BYTES;
    }
    if (!n->head.is_inline) {
        bytes_put_be32(prefix + len, element_hash(&n->head, ttl.field));
        len += ELEMENT_HASH_BYTES;
    }
    buffer_clear(key);
    buffer_append(key, prefix, len);
    buffer_append_slice(key, ttl.field);
    return tree_seek(n, TREE_SECOND, buffer_slice(key), path);
}

static bool is_time(uint64_t ms)
{
    return ms > 0 && ms <= HASH_TTL_MS_MAX;
}

/* Returns false unless it is a well-formed entry of BY_EXPIRY. */
static bool decode(struct leaf_entry entry, bool is_inline, struct ttl *ret_ttl)
{
    size_t prefix = 1 + TIME_BYTES + (is_inline ? 0 : ELEMENT_HASH_BYTES);
    if (entry.key.len < prefix || entry.key.data[0] != BY_EXPIRY || entry.value.len > 0 ||
        !is_time(bytes_get_be64(entry.key.data + 1)))
        return false;
    *ret_ttl = (struct ttl){bytes_get_be64(entry.key.data + 1), leaf_from(entry.key, prefix)};
    return true;
}

/* The expiry in the entry of BY_FIELD that a seek has found, else 0. */
static uint64_t expiry_found(const struct tree_path *path)
{
    if (!path->found)
        return 0;
    if (path->entry.value.len == TIME_BYTES && is_time(bytes_get_be64(path->entry.value.data)))
        return bytes_get_be64(path->entry.value.data);
    nodes_corrupt(path->nodes, 0);
    return 0;
}

static uint64_t expiry_at(struct nodes *n, uint64_t rank)
{
    struct tree_path path;
    struct ttl ttl = {0};
    if (tree_seek_rank(n, TREE_SECOND, rank, &path) &&
        !(path.found && decode(path.entry, n->head.is_inline, &ttl)))
        nodes_corrupt(n, 0);
    return ttl.expire_ms;
}

/* --- reads --- */

static uint64_t expired_count(struct nodes *n)
{
    uint8_t key[1 + TIME_BYTES] = {BY_EXPIRY};
    struct tree_path path;
    if (likely(!hash_ttl_is_due(n)))
        return 0;
    if (head_last_ms(&n->head) <= n->rows->now_ms)
        return ttl_count(n);
    bytes_put_be64(key + 1, n->rows->now_ms + 1);
    if (!tree_seek(n, TREE_SECOND, slice_make(key, sizeof(key)), &path))
        return 0;
    if (path.rank > 0 && path.rank < ttl_count(n))
        return path.rank;
    nodes_corrupt(n, 0);
    return 0;
}

uint64_t hash_ttl_live_count(struct collection *c)
{
    return collection_count(c) - expired_count(&c->nodes);
}

uint64_t hash_ttl_get(struct nodes *n, struct slice field)
{
    BUFFER_AUTO struct buffer key = {0};
    struct tree_path path;
    if (!head_has_ttls(&n->head) || !seek(n, BY_FIELD, (struct ttl){.field = field}, &key, &path))
        return 0;
    return expiry_found(&path);
}

bool hash_ttl_has_expired(struct nodes *n, struct slice field)
{
    uint64_t expire_ms = hash_ttl_is_due(n) ? hash_ttl_get(n, field) : 0;
    return expire_ms != 0 && expire_ms <= n->rows->now_ms;
}

/* --- changes --- */

static void remove_entry(struct nodes *n, uint8_t order, struct ttl ttl, struct buffer *key)
{
    struct tree_path path;
    if (seek(n, order, ttl, key, &path) && (path.found || nodes_corrupt(n, 0)))
        tree_remove(&path);
}

/* Updates the head after one expiry was removed from the tree and one was added; 0: none. */
static void update_head(struct nodes *n, uint64_t removed_ms, uint64_t added_ms)
{
    bool had = head_has_ttls(&n->head);
    uint64_t first_ms = had ? head_first_ms(&n->head) : added_ms;
    uint64_t last_ms = had ? head_last_ms(&n->head) : added_ms;
    if (ttl_count(n) == 0) {
        n->head.fields_len = 0;
        return;
    }
    if (added_ms != 0 && added_ms <= first_ms)
        first_ms = added_ms;
    else if (removed_ms == first_ms)
        first_ms = expiry_at(n, 0);
    if (added_ms >= last_ms)
        last_ms = added_ms;
    else if (removed_ms == last_ms)
        last_ms = expiry_at(n, ttl_count(n) - 1);
    head_set_ttls(&n->head, first_ms, last_ms);
}

uint64_t hash_ttl_set(struct nodes *n, struct slice field, uint64_t expire_ms)
{
    BUFFER_AUTO struct buffer key = {0};
    const struct ttl ttl = {expire_ms, field};
    uint8_t time[TIME_BYTES];
    struct tree_path path;
    CHECK(expire_ms <= HASH_TTL_MS_MAX);
    if (!seek(n, BY_FIELD, ttl, &key, &path))
        return 0;
    uint64_t old_ms = expiry_found(&path);
    if (expire_ms == 0 && old_ms == 0)
        return 0;
    bytes_put_be64(time, expire_ms);
    if (expire_ms == 0)
        tree_remove(&path);
    else if (path.found)
        tree_replace(&path, slice_make(time, sizeof(time)));
    else
        tree_insert(&path, (struct leaf_entry){buffer_slice(&key), slice_make(time, sizeof(time))});
    if (old_ms != 0)
        remove_entry(n, BY_EXPIRY, (struct ttl){old_ms, field}, &key);
    if (expire_ms != 0 && seek(n, BY_EXPIRY, ttl, &key, &path) &&
        (!path.found || nodes_corrupt(n, 0)))
        tree_insert(&path, (struct leaf_entry){.key = buffer_slice(&key)});
    update_head(n, old_ms, expire_ms);
    return old_ms;
}

void hash_ttl_reindex(struct nodes *n, struct slice leaf)
{
    struct leaf_entry entry;
    struct ttl ttl;
    while (leaf_take(&leaf, &entry) && decode(entry, true, &ttl))
        hash_ttl_set(n, ttl.field, ttl.expire_ms);
}

uint64_t hash_ttl_purge(struct collection *c)
{
    BUFFER_AUTO struct buffer entries = {0}, key = {0};
    struct nodes *n = &c->nodes;
    uint64_t expired = expired_count(n), removed = 0;
    struct tree_walk walk;
    struct leaf_entry entry;
    struct ttl ttl;
    if (expired == 0 || expired == collection_count(c)) {
        collection_remove(c, 0, expired);
        return expired;
    }
    tree_walk(n, TREE_SECOND, 0, expired < PURGE_FIELDS_MAX ? expired : PURGE_FIELDS_MAX, false,
              &walk);
    while (entries.len < PURGE_BYTES_MAX && tree_walk_next(&walk, &entry))
        leaf_append(&entries, entry);
    /* The loop goes on after a cold tree node, to request the others too. */
    for (struct slice rest = buffer_slice(&entries);
         n->rows->unsaved_bytes < PURGE_BYTES_MAX && leaf_take(&rest, &entry); removed++) {
        bool decoded = decode(entry, n->head.is_inline, &ttl);
        if (decoded)
            remove_entry(n, BY_FIELD, ttl, &key);
        if (!decoded || !collection_remove_member(c, ttl.field))
            nodes_corrupt(n, 0);
    }
    if (n->rows->status != 0)
        return 0;
    tree_remove_range(n, TREE_SECOND, 0, removed);
    update_head(n, head_first_ms(&n->head), 0);
    return removed;
}

/* Each entry in the first half of the tree is paired with another one in the second half. */
bool hash_ttl_verify(struct collection *c)
{
    BUFFER_AUTO struct buffer key = {0};
    struct nodes *n = &c->nodes;
    struct tree_walk walk;
    struct leaf_entry entry;
    struct tree_path path;
    struct ttl ttl;
    tree_walk(n, TREE_SECOND, 0, ttl_count(n), false, &walk);
    for (uint64_t rank = 0; tree_walk_next(&walk, &entry); rank++)
        if (!decode(entry, n->head.is_inline, &ttl) ||
            hash_ttl_get(n, ttl.field) != ttl.expire_ms || !seek(n, BY_EXPIRY, ttl, &key, &path) ||
            !path.found || path.rank != rank || !collection_seek_member(c, ttl.field, &path) ||
            !path.found)
            return false;
    return expiry_at(n, 0) == head_first_ms(&n->head) &&
           expiry_at(n, ttl_count(n) - 1) == head_last_ms(&n->head) && n->rows->status == 0;
}
