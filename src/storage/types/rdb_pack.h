/* The three arrays that RDB keeps inside strings. Numbers are little endian unless marked.
 *
 *   intset:    u32 width | u32 count | integers of that width
 *   ziplist:   u32 bytes | u32 offset of the last item | u16 count | items | 0xff
 *     item:    length of the item before (u8, or 0xfe u32) | word
 *     word:    00xxxxxx, 01xxxxxx xxxxxxxx or 0x80 be32, then that many bytes
 *              | 0xfe i8 | 0xc0 i16 | 0xf0 i24 | 0xd0 i32 | 0xe0 i64 | 0xf1 + (0 to 12)
 *   listpack:  u32 bytes | u16 count | items | 0xff
 *     item:    word | the word's length, seven bits a byte, the highest first
 *     word:    10xxxxxx, 1110xxxx xxxxxxxx or 0xf0 u32, then that many bytes
 *              | 0xxxxxxx | 110xxxxx xxxxxxxx | 0xf1 i16 | 0xf2 i24 | 0xf3 i32 | 0xf4 i64
 *
 * A u16 count of 65535 means unknown. */
#pragma once

#include "base/number.h"
#include "types/rdb_bytes.h"

enum pack_kind { PACK_INTSET = 1, PACK_ZIPLIST, PACK_LISTPACK };

/* A cursor into an array; it may be copied. Failures are recorded in *in. */
struct pack {
    struct rdb_in *in;
    enum pack_kind kind;
    struct slice rest;
    unsigned width; /* bytes per integer in an intset */
    uint64_t left;  /* remaining items according to the header; UINT64_MAX: unknown */
};

struct pack pack_open(struct rdb_in *in, enum pack_kind kind, struct slice bytes);
bool pack_more(struct pack *pack);
/* The next item, which must exist. An integer is printed into `digits`. */
struct slice pack_word(struct pack *pack, char digits[NUMBER_TEXT_MAX]);
int64_t pack_integer(struct pack *pack);

void listpack_append_word(struct buffer *items, struct slice word);
/* For three lengths of a word, Redis 8.8 and Valkey 9.1 have a shorter encoding than earlier
 * versions, and neither reads the other's. listpack_append_word() writes the earlier one. */
bool listpack_has_two_forms(struct slice word);
void listpack_append_newer_word(struct buffer *items, struct slice word);
void listpack_append_integer(struct buffer *items, int64_t integer);
/* Appends the listpack of `count` items as a string of RDB. */
void listpack_finish(struct buffer *out, struct slice items, uint64_t count);
