/* Decodes one value of RDB, in any encoding of Redis 6 to 8 and Valkey, into pieces. It holds one
 * string of the input at a time, and the pending ids of one consumer group.
 *
 * A string is one piece. A hash, set, list or sorted set is one element or more; no score is NaN,
 * but a member may come twice. A stream is its entries with ascending ids, then its counters, then
 * each group with its consumers, each followed by its pending entries. */
#pragma once

#include "types/rdb_bytes.h"
#include "types/type_stream_groups.h"

/* The byte before a value. */
enum rdb_type {
    RDB_STRING = 0,
    RDB_LIST = 1,
    RDB_SET = 2,
    RDB_ZSET_TEXT = 3,
    RDB_HASH = 4,
    RDB_ZSET = 5,
    RDB_MODULE = 7,
    RDB_LIST_ZIPLIST = 10,
    RDB_SET_INTSET = 11,
    RDB_ZSET_ZIPLIST = 12,
    RDB_HASH_ZIPLIST = 13,
    RDB_LIST_ZIPLISTS = 14,
    RDB_STREAM_1 = 15,
    RDB_HASH_LISTPACK = 16,
    RDB_ZSET_LISTPACK = 17,
    RDB_LIST_LISTPACKS = 18,
    RDB_STREAM_2 = 19, /* adds the counters */
    RDB_SET_LISTPACK = 20,
    RDB_STREAM_3 = 21,        /* adds when a consumer was active */
    RDB_HASH_TTLS_EARLY = 22, /* Valkey has another layout under this number */
    RDB_HASH_TTLS_LISTPACK_EARLY = 23,
    RDB_HASH_TTLS = 24,
    RDB_HASH_TTLS_LISTPACK = 25,
    RDB_STREAM_4 = 26, /* adds idempotent producers */
    RDB_STREAM_5 = 27, /* adds pending entries without a consumer */
    RDB_ARRAY = 28,
};

enum piece_kind {
    PIECE_STRING,
    PIECE_ELEMENT,
    PIECE_ENTRY,
    PIECE_COUNTERS,
    PIECE_GROUP,
    PIECE_CONSUMER,
    PIECE_PENDING,
};

/* A piece's slices are valid only during the visit() call. */
struct piece {
    enum piece_kind kind;
    struct slice group_name; /* for PIECE_CONSUMER and PIECE_PENDING */
    union {
        struct slice string;
        struct element element;
        struct stream_entry entry;
        struct stream_counters counters;
        struct stream_group group;
        struct stream_consumer consumer;
        struct stream_pending pending;
    };
};

#define RDB_REFUSAL_BYTES 80

struct rdb_value {
    struct rdb_in *in;
    int (*visit)(void *ctx, const struct piece *piece); /* a nonzero result aborts the read */
    void *ctx;
    /* Describes a value that Torc can't store, such as "an array"; otherwise "". Such
     * a value is still read to its end, and the caller must discard the pieces it received. */
    char refusal[RDB_REFUSAL_BYTES];
};

/* Returns 0 for a string, and for types that Torc can't store. */
enum head_type rdb_value_type(uint8_t rdb_type);
/* An unknown type fails with ST_VERSION. */
void rdb_value_read(struct rdb_value *v, uint8_t rdb_type);

/* --- for rdb_stream.c and rdb_file.c --- */

void rdb_value_skip_module_fields(struct rdb_in *in);
void rdb_value_emit(struct rdb_value *v, struct piece piece);
void rdb_value_refuse(struct rdb_value *v, const char *what);
