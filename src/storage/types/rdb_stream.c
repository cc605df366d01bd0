#include "types/rdb_stream.h"

#include <stdlib.h>

#include "types/rdb_pack.h"

#define ENTRY_HEAD_ITEMS 3 /* flags and id */

enum { ENTRY_DELETED = 1, ENTRY_HAS_COMMON_FIELDS = 2 };

struct reader {
    struct rdb_value *value;
    struct rdb_in *in;
    uint8_t rdb_type;
    uint64_t length;      /* entries so far */
    struct stream_id top; /* id of the last entry read */
};

/* A group's pending entry, buffered until the consumer that owns it is read. */
struct delivery {
    struct stream_id id;
    uint64_t delivered_ms, deliveries;
    bool owned;
};

/* --- reading entries --- */

static bool require(struct reader *r, bool holds)
{
    return rdb_require(r->in, holds, "a stream is malformed");
}

static void copy_word(struct pack *from, struct buffer *words)
{
    char digits[NUMBER_TEXT_MAX];
    leaf_append_word(words, pack_word(from, digits));
}

/* `common` is a cursor positioned at the listpack's count of common fields. */
static void read_entry(struct reader *r, struct pack *pack, struct pack common, struct stream_id id,
                       struct buffer *words)
{
    int64_t flags = pack_integer(pack);
    bool shares = flags & ENTRY_HAS_COMMON_FIELDS;
    struct pack *fields = shares ? &common : pack;
    id.ms += (uint64_t)pack_integer(pack);
    id.seq += (uint64_t)pack_integer(pack);
    uint64_t count = (uint64_t)pack_integer(fields);
    buffer_clear(words);
    for (uint64_t i = 0; i < count && r->in->status == 0; i++) {
        char digits[NUMBER_TEXT_MAX];
        struct slice field = pack_word(fields, digits);
        if (!(flags & ENTRY_DELETED)) /* needlessly copying common fields could be slow */
            leaf_append_word(words, field);
        copy_word(pack, words);
    }
    uint64_t items = ENTRY_HEAD_ITEMS + (shares ? count : 1 + 2 * count);
    if (!require(r, (uint64_t)pack_integer(pack) == items && count > 0) || (flags & ENTRY_DELETED))
        return;
    rdb_require(r->in, stream_id_less(r->top, id), "the ids of a stream do not ascend");
    r->top = id;
    r->length++;
    rdb_value_emit(r->value,
                   (struct piece){PIECE_ENTRY, .entry = {id, 2 * count, buffer_slice(words)}});
}

static void read_listpack(struct reader *r)
{
    BUFFER_AUTO struct buffer bytes = {0}, words = {0};
    char digits[NUMBER_TEXT_MAX];
    struct stream_id base = {0};
    struct slice raw = rdb_read_string(r->in, &bytes);
    require(r, stream_id_take(&raw, &base) && raw.len == 0);
    struct pack pack = pack_open(r->in, PACK_LISTPACK, rdb_read_string(r->in, &bytes));
    uint64_t length = r->length + (uint64_t)pack_integer(&pack);
    pack_integer(&pack); /* deleted entries */
    const struct pack common = pack;
    for (int64_t left = pack_integer(&pack); left > 0 && r->in->status == 0; left--)
        pack_word(&pack, digits);
    require(r, pack_integer(&pack) == 0);
    while (pack_more(&pack))
        read_entry(r, &pack, common, base, &words);
    require(r, r->length == length);
}

static struct stream_id read_id(struct rdb_in *in)
{
    uint64_t ms = rdb_read_length(in);
    return (struct stream_id){ms, rdb_read_length(in)};
}

static void read_counters(struct reader *r)
{
    require(r, rdb_read_length(r->in) == r->length);
    struct stream_counters counters = {.added = r->length, .last = read_id(r->in)};
    if (r->rdb_type >= RDB_STREAM_2) {
        read_id(r->in); /* skip the first entry's id */
        counters.max_deleted = read_id(r->in);
        counters.added = rdb_read_length(r->in);
    }
    require(r, !stream_id_less(counters.last, r->top) && counters.added >= r->length &&
                   counters.added <= INT64_MAX);
    rdb_value_emit(r->value, (struct piece){PIECE_COUNTERS, .counters = counters});
}

/* --- reading groups --- */

static struct stream_id read_raw_id(struct rdb_in *in)
{
    uint8_t raw[STREAM_ID_BYTES];
    rdb_read(in, raw, sizeof(raw));
    return (struct stream_id){bytes_get_be64(raw), bytes_get_be64(raw + 8)};
}

static uint64_t read_time(struct rdb_in *in)
{
    uint64_t ms = rdb_read_fixed(in, 8);
    return ms <= INT64_MAX ? ms : 0;
}

static void read_deliveries(struct reader *r, struct buffer *all)
{
    struct stream_id previous = {0};
    for (uint64_t left = rdb_read_length(r->in); left > 0 && r->in->status == 0; left--) {
        struct delivery delivery = {.id = read_raw_id(r->in)};
        delivery.delivered_ms = read_time(r->in);
        delivery.deliveries = rdb_read_length(r->in);
        require(r, stream_id_less(previous, delivery.id) && delivery.deliveries <= INT64_MAX);
        previous = delivery.id;
        buffer_append(all, &delivery, sizeof(delivery));
    }
}

static int compare_delivery(const void *key, const void *item)
{
    struct stream_id a = *(const struct stream_id *)key, b = ((const struct delivery *)item)->id;
    return stream_id_less(b, a) - stream_id_less(a, b);
}

/* Returns how many deliveries the consumer owns. */
static uint64_t read_consumer(struct reader *r, struct slice group, struct buffer *deliveries)
{
    BUFFER_AUTO struct buffer name = {0};
    struct stream_consumer consumer = {.name = rdb_read_string(r->in, &name)};
    size_t all = deliveries->len / sizeof(struct delivery);
    consumer.seen_ms = read_time(r->in);
    if (r->rdb_type >= RDB_STREAM_3)
        read_time(r->in);
    rdb_value_emit(r->value, (struct piece){PIECE_CONSUMER, group, .consumer = consumer});
    uint64_t count = rdb_read_length(r->in);
    for (uint64_t i = 0; i < count && require(r, count <= all) && deliveries->data != NULL; i++) {
        struct stream_id id = read_raw_id(r->in);
        struct delivery *d = bsearch(&id, deliveries->data, all, sizeof(*d), compare_delivery);
        if (d == NULL || d->owned)
            return require(r, false);
        d->owned = true;
        const struct stream_pending pending = {id, consumer.name, d->delivered_ms, d->deliveries};
        rdb_value_emit(r->value, (struct piece){PIECE_PENDING, group, .pending = pending});
    }
    return count;
}

static void read_group(struct reader *r)
{
    BUFFER_AUTO struct buffer name = {0}, deliveries = {0};
    struct stream_group group = {.name = rdb_read_string(r->in, &name)};
    uint64_t named = 0;
    group.last = read_id(r->in);
    group.read = r->rdb_type >= RDB_STREAM_2 ? rdb_read_length(r->in) : STREAM_UNKNOWN;
    require(r, group.read <= INT64_MAX || group.read == STREAM_UNKNOWN);
    rdb_value_emit(r->value, (struct piece){PIECE_GROUP, .group = group});
    read_deliveries(r, &deliveries);
    for (uint64_t left = rdb_read_length(r->in); left > 0 && r->in->status == 0; left--)
        named += read_consumer(r, group.name, &deliveries);
    uint64_t released = r->rdb_type >= RDB_STREAM_5 ? rdb_read_length(r->in) : 0;
    for (; released > 0 && r->in->status == 0; released--, named++) {
        read_raw_id(r->in);
        rdb_value_refuse(r->value, "a stream with entries that XNACK has released");
    }
    require(r, named == deliveries.len / sizeof(struct delivery));
}

static void skip_producers(struct reader *r)
{
    BUFFER_AUTO struct buffer ignored = {0};
    rdb_read_length(r->in);
    rdb_read_length(r->in);
    for (uint64_t left = rdb_read_length(r->in); left > 0 && r->in->status == 0; left--) {
        rdb_read_string(r->in, &ignored);
        for (uint64_t ids = rdb_read_length(r->in); ids > 0 && r->in->status == 0; ids--) {
            rdb_read_string(r->in, &ignored);
            read_id(r->in);
            rdb_value_refuse(r->value, "a stream with idempotent producers (IDMP)");
        }
    }
    rdb_read_length(r->in);
    rdb_read_length(r->in);
}

void rdb_stream_read(struct rdb_value *v, uint8_t rdb_type)
{
    struct reader r = {.value = v, .in = v->in, .rdb_type = rdb_type};
    for (uint64_t left = rdb_read_length(r.in); left > 0 && r.in->status == 0; left--)
        read_listpack(&r);
    read_counters(&r);
    for (uint64_t left = rdb_read_length(r.in); left > 0 && r.in->status == 0; left--)
        read_group(&r);
    if (rdb_type >= RDB_STREAM_4)
        skip_producers(&r);
}

/* --- writing --- */

void rdb_stream_append_id(struct buffer *out, struct stream_id id)
{
    rdb_append_length(out, id.ms);
    rdb_append_length(out, id.seq);
}

/* Returns the number of items. */
static uint64_t append_entry(struct buffer *items, struct stream_id base, struct stream_entry entry,
                             listpack_word_writer append_word)
{
    uint64_t count = ENTRY_HEAD_ITEMS + 1 + entry.words;
    listpack_append_integer(items, 0);
    listpack_append_integer(items, (int64_t)(entry.id.ms - base.ms));
    listpack_append_integer(items, (int64_t)(entry.id.seq - base.seq));
    listpack_append_integer(items, (int64_t)entry.words / 2);
    for (struct slice word; stream_entry_take(&entry, &word);)
        append_word(items, word);
    listpack_append_integer(items, (int64_t)count);
    return count + 1;
}

/* The listpack has no common fields. Returns the number of items. */
static uint64_t begin_listpack(struct buffer *items, uint64_t entries)
{
    const int64_t header[] = {(int64_t)entries, 0, 0, 0};
    uint64_t count = 0;
    for (; count < sizeof(header) / sizeof(header[0]); count++)
        listpack_append_integer(items, header[count]);
    return count;
}

static void end_listpack(struct buffer *out, struct stream_id base, const struct buffer *items,
                         uint64_t count)
{
    rdb_append_length(out, STREAM_ID_BYTES);
    stream_id_append(out, base);
    listpack_finish(out, buffer_slice(items), count);
}

void rdb_stream_append_entries(struct buffer *out, const struct stream_entry *entries, size_t count,
                               listpack_word_writer append_word)
{
    BUFFER_AUTO struct buffer items = {0};
    uint64_t item_count = begin_listpack(&items, count);
    for (size_t i = 0; i < count; i++)
        item_count += append_entry(&items, entries[0].id, entries[i], append_word);
    end_listpack(out, entries[0].id, &items, item_count);
}

/* Returns false if the walk fails. */
static bool append_listpack(struct buffer *out, struct collection_walk *walk, uint64_t entries,
                            size_t bytes_max)
{
    BUFFER_AUTO struct buffer items = {0};
    struct stream_id base = {0};
    struct stream_entry entry;
    uint64_t count = begin_listpack(&items, entries);
    for (uint64_t i = 0; i < entries && items.len <= bytes_max; i++) {
        if (!type_stream_next(walk, &entry))
            return false;
        base = i == 0 ? entry.id : base;
        count += append_entry(&items, base, entry, listpack_append_word);
    }
    end_listpack(out, base, &items, count);
    return true;
}

static void append_group(struct buffer *out, struct collection *c, struct stream_group group,
                         size_t bytes_max)
{
    struct stream_walk consumers, walk;
    struct stream_consumer consumer;
    struct stream_pending pending;
    rdb_append_string(out, group.name);
    rdb_stream_append_id(out, group.last);
    rdb_append_length(out, group.read);
    rdb_append_length(out, stream_pending_walk(c, stream_pending_all(group.name, NULL), &walk));
    while (out->len <= bytes_max && stream_pending_next(&walk, &pending)) {
        stream_id_append(out, pending.id);
        buffer_append_u64(out, pending.delivered_ms);
        rdb_append_length(out, pending.deliveries);
    }
    rdb_append_length(out, stream_consumer_walk(c, group.name, &consumers));
    while (out->len <= bytes_max && stream_consumer_next(&consumers, &consumer)) {
        rdb_append_string(out, consumer.name);
        buffer_append_u64(out, consumer.seen_ms);
        rdb_append_length(
            out, stream_pending_walk(c, stream_pending_all(group.name, &consumer.name), &walk));
        while (stream_pending_next(&walk, &pending))
            stream_id_append(out, pending.id);
    }
}

void rdb_stream_append(struct buffer *out, struct collection *c, size_t bytes_max)
{
    struct stream_counters counters = type_stream_counters(c);
    uint64_t length = collection_count(c);
    struct collection_walk entries;
    struct stream_walk groups;
    struct stream_group group;
    rdb_append_length(out,
                      (length + RDB_STREAM_LISTPACK_ENTRIES - 1) / RDB_STREAM_LISTPACK_ENTRIES);
    collection_walk(c, 0, length, false, &entries);
    for (uint64_t done = 0; done < length && out->len <= bytes_max;
         done += RDB_STREAM_LISTPACK_ENTRIES) {
        uint64_t count = length - done < RDB_STREAM_LISTPACK_ENTRIES ? length - done
                                                                     : RDB_STREAM_LISTPACK_ENTRIES;
        if (!append_listpack(out, &entries, count, bytes_max))
            break;
    }
    rdb_append_length(out, length);
    rdb_stream_append_id(out, counters.last);
    rdb_stream_append_id(out, type_stream_first_id(c));
    rdb_stream_append_id(out, counters.max_deleted);
    rdb_append_length(out, counters.added);
    rdb_append_length(out, stream_group_walk(c, &groups));
    while (out->len <= bytes_max && stream_group_next(&groups, &group))
        append_group(out, c, group, bytes_max);
}
