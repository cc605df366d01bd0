#include "types/dump.h"

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "types/collection_load.h"
#include "types/hash_ttl.h"
#include "types/rdb_stream.h"

#define FOOTER_BYTES             10
#define VERSION_MAX_BEFORE_TYPES 12
#define VERSION_FIELD_TTLS       12                   /* Redis 7.4 */
#define UNPACKED_BYTES_MAX       ((uint64_t)64 << 20) /* total decompressed size of a collection */

/* --- DUMP --- */

static void seal(struct buffer *out, size_t start, uint16_t version)
{
    buffer_append_u16(out, version);
    buffer_append_u64(out, rdb_crc(0, slice_make(out->data + start, out->len - start)));
}

void dump_seal(struct buffer *out, size_t start)
{
    seal(out, start, RDB_VERSION_WRITTEN);
}

void dump_encode(struct buffer *out, struct slice value)
{
    size_t start = out->len;
    buffer_append_u8(out, RDB_STRING);
    rdb_append_string(out, value);
    dump_seal(out, start);
}

static void append_elements(struct buffer *out, struct collection *c, size_t bytes_max)
{
    struct collection_walk walk;
    struct element element;
    uint64_t bits;
    const struct head *head = &c->nodes.head;
    if (head_has_ttls(head))
        buffer_append_u64(out, head_first_ms(head));
    rdb_append_length(out, hash_ttl_live_count(c));
    collection_walk(c, 0, UINT64_MAX, false, &walk);
    while (out->len <= bytes_max && collection_next(&walk, &element)) {
        if (head_has_ttls(head)) {
            uint64_t ms = hash_ttl_get(&c->nodes, element.member);
            rdb_append_length(out, ms != 0 ? ms - head_first_ms(head) + 1 : 0);
        }
        rdb_append_string(out, element.member);
        if (c->nodes.head.type == TYPE_HASH)
            rdb_append_string(out, element.value);
        if (c->nodes.head.type == TYPE_ZSET) {
            memcpy(&bits, &element.score, sizeof(bits));
            buffer_append_u64(out, bits);
        }
    }
}

bool dump_encode_collection(struct buffer *out, struct collection *c, size_t bytes_max)
{
    static const uint8_t rdb_types[] = {[TYPE_HASH] = RDB_HASH,
                                        [TYPE_SET] = RDB_SET,
                                        [TYPE_LIST] = RDB_LIST,
                                        [TYPE_ZSET] = RDB_ZSET,
                                        [TYPE_STREAM] = RDB_STREAM_2};
    size_t start = out->len;
    bool ttls = head_has_ttls(&c->nodes.head);
    buffer_append_u8(out, ttls ? RDB_HASH_TTLS : rdb_types[c->nodes.head.type]);
    (c->nodes.head.type == TYPE_STREAM ? rdb_stream_append : append_elements)(out, c, bytes_max);
    if (out->len + FOOTER_BYTES > bytes_max)
        return false;
    seal(out, start, ttls ? VERSION_FIELD_TTLS : RDB_VERSION_WRITTEN);
    return true;
}

/* --- RESTORE --- */

static struct rdb_in open_payload(struct slice payload)
{
    if (payload.len < FOOTER_BYTES)
        return (struct rdb_in){.status = ST_PROTOCOL};
    size_t len = payload.len - FOOTER_BYTES;
    return (struct rdb_in){.ready = slice_make(payload.data, len),
                           .version = bytes_get_u16(payload.data + len)};
}

enum head_type dump_type(struct slice payload)
{
    return payload.len > FOOTER_BYTES ? rdb_value_type(payload.data[0]) : 0;
}

bool dump_needs_types(struct slice payload)
{
    unsigned version = open_payload(payload).version;
    return payload.len > FOOTER_BYTES && rdb_version_is_known(version) &&
           (payload.data[0] != RDB_STRING || version > VERSION_MAX_BEFORE_TYPES);
}

static void add_entry(struct collection *c, struct stream_entry entry)
{
    if (entry.words > ELEMENT_BYTES_MAX) { /* bounds the allocation below */
        nodes_fail(&c->nodes, ST_RANGE, 0);
        return;
    }
    MEM_AUTO struct slice *words = mem_alloc(entry.words * sizeof(*words));
    for (uint64_t i = 0; i < entry.words; i++)
        CHECK(stream_entry_take(&entry, &words[i]));
    type_stream_append(c, entry.id, words, entry.words);
}

/* Returns false for a duplicate. */
static bool add_piece(struct collection_load *load, const struct piece *piece)
{
    struct collection *c = load->to;
    switch (piece->kind) {
    case PIECE_ELEMENT:
        collection_load_add(load, &piece->element);
        return !load->repeated;
    case PIECE_ENTRY:
        add_entry(c, piece->entry);
        return true;
    case PIECE_COUNTERS:
        type_stream_set_counters(c, piece->counters);
        return true;
    case PIECE_GROUP:
        return stream_group_put(c, piece->group);
    case PIECE_CONSUMER:
        return stream_consumer_put(c, piece->group_name, piece->consumer);
    default:
        CHECK(piece->kind == PIECE_PENDING);
        return stream_pending_put(c, piece->group_name, piece->pending);
    }
}

static int on_piece(void *ctx, const struct piece *piece)
{
    struct collection_load *load = ctx;
    bool is_new = add_piece(load, piece);
    if (load->to->nodes.rows->status != 0)
        return ST_AGAIN;
    return is_new ? 0 : ST_CORRUPT;
}

int dump_decode(struct slice payload, struct dump_target *to)
{
    struct rdb_in in = open_payload(payload);
    struct collection_load load = {.to = to->collection};
    struct rdb_value value = {.in = &in, .visit = on_piece, .ctx = &load};
    if (in.status != 0 || !rdb_version_is_known(in.version) ||
        (to->as_before_types && in.version > VERSION_MAX_BEFORE_TYPES) ||
        bytes_get_u64(payload.data + payload.len - 8) !=
            rdb_crc(0, slice_make(payload.data, payload.len - 8)))
        return ST_PROTOCOL;
    uint8_t rdb_type = (uint8_t)rdb_read_fixed(&in, 1);
    if (to->as_before_types && rdb_type != RDB_STRING)
        return ST_UNSUPPORTED;
    in.string_bytes_max = rdb_type == RDB_STRING ? to->string_bytes_max : UNPACKED_BYTES_MAX;
    in.going = to->going;
    in.ctx = to->ctx;
    in.unpack_bytes_left = in.string_bytes_max;
    if (rdb_type == RDB_STRING)
        rdb_read_string(&in, to->string);
    else
        rdb_value_read(&value, rdb_type);
    if (!collection_load_flush(&load))
        return ST_AGAIN;
    if (!rdb_require(&in, in.ready.len == 0 && !load.repeated, NULL))
        return in.status == ST_VERSION ? ST_CORRUPT : in.status;
    memcpy(to->refusal, value.refusal, sizeof(to->refusal));
    return value.refusal[0] != '\0' ? ST_UNSUPPORTED : 0;
}
