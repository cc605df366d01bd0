#include "types/type_stream_groups.h"

#include "base/check.h"
#include "types/collection_private.h"

enum tag {
    TAG_ACTIVITY = 'A',
    TAG_CONSUMER = 'C',
    TAG_GROUP = 'G',
    TAG_OWNER = 'O',
    TAG_PENDING = 'P'
};

/* --- keys: each is built in c->key --- */

/* `group` is NULL for TAG_GROUP. `consumer` may be given for TAG_OWNER. */
static void key_begin(struct collection *c, enum tag tag, const struct slice *group,
                      const struct slice *consumer)
{
    CHECK(c->nodes.head.type == TYPE_STREAM);
    buffer_clear(&c->key);
    buffer_append_u8(&c->key, (uint8_t)tag);
    if (group != NULL)
        leaf_append_word(&c->key, *group);
    if (consumer != NULL)
        leaf_append_word(&c->key, *consumer);
}

static bool seek(struct collection *c, struct tree_path *path)
{
    return tree_seek(&c->nodes, TREE_SECOND, buffer_slice(&c->key), path);
}

/* Seeks a group or, if `group` is given, one of its consumers. seek_name() and seek_id() return
 * early once the run has stopped: callers' loops continue, and would copy a long name in each
 * iteration. */
static bool seek_name(struct collection *c, const struct slice *group, struct slice name,
                      struct tree_path *path)
{
    if (c->nodes.rows->stopped)
        return false;
    key_begin(c, group != NULL ? TAG_CONSUMER : TAG_GROUP, group, NULL);
    buffer_append_slice(&c->key, name);
    return seek(c, path);
}

/* Seeks a pending entry or, if `consumer` is given, its TAG_OWNER entry. */
static bool seek_id(struct collection *c, struct slice group, const struct slice *consumer,
                    struct stream_id id, struct tree_path *path)
{
    if (c->nodes.rows->stopped)
        return false;
    key_begin(c, consumer != NULL ? TAG_OWNER : TAG_PENDING, &group, consumer);
    stream_id_append(&c->key, id);
    return seek(c, path);
}

/* The ranks of the entries whose keys start with c->key. Empty on failure. */
static struct stream_span prefix_span(struct collection *c)
{
    struct tree_path first, end;
    bool has_first = seek(c, &first);
    while (c->key.data[c->key.len - 1] == UINT8_MAX) /* stops at the tag byte at the latest */
        c->key.len--;
    c->key.data[c->key.len - 1]++;
    if (!seek(c, &end) || !has_first || end.rank < first.rank)
        return (struct stream_span){0};
    return (struct stream_span){first.rank, end.rank - first.rank};
}

static void remove_prefix(struct collection *c, enum tag tag, struct slice group,
                          const struct slice *consumer)
{
    key_begin(c, tag, &group, consumer);
    struct stream_span span = prefix_span(c);
    tree_remove_range(&c->nodes, TREE_SECOND, span.first, span.count);
}

/* Stores the value under c->key, the key of the last seek. Returns true if the key is new. */
static bool put(struct collection *c, struct tree_path *path, struct slice value)
{
    bool found = path->found;
    if (found)
        tree_replace(path, value);
    else
        tree_insert(path, (struct leaf_entry){buffer_slice(&c->key), value});
    collection_grow_stream(c);
    return !found;
}

/* --- walks --- */

static uint64_t walk_prefix(struct collection *c, struct stream_walk *walk)
{
    walk->collection = c;
    walk->prefix_bytes = c->key.len;
    struct stream_span span = prefix_span(c);
    tree_walk(&c->nodes, TREE_SECOND, span.first, span.count, false, &walk->entries);
    return span.count;
}

/* Strips the prefix from the returned key. */
static bool walk_next(struct stream_walk *walk, struct leaf_entry *ret_entry)
{
    struct slice prefix;
    return tree_walk_next(&walk->entries, ret_entry) &&
           (take_bytes(&ret_entry->key, walk->prefix_bytes, &prefix) ||
            nodes_corrupt(walk->entries.nodes, 0));
}

/* --- groups --- */

static bool decode_group(struct collection *c, struct slice name, struct slice value,
                         struct stream_group *ret_group)
{
    struct stream_group group = {.name = name};
    if (!stream_id_take(&value, &group.last) || !take_u64(&value, &group.read) || value.len > 0)
        return nodes_corrupt(&c->nodes, 0);
    *ret_group = group;
    return true;
}

bool stream_group_get(struct collection *c, struct slice name, struct stream_group *ret_group)
{
    struct tree_path path;
    return seek_name(c, NULL, name, &path) && path.found &&
           decode_group(c, name, path.entry.value, ret_group);
}

bool stream_group_put(struct collection *c, struct stream_group group)
{
    struct tree_path path;
    uint8_t value[STREAM_ID_BYTES + sizeof(group.read)];
    stream_id_put(value, group.last);
    bytes_put_u64(value + STREAM_ID_BYTES, group.read);
    return collection_admits(c, group.name.len) && seek_name(c, NULL, group.name, &path) &&
           put(c, &path, slice_make(value, sizeof(value)));
}

bool stream_group_remove(struct collection *c, struct slice name)
{
    struct tree_path path;
    if (!seek_name(c, NULL, name, &path) || !path.found)
        return false;
    tree_remove(&path);
    remove_prefix(c, TAG_ACTIVITY, name, NULL);
    remove_prefix(c, TAG_CONSUMER, name, NULL);
    remove_prefix(c, TAG_OWNER, name, NULL);
    remove_prefix(c, TAG_PENDING, name, NULL);
    return true;
}

uint64_t stream_group_walk(struct collection *c, struct stream_walk *walk)
{
    key_begin(c, TAG_GROUP, NULL, NULL);
    return walk_prefix(c, walk);
}

bool stream_group_next(struct stream_walk *walk, struct stream_group *ret_group)
{
    struct leaf_entry entry;
    return walk_next(walk, &entry) &&
           decode_group(walk->collection, entry.key, entry.value, ret_group);
}

/* --- consumers --- */

static bool decode_consumer(struct collection *c, struct slice name, struct slice value,
                            struct stream_consumer *ret_consumer)
{
    struct stream_consumer consumer = {.name = name};
    if (!take_u64(&value, &consumer.seen_ms) || value.len > 0)
        return nodes_corrupt(&c->nodes, 0);
    *ret_consumer = consumer;
    return true;
}

bool stream_consumer_get(struct collection *c, struct slice group, struct slice name,
                         struct stream_consumer *ret_consumer)
{
    struct tree_path path;
    return seek_name(c, &group, name, &path) && path.found &&
           decode_consumer(c, name, path.entry.value, ret_consumer);
}

bool stream_consumer_put(struct collection *c, struct slice group, struct stream_consumer consumer)
{
    struct tree_path path;
    uint8_t value[sizeof(consumer.seen_ms)];
    bytes_put_u64(value, consumer.seen_ms);
    return collection_admits(c, group.len + consumer.name.len) &&
           seek_name(c, &group, consumer.name, &path) &&
           put(c, &path, slice_make(value, sizeof(value)));
}

static bool seek_activity(struct collection *c, struct slice group, struct slice name,
                          struct tree_path *path)
{
    if (c->nodes.rows->stopped)
        return false;
    key_begin(c, TAG_ACTIVITY, &group, NULL);
    buffer_append_slice(&c->key, name);
    return seek(c, path);
}

uint64_t stream_activity_get(struct collection *c, struct slice group,
                             struct stream_consumer consumer)
{
    struct tree_path path;
    uint64_t seen_ms = 0, active_ms = 0;
    if (!seek_activity(c, group, consumer.name, &path) || !path.found)
        return consumer.seen_ms;
    if (!take_u64(&path.entry.value, &seen_ms) || !take_u64(&path.entry.value, &active_ms))
        nodes_corrupt(&c->nodes, 0);
    return seen_ms == consumer.seen_ms ? active_ms : consumer.seen_ms;
}

void stream_activity_put(struct collection *c, struct slice group, struct stream_consumer consumer,
                         uint64_t active_ms)
{
    struct tree_path path;
    uint8_t value[2 * sizeof(uint64_t)];
    bytes_put_u64(value, consumer.seen_ms);
    bytes_put_u64(value + sizeof(uint64_t), active_ms);
    if (seek_activity(c, group, consumer.name, &path))
        put(c, &path, slice_make(value, sizeof(value)));
}

uint64_t stream_activity_count(struct collection *c)
{
    key_begin(c, TAG_ACTIVITY, NULL, NULL);
    return prefix_span(c).count;
}

/* Removes a consumer's TAG_PENDING entries, but not its TAG_OWNER entries. */
static void remove_owned(struct collection *c, struct slice group, struct slice consumer)
{
    BUFFER_AUTO struct buffer ids = {0};
    struct stream_walk walk;
    struct stream_pending pending;
    struct tree_path path;
    stream_pending_walk(c, stream_pending_all(group, &consumer), &walk);
    while (stream_pending_next(&walk, &pending))
        stream_id_append(&ids, pending.id);
    for (struct slice rest = buffer_slice(&ids); stream_id_take(&rest, &pending.id);)
        if (seek_id(c, group, NULL, pending.id, &path) && path.found)
            tree_remove(&path);
}

uint64_t stream_consumer_remove(struct collection *c, struct slice group, struct slice name)
{
    struct tree_path path;
    if (!seek_name(c, &group, name, &path) || !path.found)
        return 0;
    tree_remove(&path);
    if (seek_activity(c, group, name, &path) && path.found)
        tree_remove(&path);
    uint64_t owned = stream_pending_count(c, group, &name);
    if (owned == stream_pending_count(c, group, NULL))
        remove_prefix(c, TAG_PENDING, group, NULL);
    else
        remove_owned(c, group, name);
    remove_prefix(c, TAG_OWNER, group, &name);
    return owned;
}

uint64_t stream_consumer_walk(struct collection *c, struct slice group, struct stream_walk *walk)
{
    key_begin(c, TAG_CONSUMER, &group, NULL);
    return walk_prefix(c, walk);
}

bool stream_consumer_next(struct stream_walk *walk, struct stream_consumer *ret_consumer)
{
    struct leaf_entry entry;
    return walk_next(walk, &entry) &&
           decode_consumer(walk->collection, entry.key, entry.value, ret_consumer);
}

/* --- pending entries --- */

static bool decode_pending(struct collection *c, struct stream_id id, struct slice value,
                           struct stream_pending *ret_pending)
{
    *ret_pending = (struct stream_pending){.id = id};
    if (!take_varint(&value, &ret_pending->delivered_ms) ||
        !take_varint(&value, &ret_pending->deliveries))
        return nodes_corrupt(&c->nodes, 0);
    ret_pending->consumer = value;
    return true;
}

bool stream_pending_get(struct collection *c, struct slice group, struct stream_id id,
                        struct stream_pending *ret_pending)
{
    struct tree_path path;
    return seek_id(c, group, NULL, id, &path) && path.found &&
           decode_pending(c, id, path.entry.value, ret_pending);
}

/* pending.consumer may point into the tree: the seek copies it before anything changes. */
static void remove_owner(struct collection *c, struct slice group, struct stream_pending pending)
{
    struct tree_path path;
    if (seek_id(c, group, &pending.consumer, pending.id, &path) &&
        (path.found || nodes_corrupt(&c->nodes, 0)))
        tree_remove(&path);
}

bool stream_pending_put(struct collection *c, struct slice group, struct stream_pending pending)
{
    BUFFER_AUTO struct buffer value = {0};
    struct stream_pending old = {0};
    struct tree_path path;
    if (!collection_admits(c, group.len + pending.consumer.len))
        return false;
    bool found = stream_pending_get(c, group, pending.id, &old);
    if (!found || !slice_equal(old.consumer, pending.consumer)) {
        if (found)
            remove_owner(c, group, old);
        if (seek_id(c, group, &pending.consumer, pending.id, &path))
            put(c, &path, (struct slice){0});
    }
    if (!seek_id(c, group, NULL, pending.id, &path))
        return false;
    buffer_append_varint(&value, pending.delivered_ms);
    buffer_append_varint(&value, pending.deliveries);
    buffer_append_slice(&value, pending.consumer);
    return put(c, &path, buffer_slice(&value));
}

bool stream_pending_remove(struct collection *c, struct slice group, struct stream_id id)
{
    struct stream_pending pending = {0};
    struct tree_path path;
    if (!stream_pending_get(c, group, id, &pending))
        return false;
    remove_owner(c, group, pending);
    if (seek_id(c, group, NULL, id, &path) && path.found)
        tree_remove(&path);
    return true;
}

uint64_t stream_pending_walk(struct collection *c, struct stream_pending_query query,
                             struct stream_walk *walk)
{
    struct tree_path first, last;
    uint64_t start = 0, count = 0;
    bool has_first = seek_id(c, query.group, query.consumer, query.range.start, &first);
    if (seek_id(c, query.group, query.consumer, query.range.end, &last) && has_first &&
        last.rank + last.found > first.rank) {
        uint64_t end = last.rank + last.found;
        count = end - first.rank < query.limit ? end - first.rank : query.limit;
        start = query.reverse ? end - count : first.rank;
    }
    tree_walk(&c->nodes, TREE_SECOND, start, count, query.reverse, &walk->entries);
    walk->entries.search = query.search;
    walk->entries.passed = 0; /* entries before the range must not increase the read-ahead */
    walk->collection = c;
    walk->group = query.group;
    walk->prefix_bytes = c->key.len - STREAM_ID_BYTES;
    walk->by_owner = query.consumer != NULL;
    return count;
}

bool stream_pending_next(struct stream_walk *walk, struct stream_pending *ret_pending)
{
    struct collection *c = walk->collection;
    struct leaf_entry entry;
    struct stream_id id;
    while (walk_next(walk, &entry)) { /* continues after a cold node, to request the others */
        if (stream_id_take(&entry.key, &id) && entry.key.len == 0 &&
            (walk->by_owner ? stream_pending_get(c, walk->group, id, ret_pending)
                            : decode_pending(c, id, entry.value, ret_pending)))
            return true;
        nodes_corrupt(&c->nodes, 0);
    }
    return false;
}

uint64_t stream_pending_count(struct collection *c, struct slice group,
                              const struct slice *consumer)
{
    struct stream_walk walk;
    return stream_pending_walk(c, stream_pending_all(group, consumer), &walk);
}
