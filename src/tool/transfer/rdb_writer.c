#include "transfer/rdb_writer.h"

#include <stdlib.h>

#include "client/now.h"
#include "types/rdb_file.h"
#include "types/rdb_pack.h"
#include "types/rdb_stream.h"

#define WRITE_BYTES    ((size_t)256 << 10)
#define BODY_BYTES_MAX ((size_t)4 << 20)

/* A consumer and one of its pending entries. The id 0-0 only says that the consumer exists. */
struct claim {
    struct slice consumer;
    struct stream_id id;
};

static int write_out(struct rdb_writer *w, struct failure *failure)
{
    w->crc = rdb_crc(w->crc, buffer_slice(&w->out));
    int st = w->write(w->ctx, buffer_slice(&w->out), failure);
    buffer_clear(&w->out);
    return st;
}

/* --- streams, as drawn in types/rdb_stream.h --- */

static struct stream_id take_id(struct slice *row)
{
    struct stream_id id;
    return stream_id_parse(part_take_word(row), 0, &id) ? id : STREAM_ID_MIN;
}

static void add_entries(struct rdb_writer *w, struct slice rows)
{
    while (rows.len > 0) {
        struct stream_entry entries[RDB_STREAM_LISTPACK_ENTRIES];
        size_t count = 0;
        while (rows.len > 0 && count < RDB_STREAM_LISTPACK_ENTRIES) {
            struct slice row = part_take_word(&rows), word;
            struct stream_entry *entry = &entries[count++];
            struct stream_id id = take_id(&row);
            *entry = (struct stream_entry){.id = id, .bytes = row};
            for (; leaf_take_word(&row, &word); entry->words++)
                w->has_two_forms |= listpack_has_two_forms(word);
            if (w->length++ == 0)
                w->first = id;
        }
        rdb_stream_append_entries(&w->body, entries, count,
                                  w->version == RDB_VERSION_WRITTEN ? listpack_append_word
                                                                    : listpack_append_newer_word);
        w->count++;
    }
}

/* Takes the next row of w->rest, if it has this kind. */
static bool take_row(struct slice *rest, enum part_kind kind, struct slice *ret_row)
{
    if (rest->len == 0 || rest->data[0] != kind)
        return false;
    *rest = leaf_from(*rest, 1);
    return leaf_take_word(rest, ret_row);
}

/* Appends a count and what it counts. */
static void append_counted(struct buffer *out, uint64_t count, const struct buffer *items)
{
    rdb_append_length(out, count);
    buffer_append_slice(out, buffer_slice(items));
}

static int order_claims(const void *a, const void *b)
{
    const struct claim *x = a, *y = b;
    int order = slice_compare(x->consumer, y->consumer);
    return order != 0 ? order : stream_id_less(y->id, x->id) - stream_id_less(x->id, y->id);
}

static void append_consumers(struct buffer *out, struct claim *claims, size_t count)
{
    BUFFER_AUTO struct buffer consumers = {0}, ids = {0};
    uint64_t consumer_count = 0;
    if (count > 0)
        qsort(claims, count, sizeof(*claims), order_claims);
    for (size_t i = 0; i < count; i++) {
        if (!stream_id_equal(claims[i].id, STREAM_ID_MIN))
            stream_id_append(&ids, claims[i].id);
        if (i + 1 < count && slice_equal(claims[i].consumer, claims[i + 1].consumer))
            continue;
        rdb_append_string(&consumers, claims[i].consumer);
        buffer_append_u64(&consumers, wall_ms());
        append_counted(&consumers, ids.len / STREAM_ID_BYTES, &ids);
        buffer_clear(&ids);
        consumer_count++;
    }
    append_counted(out, consumer_count, &consumers);
}

static void append_group(struct buffer *out, struct slice row, struct slice *rest)
{
    BUFFER_AUTO struct buffer claims = {0}, pending = {0};
    uint64_t count = 0;
    rdb_append_string(out, part_take_word(&row));
    rdb_stream_append_id(out, take_id(&row));
    rdb_append_length(out, (uint64_t)part_take_number(&row));
    while (take_row(rest, PART_CONSUMERS, &row)) {
        part_take_word(&row); /* the group */
        const struct claim claim = {.consumer = part_take_word(&row)};
        buffer_append(&claims, &claim, sizeof(claim));
    }
    for (; take_row(rest, PART_PENDING, &row); count++) {
        part_take_word(&row);
        struct claim claim = {.id = take_id(&row)};
        claim.consumer = part_take_word(&row);
        buffer_append(&claims, &claim, sizeof(claim));
        stream_id_append(&pending, claim.id);
        buffer_append_u64(&pending, (uint64_t)part_take_number(&row));
        rdb_append_length(&pending, (uint64_t)part_take_number(&row));
    }
    append_counted(out, count, &pending);
    append_consumers(out, (void *)claims.data, claims.len / sizeof(struct claim));
}

static void append_stream_rest(struct rdb_writer *w)
{
    BUFFER_AUTO struct buffer groups = {0};
    struct slice rest = buffer_slice(&w->rest), row = {0};
    uint64_t count = 0;
    take_row(&rest, PART_COUNTERS, &row);
    rdb_append_length(&w->out, w->length);
    rdb_stream_append_id(&w->out, take_id(&row));
    rdb_stream_append_id(&w->out, w->first);
    uint64_t added = (uint64_t)part_take_number(&row);
    rdb_stream_append_id(&w->out, take_id(&row));
    rdb_append_length(&w->out, added);
    for (; take_row(&rest, PART_GROUPS, &row); count++)
        append_group(&groups, row, &rest);
    append_counted(&w->out, count, &groups);
}

/* --- field TTLs ---
 *
 *   Redis:   u64 base | n * (time - base + 1, or 0 | field | value)      The base is 1 here.
 *   Valkey:  n * (field | value | i64 time, or -1) */

static bool has_field_ttls(const struct entry_view *entry)
{
    for (struct slice rows = entry->value; entry->part.kind == PART_HASH && rows.len > 0;) {
        struct slice row = part_take_word(&rows);
        part_take_word(&row);
        part_take_word(&row);
        if (part_take_number(&row) != 0)
            return true;
    }
    return false;
}

static int refuse_field_ttls(struct slice key, struct failure *failure)
{
    struct sink_mark mark;
    sink_mark_key(&mark, key);
    return failure_set(failure, ST_UNSUPPORTED,
                       "key %s has field TTLs, which Redis and Valkey store differently: say "
                       "--target redis or --target valkey.",
                       mark.key);
}

static void add_field(struct rdb_writer *w, struct slice row)
{
    struct slice field = part_take_word(&row), value = part_take_word(&row);
    uint64_t at_ms = (uint64_t)part_take_number(&row);
    if (w->rdb_type == RDB_HASH_TTLS)
        rdb_append_length(&w->body, at_ms);
    rdb_append_string(&w->body, field);
    rdb_append_string(&w->body, value);
    if (w->rdb_type == RDB_HASH_TTLS_EARLY)
        buffer_append_u64(&w->body, at_ms != 0 ? at_ms : UINT64_MAX);
}

/* --- keys --- */

/* By the first part. Later parts of a hash may have TTLs. */
static uint8_t choose_type(const struct rdb_writer *w, const struct entry_view *entry)
{
    static const uint8_t plain[] = {[TYPE_HASH] = RDB_HASH,
                                    [TYPE_SET] = RDB_SET,
                                    [TYPE_LIST] = RDB_LIST,
                                    [TYPE_ZSET] = RDB_ZSET,
                                    [TYPE_STREAM] = RDB_STREAM_2};
    if (entry->part.kind == PART_HASH && w->version != RDB_VERSION_WRITTEN &&
        (entry->part.more || has_field_ttls(entry)))
        return w->version == RDB_VERSION_VALKEY ? RDB_HASH_TTLS_EARLY : RDB_HASH_TTLS;
    return plain[part_forms[entry->part.kind].type];
}

static void begin_collection(struct rdb_writer *w, const struct entry_view *entry)
{
    w->rdb_type = choose_type(w, entry);
    temp_file_close(&w->spilled);
    buffer_clear(&w->body);
    buffer_clear(&w->rest);
    w->count = w->length = 0;
    w->first = STREAM_ID_MIN;
}

static void add_row(struct rdb_writer *w, enum part_kind kind, struct slice row)
{
    if (part_forms[kind].type == TYPE_STREAM) {
        buffer_append_u8(&w->rest, (uint8_t)kind);
        leaf_append_word(&w->rest, row);
        return;
    }
    w->count++;
    if (kind == PART_HASH)
        add_field(w, row);
    else
        rdb_append_string(&w->body, part_take_word(&row));
    if (kind == PART_ZSET)
        buffer_append_u64(&w->body, part_take_score(&row));
}

static int end_collection(struct rdb_writer *w, const struct entry_view *entry,
                          struct failure *failure)
{
    int st = 0;
    rdb_file_append_key(&w->out, w->rdb_type, entry->key, entry->expires_at_ms);
    if (w->rdb_type == RDB_HASH_TTLS)
        buffer_append_u64(&w->out, 1);
    rdb_append_length(&w->out, w->count);
    for (uint64_t at = 0; st == 0 && at < w->spilled.bytes; at += WRITE_BYTES) {
        st = temp_file_read(&w->spilled, at, WRITE_BYTES, &w->out, failure);
        if (st == 0)
            st = write_out(w, failure);
    }
    buffer_append_slice(&w->out, buffer_slice(&w->body));
    if (w->rdb_type == RDB_STREAM_2)
        append_stream_rest(w);
    return st;
}

static int add_part(struct rdb_writer *w, const struct entry_view *entry, struct failure *failure)
{
    if (entry->part.number == 1)
        begin_collection(w, entry);
    if (w->rdb_type == RDB_HASH && has_field_ttls(entry))
        return refuse_field_ttls(entry->key, failure);
    if (entry->part.kind == PART_ENTRIES)
        add_entries(w, entry->value);
    else
        for (struct slice rows = entry->value; rows.len > 0;)
            add_row(w, entry->part.kind, part_take_word(&rows));
    if (!entry->part.more)
        return end_collection(w, entry, failure);
    if (w->body.len < BODY_BYTES_MAX)
        return 0;
    int st = temp_file_append(&w->spilled, buffer_slice(&w->body), failure);
    buffer_clear(&w->body);
    return st;
}

int rdb_writer_add(struct rdb_writer *w, const struct entry_view *entry, struct failure *failure)
{
    int st = 0;
    if (w->selected != w->database)
        rdb_file_append_database(&w->out, w->database);
    w->selected = w->database;
    if (entry->part.kind == PART_STRING) {
        rdb_file_append_key(&w->out, RDB_STRING, entry->key, entry->expires_at_ms);
        rdb_append_string(&w->out, entry->value);
    } else {
        st = add_part(w, entry, failure);
    }
    return st == 0 && w->out.len >= WRITE_BYTES ? write_out(w, failure) : st;
}

/* --- the file --- */

void rdb_writer_begin(struct rdb_writer *w, struct slice records)
{
    rdb_file_append_start(&w->out, w->version);
    buffer_append_slice(&w->out, records);
    rdb_file_append_database(&w->out, w->selected);
}

int rdb_writer_end(struct rdb_writer *w, struct failure *failure)
{
    rdb_file_append_end(&w->out, w->crc);
    return write_out(w, failure);
}

void rdb_writer_done(struct rdb_writer *w)
{
    temp_file_close(&w->spilled);
    buffer_free(&w->out);
    buffer_free(&w->body);
    buffer_free(&w->rest);
}
