#include "types/rdb_value.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/status.h"
#include "types/hash_ttl.h"
#include "types/rdb_pack.h"
#include "types/rdb_stream.h"

#define SCORE_TEXT_MAX    255
#define MODULE_NAME_CHARS 9

enum { NODE_PLAIN = 1, NODE_PACKED };                              /* in RDB_LIST_LISTPACKS */
enum { SCORE_NAN = 253, SCORE_INFINITE, SCORE_NEGATIVE_INFINITE }; /* special length bytes */
enum { MODULE_END, MODULE_SIGNED, MODULE_UNSIGNED, MODULE_FLOAT, MODULE_DOUBLE, MODULE_STRING };
enum { ARRAY_STRING, ARRAY_INTEGER, ARRAY_DOUBLE, ARRAY_SHORT_STRING };

static const struct encoding {
    enum head_type type;
    enum pack_kind pack; /* 0: not packed; a count is followed by the elements */
    bool several;        /* a count is followed by that many packs */
    /* Each field has an expiry time, or 0. A hash keeps this encoding after its last TTL is
     * removed. */
    bool expiries;
} encodings[UINT8_MAX + 1] = {
    [RDB_LIST] = {.type = TYPE_LIST},
    [RDB_LIST_ZIPLIST] = {.type = TYPE_LIST, .pack = PACK_ZIPLIST},
    [RDB_LIST_ZIPLISTS] = {.type = TYPE_LIST, .pack = PACK_ZIPLIST, .several = true},
    [RDB_LIST_LISTPACKS] = {.type = TYPE_LIST, .pack = PACK_LISTPACK, .several = true},
    [RDB_SET] = {.type = TYPE_SET},
    [RDB_SET_INTSET] = {.type = TYPE_SET, .pack = PACK_INTSET},
    [RDB_SET_LISTPACK] = {.type = TYPE_SET, .pack = PACK_LISTPACK},
    [RDB_HASH] = {.type = TYPE_HASH},
    [RDB_HASH_ZIPLIST] = {.type = TYPE_HASH, .pack = PACK_ZIPLIST},
    [RDB_HASH_LISTPACK] = {.type = TYPE_HASH, .pack = PACK_LISTPACK},
    [RDB_HASH_TTLS_EARLY] = {.type = TYPE_HASH, .expiries = true},
    [RDB_HASH_TTLS] = {.type = TYPE_HASH, .expiries = true},
    [RDB_HASH_TTLS_LISTPACK_EARLY] = {.type = TYPE_HASH, .pack = PACK_LISTPACK, .expiries = true},
    [RDB_HASH_TTLS_LISTPACK] = {.type = TYPE_HASH, .pack = PACK_LISTPACK, .expiries = true},
    [RDB_ZSET] = {.type = TYPE_ZSET},
    [RDB_ZSET_TEXT] = {.type = TYPE_ZSET},
    [RDB_ZSET_ZIPLIST] = {.type = TYPE_ZSET, .pack = PACK_ZIPLIST},
    [RDB_ZSET_LISTPACK] = {.type = TYPE_ZSET, .pack = PACK_LISTPACK},
    [RDB_STREAM_1] = {.type = TYPE_STREAM},
    [RDB_STREAM_2] = {.type = TYPE_STREAM},
    [RDB_STREAM_3] = {.type = TYPE_STREAM},
    [RDB_STREAM_4] = {.type = TYPE_STREAM},
    [RDB_STREAM_5] = {.type = TYPE_STREAM},
};

enum head_type rdb_value_type(uint8_t rdb_type)
{
    return encodings[rdb_type].type;
}

void rdb_value_emit(struct rdb_value *v, struct piece piece)
{
    if (rdb_going(v->in))
        rdb_fail(v->in, v->visit(v->ctx, &piece), NULL);
}

void rdb_value_refuse(struct rdb_value *v, const char *what)
{
    snprintf(v->refusal, sizeof(v->refusal), "%s", what);
}

/* --- hashes, sets, lists and sorted sets --- */

static double parse_score(struct slice text)
{
    char copy[SCORE_TEXT_MAX + 1] = "", *end;
    if (text.len == 0 || text.len > SCORE_TEXT_MAX)
        return NAN;
    memcpy(copy, text.data, text.len);
    double score = strtod(copy, &end);
    return end == copy + text.len ? score : NAN;
}

static double read_score(struct rdb_in *in, uint8_t rdb_type)
{
    char text[SCORE_TEXT_MAX];
    double score;
    if (rdb_type == RDB_ZSET) {
        uint64_t bits = rdb_read_fixed(in, sizeof(bits));
        memcpy(&score, &bits, sizeof(score));
        return score;
    }
    uint64_t len = rdb_read_fixed(in, 1);
    if (len >= SCORE_NAN)
        return len == SCORE_NAN ? NAN : len == SCORE_INFINITE ? INFINITY : -INFINITY;
    rdb_read(in, text, len);
    return parse_score(slice_make(text, len));
}

static void emit_element(struct rdb_value *v, struct element element)
{
    rdb_require(v->in, !isnan(element.score), "a score is not a number");
    rdb_value_emit(v, (struct piece){PIECE_ELEMENT, .element = element});
}

/* Valkey allows later times than Redis and Torc. */
static uint64_t field_expiry(struct rdb_in *in, uint64_t ms)
{
    rdb_require(in, ms <= INT64_MAX, "a field's expiry is negative");
    return ms < HASH_TTL_MS_MAX ? ms : HASH_TTL_MS_MAX;
}

/* These three return the number of elements.
 *
 * Redis has a length before each field: 0 for no TTL, else 1 + the time since `first_ms`. Valkey
 * has an i64 after each value: the time, or -1. */
static uint64_t read_expiring_fields(struct rdb_value *v, uint64_t first_ms)
{
    BUFFER_AUTO struct buffer member = {0}, value = {0};
    struct rdb_in *in = v->in;
    bool valkey = in->version == RDB_VERSION_VALKEY;
    uint64_t count = rdb_read_length(in);
    for (uint64_t i = 0; i < count && in->status == 0; i++) {
        uint64_t since = valkey ? 0 : rdb_read_length(in);
        struct element element = {.member = rdb_read_string(in, &member)};
        element.value = rdb_read_string(in, &value);
        uint64_t ms = valkey ? rdb_read_fixed(in, 8) : first_ms + since - 1;
        if (valkey ? ms != UINT64_MAX : since != 0)
            element.expire_ms = field_expiry(in, ms > 0 ? ms : 1);
        emit_element(v, element);
    }
    return count;
}

static uint64_t read_elements(struct rdb_value *v, uint8_t rdb_type, uint64_t count)
{
    BUFFER_AUTO struct buffer member = {0}, value = {0};
    for (uint64_t i = 0; i < count && v->in->status == 0; i++) {
        struct element element = {.member = rdb_read_string(v->in, &member)};
        if (encodings[rdb_type].type == TYPE_HASH)
            element.value = rdb_read_string(v->in, &value);
        if (encodings[rdb_type].type == TYPE_ZSET)
            element.score = read_score(v->in, rdb_type);
        emit_element(v, element);
    }
    return count;
}

static uint64_t read_pack(struct rdb_value *v, const struct encoding *encoding)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct pack pack = pack_open(v->in, encoding->pack, rdb_read_string(v->in, &bytes));
    char digits[2][NUMBER_TEXT_MAX];
    uint64_t count = 0;
    for (; pack_more(&pack); count++) {
        struct element element = {.member = pack_word(&pack, digits[0])};
        if (encoding->type == TYPE_HASH)
            element.value = pack_word(&pack, digits[1]);
        if (encoding->type == TYPE_ZSET)
            element.score = parse_score(pack_word(&pack, digits[1]));
        if (encoding->expiries)
            element.expire_ms = field_expiry(v->in, (uint64_t)pack_integer(&pack));
        emit_element(v, element);
    }
    return count;
}

static void read_collection(struct rdb_value *v, uint8_t rdb_type)
{
    const struct encoding *encoding = &encodings[rdb_type];
    bool has_first = rdb_type == RDB_HASH_TTLS || rdb_type == RDB_HASH_TTLS_LISTPACK;
    uint64_t first_ms = has_first ? rdb_read_fixed(v->in, 8) : 1; /* the earliest expiry */
    uint64_t packs = encoding->several ? rdb_read_length(v->in) : encoding->pack != 0;
    uint64_t count = 0;
    if (encoding->pack == 0)
        count = encoding->expiries ? read_expiring_fields(v, first_ms)
                                   : read_elements(v, rdb_type, rdb_read_length(v->in));
    for (uint64_t i = 0; i < packs && v->in->status == 0; i++) {
        uint64_t node = rdb_type == RDB_LIST_LISTPACKS ? rdb_read_length(v->in) : NODE_PACKED;
        rdb_require(v->in, node == NODE_PLAIN || node == NODE_PACKED, "a list is malformed");
        count += node == NODE_PLAIN ? read_elements(v, rdb_type, 1) : read_pack(v, encoding);
    }
    if (count == 0)
        rdb_value_refuse(v, "an empty collection");
}

/* --- what Torc can't store --- */

static void skip_array(struct rdb_value *v)
{
    BUFFER_AUTO struct buffer ignored = {0};
    struct rdb_in *in = v->in;
    rdb_value_refuse(v, "an array");
    uint64_t left = rdb_read_length(in);
    if (rdb_read_length(in) != 0)
        rdb_read_length(in); /* the position of ARINSERT */
    for (; left > 0 && in->status == 0; left--) {
        rdb_read_length(in); /* the index */
        uint64_t kind = rdb_read_length(in);
        if (kind == ARRAY_INTEGER || kind == ARRAY_DOUBLE)
            rdb_read_fixed(in, 8);
        else if (rdb_require(in, kind <= ARRAY_SHORT_STRING, "an array is malformed"))
            rdb_read_string(in, &ignored);
    }
}

/* Each field begins with its kind. */
void rdb_value_skip_module_fields(struct rdb_in *in)
{
    BUFFER_AUTO struct buffer ignored = {0};
    for (uint64_t kind; (kind = rdb_read_length(in)) != MODULE_END;) {
        if (kind == MODULE_SIGNED || kind == MODULE_UNSIGNED)
            rdb_read_length(in);
        else if (kind == MODULE_FLOAT || kind == MODULE_DOUBLE)
            rdb_read_fixed(in, kind == MODULE_FLOAT ? 4 : 8);
        else if (rdb_require(in, kind == MODULE_STRING, "a module's data is malformed"))
            rdb_read_string(in, &ignored);
    }
}

/* The upper 54 bits of the id encode the name of the module type. */
static void skip_module(struct rdb_value *v)
{
    static const char chars[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    char name[MODULE_NAME_CHARS + 1] = "";
    uint64_t id = rdb_read_length(v->in);
    for (unsigned i = 0; i < MODULE_NAME_CHARS; i++)
        name[i] = chars[id >> (58 - 6 * i) & 63];
    snprintf(v->refusal, sizeof(v->refusal), "data of the module type %s", name);
    rdb_value_skip_module_fields(v->in);
}

void rdb_value_read(struct rdb_value *v, uint8_t rdb_type)
{
    BUFFER_AUTO struct buffer string = {0};
    bool known = v->in->version != RDB_VERSION_VALKEY || rdb_type <= RDB_HASH_TTLS_EARLY;
    enum head_type type = known ? encodings[rdb_type].type : 0;
    v->refusal[0] = '\0';
    if (rdb_type == RDB_STRING)
        rdb_value_emit(v, (struct piece){PIECE_STRING, .string = rdb_read_string(v->in, &string)});
    else if (type == TYPE_STREAM)
        rdb_stream_read(v, rdb_type);
    else if (type != 0)
        read_collection(v, rdb_type);
    else if (rdb_type == RDB_MODULE)
        skip_module(v);
    else if (known && rdb_type == RDB_ARRAY)
        skip_array(v);
    else
        rdb_fail(v->in, ST_VERSION, "a value has a type that Torc does not know");
}
