/* The lowest layer of Redis' format RDB: lengths, strings and the checksum.
 *
 *   length:  00xxxxxx | 01xxxxxx xxxxxxxx | 0x80 be32 | 0x81 be64
 *   string:  length, bytes | 0xc0 i8 | 0xc1 i16 | 0xc2 i32 | 0xc3 packed length, length, LZF
 *
 * Input is untrusted. A reader's first failure stays in `status`; from then on reads return 0 or
 * nothing, so only loops need to check. Memory grows with the bytes that have arrived, never with
 * a declared length. */
#pragma once

#include "base/codec.h"

#define RDB_VERSION_WRITTEN 10 /* Redis 7.0 */
#define RDB_VERSION_MAX     14 /* Redis 8.8 */
#define RDB_VERSION_VALKEY  80 /* Valkey 9 */

struct rdb_in {
    struct slice ready;
    /* Refills `ready` when it is empty. Returns 0, ST_CLOSED at the end of the input, or another
     * error. NULL if `ready` holds the whole input. */
    int (*refill)(struct rdb_in *in);
    uint64_t string_bytes_max;
    uint64_t unpack_bytes_left; /* decompression budget for all LZF strings */
    unsigned version;
    /* Cancellation check, called for each piece and each item of a pack. If it returns false, the
     * read fails with ST_AGAIN. May be NULL. */
    bool (*going)(void *ctx);
    void *ctx;

    /* The remaining fields must start as 0. */
    int status;      /* ST_CORRUPT, ST_LIMIT, ST_VERSION, or a callback's error */
    const char *why; /* error message; NULL if a callback failed */
    uint64_t offset; /* bytes read */
    uint64_t crc;    /* checksum of the bytes read; computed only with `refill` */
};

bool rdb_version_is_known(unsigned version);
uint64_t rdb_crc(uint64_t crc, struct slice bytes); /* CRC-64/Jones; begin with 0 */

/* These three never overwrite an earlier failure. They return true if `status` is still 0. */
bool rdb_fail(struct rdb_in *in, int status, const char *why);
bool rdb_require(struct rdb_in *in, bool holds, const char *why); /* ST_CORRUPT unless `holds` */
bool rdb_going(struct rdb_in *in);

bool rdb_at_end(struct rdb_in *in);

void rdb_read(struct rdb_in *in, void *to, size_t len);
uint64_t rdb_read_fixed(struct rdb_in *in, size_t len); /* little endian, up to 8 bytes */
uint64_t rdb_read_length(struct rdb_in *in);
/* Replaces the contents of *to, and returns them. */
struct slice rdb_read_string(struct rdb_in *in, struct buffer *to);

void rdb_append_length(struct buffer *out, uint64_t len);
void rdb_append_string(struct buffer *out, struct slice string);

static inline int64_t rdb_signed(uint64_t value, unsigned bits)
{
    return bits == 0 ? 0 : (int64_t)(value << (64 - bits)) >> (64 - bits);
}
