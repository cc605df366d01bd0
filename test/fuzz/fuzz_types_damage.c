/* Damaged heads and nodes. The input is a type, a size, and steps of four bytes. A step damages a
 * row, makes rows cold, or runs an operation. Nothing may crash or loop, and a range must be as
 * long as its count says unless the run fails. An undamaged collection must stay sound. */
#include "base/number.h"
#include "base/splice.h"
#include "types/fake_rows.h"
#include "types/hash_ttl.h"
#include "types/sample.h"
#include "types/type_hash.h"
#include "types/type_list.h"
#include "types/type_set.h"
#include "types/type_stream_groups.h"
#include "types/type_zset.h"
#include "types/verify.h"

#define STEPS_MAX 64

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool with_ttls; /* the input is for a hash whose fields expire */

static void change_stream(struct collection *c, struct slice word, uint8_t number, bool adds)
{
    struct slice group = slice_make("gg", 1 + number % 2), consumer = slice_make("cc", number % 3);
    struct stream_id id = {number, 0}, next = type_stream_counters(c).last;
    if (adds) {
        if (stream_id_next(&next))
            type_stream_append(c, stream_id_max(id, next), (struct slice[]){word, word}, 2);
        stream_group_put(c, (struct stream_group){group, id, number});
        stream_consumer_put(c, group, (struct stream_consumer){consumer, number});
        id.ms /= 4; /* so that consumers take entries from one another */
        stream_pending_put(c, group, (struct stream_pending){id, consumer, number, 1});
    } else if (number % 64 == 63) {
        stream_group_remove(c, group);
    } else if (number % 16 == 14) {
        stream_consumer_remove(c, group, consumer);
    } else {
        type_stream_delete(c, id);
        stream_pending_remove(c, group, id);
    }
}

/* Reads a range of entries, and all groups. */
static void read_stream(struct collection *c, struct stream_range range, bool reverse)
{
    BUFFER_AUTO struct buffer copy = {0};
    struct stream_span span = type_stream_span(c, range);
    struct collection_walk entries;
    struct stream_walk groups, consumers, owned;
    struct stream_entry entry;
    struct stream_group group;
    struct stream_consumer consumer;
    struct stream_pending pending;
    struct slice word;
    collection_walk(c, span.first, span.count, reverse, &entries);
    for (; type_stream_next(&entries, &entry); span.count--) {
        for (; stream_entry_take(&entry, &word); entry.words--)
            buffer_append_slice(&copy, word);
        CHECK(entry.words == 0);
    }
    CHECK(span.count == 0 || c->nodes.rows->status != 0);
    for (stream_group_walk(c, &groups); stream_group_next(&groups, &group);) {
        stream_consumer_walk(c, group.name, &consumers);
        while (stream_consumer_next(&consumers, &consumer)) {
            uint64_t left = stream_pending_walk(
                c, stream_pending_all(group.name, reverse ? NULL : &consumer.name), &owned);
            for (; stream_pending_next(&owned, &pending); left--)
                buffer_append_slice(&copy, pending.consumer);
            CHECK(left == 0 || c->nodes.rows->status != 0);
        }
    }
}

static void change(struct collection *c, uint8_t number, uint8_t other, bool adds)
{
    char bytes[100] = {0};
    size_t digits = number_format_u64(bytes, number);
    struct slice member = slice_make(bytes, number % 32 == 31 ? sizeof(bytes) : digits);
    enum head_type type = c->nodes.head.type;
    if (type == TYPE_STREAM)
        change_stream(c, member, number, adds);
    else if (type == TYPE_HASH && adds)
        type_hash_put(c, member, slice_make(bytes, other % 40), with_ttls ? other : 0);
    else if (type == TYPE_HASH)
        type_hash_remove(c, member);
    else if (type == TYPE_SET)
        (adds ? type_set_add : type_set_remove)(c, member);
    else if (type == TYPE_ZSET && adds)
        type_zset_set(c, member, other % 16);
    else if (type == TYPE_ZSET)
        type_zset_remove(c, member);
    else if (!adds)
        type_list_remove(c, member, other % 3 == 0 ? UINT64_MAX : 1, other % 2);
    else if (other % 8 == 7)
        type_list_set(c, other / 8, member);
    else
        type_list_insert(c, other % (collection_count(c) + 1), member);
}

static uint64_t drain(struct collection_walk *walk)
{
    BUFFER_AUTO struct buffer copy = {0}; /* so that the sanitizer sees all bytes read */
    struct element element;
    uint64_t count = 0;
    for (; collection_next(walk, &element); count++) {
        buffer_append_slice(&copy, element.member);
        buffer_append_slice(&copy, element.value);
    }
    return count;
}

static void operate(struct collection *c, uint8_t kind, uint8_t a, uint8_t b)
{
    struct tree_rows *rows = c->nodes.rows;
    struct collection_walk walk;
    struct element element;
    rows->now_ms = with_ttls ? b : 0;
    if (kind < 2) {
        for (unsigned i = 0; i <= b % 16; i++)
            change(c, (uint8_t)(a + i), b, kind == 0);
    } else if (kind == 2 && c->nodes.head.type == TYPE_STREAM) {
        type_stream_trim(c, a, b % 2);
    } else if (kind < 6 && c->nodes.head.type == TYPE_STREAM) {
        read_stream(c, (struct stream_range){{a, 0}, {b, 0}}, kind == 3);
    } else if (kind == 2 && with_ttls) {
        hash_ttl_purge(c);
    } else if (kind == 2) {
        collection_remove(c, a, b);
    } else if (kind == 3) {
        collection_walk(c, 0, UINT64_MAX, a % 2, &walk);
        CHECK(drain(&walk) == collection_count(c) || with_ttls || rows->status != 0);
    } else if (kind == 4 && c->nodes.head.type != TYPE_LIST) {
        uint64_t cursor = (uint64_t)a << 24, next = collection_scan(c, cursor, 1u + b, &walk);
        CHECK(next == 0 || next > cursor);
        drain(&walk);
    } else if (kind == 5) {
        SAMPLE_AUTO struct sample sample;
        sample_begin(&sample, c, a, true);
        while (sample_next(&sample, &element))
            continue;
        if (!with_ttls)
            sample_remove(&sample);
    } else {
        COLLECTION_AUTO struct collection copy;
        collection_open(&copy, rows, NULL, c->nodes.head.type, NULL);
        collection_copy(&copy, c);
    }
}

/* Returns the value of the head or of a node, selected by `number`. */
static struct buffer *pick(struct fake *f, unsigned number)
{
    struct buffer *value = &f->head;
    struct slice key;
    size_t at = 0;
    for (number %= map_count(f->nodes) + 1; number > 0; number--)
        value = &fake_next(f, &at, &key)->value;
    return value;
}

static void damage(struct fake *f, uint8_t kind, const uint8_t *step)
{
    struct buffer *value = pick(f, step[1]), *other = pick(f, step[2]);
    if (kind == 0) {
        value->len = step[2] % (value->len + 1);
    } else if (kind == 1 && other != value) {
        buffer_clear(value);
        buffer_append_slice(value, buffer_slice(other));
    } else if (value->len > 0) {
        uint8_t *byte = &value->data[step[2] % value->len];
        *byte = kind == 2 ? step[3] : (uint8_t)(*byte + step[3] % 5 - 2);
    }
}

/* Decodes the raw input as a head, and as a splice onto itself. */
static void decode(struct slice bytes)
{
    BUFFER_AUTO struct buffer out = {0};
    struct splice splice;
    struct head head;
    if (head_decode(bytes, &head) == 0) {
        head_encode(&out, &head);
        CHECK(slice_equal(buffer_slice(&out), bytes));
    }
    buffer_clear(&out);
    if (splice_decode(bytes, &splice) == 0 && splice_apply(&out, bytes, &splice) == 0)
        CHECK(out.len == bytes.len - splice.removed + splice.added.len);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    decode(slice_make(data, size));
    if (size < 2)
        return 0;
    enum head_type type = data[0] == 'X' ? TYPE_STREAM : TYPE_HASH + data[0] % 4;
    struct fake f = fake_make(TREE_SIZES_TINY, 1);
    struct collection c;
    bool damaged = false;
    with_ttls = data[0] == 'T';
    fake_open(&f, type, &c);
    for (unsigned i = 0; i < data[1]; i++)
        change(&c, (uint8_t)i, (uint8_t)(i * 8), true);
    CHECK(fake_commit(&f, &c) == 0);

    for (size_t at = 2; at + 4 <= size && at < STEPS_MAX * 4; at += 4) {
        const uint8_t *step = data + at;
        uint8_t kind = step[0] % 12;
        if (kind == 11) {
            fake_chill(&f, &f.prng, step[1] % 64);
        } else if (kind >= 7) {
            damage(&f, kind - 7, step);
            damaged = true;
        } else {
            fake_open(&f, type, &c);
            operate(&c, kind, step[1], step[2]);
            if (step[3] >= 128) /* a second operation in this run, even if the first failed */
                operate(&c, step[3] % 7, step[2], step[1]);
            int st = fake_commit(&f, &c);
            CHECK(damaged || st == 0 || st == ST_COLD);
            fake_fetch(&f);
        }
    }

    fake_chill(&f, NULL, 0);
    fake_open(&f, type, &c);
    const char *fault = verify_collection(&c, c.nodes.head.nodes);
    CHECK(damaged || fault == NULL);
    collection_close(&c);
    fake_free(&f);
    return 0;
}
