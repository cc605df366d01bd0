#include "types/type_stream.h"

#include "base/check.h"
#include "types/collection_private.h"

/* --- counters --- */

struct stream_counters type_stream_counters(struct collection *c)
{
    const struct head *head = &c->nodes.head;
    struct slice in = slice_make(head->fields, head->fields_len);
    struct stream_counters counters = {0};
    CHECK(head->type == TYPE_STREAM);
    if (in.len > 0 && (!take_u64(&in, &counters.added) || !stream_id_take(&in, &counters.last) ||
                       !stream_id_take(&in, &counters.max_deleted) || in.len > 0))
        nodes_corrupt(&c->nodes, 0);
    return counters;
}

void type_stream_set_counters(struct collection *c, struct stream_counters counters)
{
    struct head *head = &c->nodes.head;
    size_t len = sizeof(counters.added);
    CHECK(head->type == TYPE_STREAM);
    nodes_touch(&c->nodes);
    bytes_put_u64(head->fields, counters.added);
    len += stream_id_put(head->fields + len, counters.last).len;
    len += stream_id_put(head->fields + len, counters.max_deleted).len;
    head->fields_len = (uint8_t)len;
}

/* --- reading --- */

bool stream_entry_take(struct stream_entry *entry, struct slice *ret_word)
{
    return leaf_take_word(&entry->bytes, ret_word);
}

static bool decode_entry(struct nodes *n, struct leaf_entry stored, struct stream_entry *ret_entry)
{
    struct stream_entry entry = {.bytes = stored.value};
    struct slice word;
    while (leaf_take_word(&stored.value, &word))
        entry.words++;
    if (!stream_id_take(&stored.key, &entry.id) || stored.key.len > 0 || stored.value.len > 0 ||
        entry.words == 0 || entry.words % 2 != 0)
        return nodes_corrupt(n, 0);
    *ret_entry = entry;
    return true;
}

static bool seek(struct collection *c, struct stream_id id, struct tree_path *path)
{
    uint8_t key[STREAM_ID_BYTES];
    CHECK(c->nodes.head.type == TYPE_STREAM);
    return tree_seek(&c->nodes, TREE_FIRST, stream_id_put(key, id), path);
}

bool type_stream_get(struct collection *c, struct stream_id id, struct stream_entry *ret_entry)
{
    struct tree_path path;
    return seek(c, id, &path) && path.found && decode_entry(&c->nodes, path.entry, ret_entry);
}

bool type_stream_at(struct collection *c, uint64_t rank, struct stream_entry *ret_entry)
{
    struct tree_path path;
    return rank < collection_count(c) && tree_seek_rank(&c->nodes, TREE_FIRST, rank, &path) &&
           decode_entry(&c->nodes, path.entry, ret_entry);
}

struct stream_id type_stream_first_id(struct collection *c)
{
    struct stream_entry first = {.id = STREAM_ID_MIN};
    return type_stream_at(c, 0, &first) ? first.id : STREAM_ID_MIN;
}

/* Sets *ret_rank to the number of entries with a lower id. Returns false on failure. */
static bool rank_of(struct collection *c, struct stream_id id, uint64_t *ret_rank)
{
    struct tree_path path;
    if (stream_id_equal(id, STREAM_ID_MIN))
        path.rank = 0;
    else if (stream_id_less(type_stream_counters(c).last, id))
        path.rank = collection_count(c);
    else if (!seek(c, id, &path))
        return false;
    *ret_rank = path.rank;
    return true;
}

struct stream_span type_stream_span(struct collection *c, struct stream_range range)
{
    uint64_t first = 0, end = collection_count(c);
    if (stream_id_less(range.end, range.start))
        return (struct stream_span){0};
    bool has_first = rank_of(c, range.start, &first);
    bool has_end = !stream_id_next(&range.end) || rank_of(c, range.end, &end);
    return (struct stream_span){first, has_first && has_end && end > first ? end - first : 0};
}

bool type_stream_next(struct collection_walk *walk, struct stream_entry *ret_entry)
{
    struct leaf_entry stored;
    return tree_walk_next(&walk->entries, &stored) &&
           decode_entry(walk->entries.nodes, stored, ret_entry);
}

uint64_t type_stream_skip(struct collection *c, struct collection_walk *walk, struct stream_id id,
                          uint64_t most)
{
    struct tree_walk *at = &walk->entries;
    uint64_t rank;
    CHECK(!at->reverse);
    if (!rank_of(c, id, &rank) || rank <= at->first)
        return 0;
    uint64_t skipped = rank - at->first < at->count ? rank - at->first : at->count;
    skipped = skipped < most ? skipped : most;
    at->first += skipped;
    at->count -= skipped;
    at->ready = 0; /* the next entry is sought by its rank */
    return skipped;
}

/* --- changing --- */

void type_stream_append(struct collection *c, struct stream_id id, const struct slice *words,
                        size_t count)
{
    struct stream_counters counters = type_stream_counters(c);
    struct tree_path path;
    uint8_t key[STREAM_ID_BYTES];
    size_t bytes = 0;
    CHECK(count > 0);
    CHECK(count % 2 == 0);
    CHECK(stream_id_less(counters.last, id));
    for (size_t i = 0; i < count; i++)
        bytes += words[i].len;
    if (!collection_admits(c, bytes) || !seek(c, id, &path))
        return;
    if (path.rank != collection_count(c)) {
        nodes_corrupt(&c->nodes, 0);
        return;
    }
    buffer_clear(&c->key);
    for (size_t i = 0; i < count; i++)
        leaf_append_word(&c->key, words[i]);
    tree_insert(&path, (struct leaf_entry){stream_id_put(key, id), buffer_slice(&c->key)});
    counters.added++;
    counters.last = id;
    type_stream_set_counters(c, counters);
    collection_grow_stream(c);
}

bool type_stream_delete(struct collection *c, struct stream_id id)
{
    struct stream_counters counters = type_stream_counters(c);
    struct tree_path path;
    if (!seek(c, id, &path) || !path.found)
        return false;
    tree_remove(&path);
    counters.max_deleted = stream_id_max(counters.max_deleted, id);
    type_stream_set_counters(c, counters);
    return true;
}

uint64_t type_stream_trim(struct collection *c, uint64_t count, bool whole_leaves)
{
    struct nodes *n = &c->nodes;
    struct tree_path kept;
    uint64_t all = collection_count(c);
    CHECK(n->head.type == TYPE_STREAM);
    if (count == 0 || all == 0)
        return 0;
    if (count >= all)
        count = all;
    else if (whole_leaves)
        count = tree_seek_rank(n, TREE_FIRST, count, &kept)
                    ? count - kept.steps[kept.depth - 1].skipped
                    : 0;
    if (count == all && tree_count(n, TREE_SECOND) == 0)
        nodes_abandon(n);
    else
        tree_remove_range(n, TREE_FIRST, 0, count);
    return count;
}

void type_stream_remove(struct collection *c, struct stream_span span)
{
    CHECK(c->nodes.head.type == TYPE_STREAM);
    tree_remove_range(&c->nodes, TREE_FIRST, span.first, span.count);
}
