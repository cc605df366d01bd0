#include "types/rdb_bytes.h"

#include "base/number.h"
#include "base/status.h"

#define INTEGER_TEXT_MAX 11    /* longer texts are never stored as integers */
#define STEP_BYTES       65536 /* a string is read in chunks of this size */

#define LEN_14BIT        0x40
#define LEN_32BIT        0x80
#define LEN_64BIT        0x81
#define ENC_INT8         0xc0
#define ENC_INT16        0xc1
#define ENC_INT32        0xc2
#define ENC_LZF          0xc3
#define LZF_RATIO_MAX    88 /* a 3-byte back reference expands to at most 264 bytes */

bool rdb_version_is_known(unsigned version)
{
    return version <= RDB_VERSION_MAX || version == RDB_VERSION_VALKEY;
}

/* CRC-64/Jones, reflected, initial value 0, eight bytes at a time. A bitwise CRC of the longest
 * value would stall its shard for two seconds. crc_table[k][b] is the CRC of byte b followed by k
 * zero bytes. */
static uint64_t crc_table[8][256];

/* Runs before main(). The table is read-only afterwards. */
__attribute__((constructor)) static void crc_table_build(void)
{
    for (unsigned b = 0; b < 256; b++) {
        uint64_t crc = b;
        for (int bit = 0; bit < 8; bit++)
            crc = crc >> 1 ^ (crc & 1 ? UINT64_C(0x95ac9329ac4bc9b5) : 0);
        crc_table[0][b] = crc;
    }
    for (unsigned k = 1; k < 8; k++)
        for (unsigned b = 0; b < 256; b++)
            crc_table[k][b] = crc_table[k - 1][b] >> 8 ^ crc_table[0][crc_table[k - 1][b] & 0xff];
}

uint64_t rdb_crc(uint64_t crc, struct slice bytes)
{
    size_t at = 0;
    for (; bytes.len - at >= 8; at += 8) {
        uint64_t word = crc ^ bytes_get_u64(bytes.data + at);
        crc = 0;
        for (unsigned k = 0; k < 8; k++)
            crc ^= crc_table[7 - k][word >> 8 * k & 0xff];
    }
    for (; at < bytes.len; at++)
        crc = crc >> 8 ^ crc_table[0][(crc ^ bytes.data[at]) & 0xff];
    return crc;
}

/* --- writing --- */

static bool encode_integer(struct buffer *out, struct slice value)
{
    int64_t number;
    if (value.len > INTEGER_TEXT_MAX || number_parse_i64(value, &number) < 0)
        return false;
    if (number >= INT8_MIN && number <= INT8_MAX) {
        buffer_append_u8(out, ENC_INT8);
        buffer_append_u8(out, (uint8_t)number);
    } else if (number >= INT16_MIN && number <= INT16_MAX) {
        buffer_append_u8(out, ENC_INT16);
        buffer_append_u16(out, (uint16_t)number);
    } else if (number >= INT32_MIN && number <= INT32_MAX) {
        buffer_append_u8(out, ENC_INT32);
        buffer_append_u32(out, (uint32_t)number);
    } else {
        return false;
    }
    return true;
}

void rdb_append_length(struct buffer *out, uint64_t len)
{
    uint8_t wide[9] = {len <= UINT32_MAX ? LEN_32BIT : LEN_64BIT};
    if (len < 64) {
        buffer_append_u8(out, (uint8_t)len);
    } else if (len < 16384) {
        buffer_append_u8(out, (uint8_t)(LEN_14BIT | len >> 8));
        buffer_append_u8(out, (uint8_t)len);
    } else if (len <= UINT32_MAX) {
        bytes_put_be32(wide + 1, (uint32_t)len);
        buffer_append(out, wide, 5);
    } else {
        bytes_put_be64(wide + 1, len);
        buffer_append(out, wide, 9);
    }
}

void rdb_append_string(struct buffer *out, struct slice string)
{
    if (encode_integer(out, string))
        return;
    rdb_append_length(out, string.len);
    buffer_append_slice(out, string);
}

/* --- reading --- */

bool rdb_fail(struct rdb_in *in, int status, const char *why)
{
    if (in->status == 0 && status != 0) {
        in->status = status;
        in->why = why;
    }
    return in->status == 0;
}

bool rdb_require(struct rdb_in *in, bool holds, const char *why)
{
    return rdb_fail(in, holds ? 0 : ST_CORRUPT, why);
}

bool rdb_going(struct rdb_in *in)
{
    return rdb_fail(in, in->going == NULL || in->going(in->ctx) ? 0 : ST_AGAIN, NULL);
}

bool rdb_at_end(struct rdb_in *in)
{
    while (in->status == 0 && in->ready.len == 0) {
        int st = in->refill != NULL ? in->refill(in) : ST_CLOSED;
        if (st == ST_CLOSED)
            return true;
        rdb_fail(in, st, NULL);
    }
    return in->status != 0;
}

void rdb_read(struct rdb_in *in, void *to, size_t len)
{
    uint8_t *at = to;
    while (len > 0 && rdb_require(in, !rdb_at_end(in), "it is cut off")) {
        struct slice bytes = {0};
        take_bytes(&in->ready, len < in->ready.len ? len : in->ready.len, &bytes);
        memcpy(at, bytes.data, bytes.len);
        if (in->refill != NULL)
            in->crc = rdb_crc(in->crc, bytes);
        in->offset += bytes.len;
        at += bytes.len;
        len -= bytes.len;
    }
    memset(at, 0, len);
}

uint64_t rdb_read_fixed(struct rdb_in *in, size_t len)
{
    uint8_t bytes[8] = {0};
    rdb_read(in, bytes, len);
    return bytes_get_u64(bytes);
}

static uint64_t finish_length(struct rdb_in *in, uint64_t first)
{
    uint64_t len = first < LEN_32BIT ? first & 0x3f : 0;
    unsigned more = first < LEN_14BIT ? 0 : first < LEN_32BIT ? 1 : first == LEN_32BIT ? 4 : 8;
    rdb_require(in, first <= LEN_64BIT, "a length is malformed");
    while (more-- > 0)
        len = len << 8 | rdb_read_fixed(in, 1);
    return in->status == 0 ? len : 0;
}

uint64_t rdb_read_length(struct rdb_in *in)
{
    return finish_length(in, rdb_read_fixed(in, 1));
}

/* The format LZF (Marc Lehmann) is a sequence of tokens, each of which appends some bytes:
 *
 *   000nnnnn, then n + 1 bytes   these bytes
 *   111ddddd nnnnnnnn dddddddd   n + 9 bytes, from d + 1 bytes before the end of the output
 *   nnnddddd dddddddd            n + 2 bytes, likewise */
static size_t lzf_token_bytes(uint8_t first)
{
    return 2u + (first < 0x20 ? first : first >= 0xe0);
}

/* Writes exactly len bytes or fails. */
static int lzf_expand(struct slice packed, uint8_t *to, size_t len)
{
    size_t at = 0;
    for (struct slice token; packed.len > 0;) {
        if (!take_bytes(&packed, lzf_token_bytes(packed.data[0]), &token))
            return ST_CORRUPT;
        const uint8_t *t = token.data;
        size_t count = token.len - 1, distance = 0;
        if (t[0] >= 0x20) {
            count = token.len == 3 ? t[1] + 9u : t[0] / 0x20 + 2u;
            distance = t[0] % 0x20 * 256u + t[token.len - 1] + 1;
        }
        if (distance > at || count > len - at)
            return ST_CORRUPT;
        const uint8_t *from = distance > 0 ? to + at - distance : t + 1;
        /* A source that overlaps its copy is a repeating pattern. Each round doubles it. */
        for (; distance > 0 && distance < count; count -= distance, distance *= 2) {
            memcpy(to + at, from, distance);
            at += distance;
        }
        memcpy(to + at, from, count);
        at += count;
    }
    return at == len ? 0 : ST_CORRUPT;
}

static bool admits(struct rdb_in *in, uint64_t len, uint64_t len_max)
{
    return rdb_fail(in, len <= len_max ? 0 : ST_LIMIT, "a string is too long");
}

static void read_plain(struct rdb_in *in, uint64_t len, uint64_t len_max, struct buffer *to)
{
    rdb_require(in, in->refill != NULL || len <= in->ready.len, "it is cut off");
    while (admits(in, len, len_max) && to->len < len) {
        size_t step = len - to->len < STEP_BYTES ? len - to->len : STEP_BYTES;
        rdb_read(in, buffer_reserve(to, step), step);
        to->len += step;
    }
}

static void read_packed(struct rdb_in *in, struct buffer *to)
{
    static const char malformed[] = "a compressed string is malformed";
    BUFFER_AUTO struct buffer packed = {0};
    uint64_t packed_len = rdb_read_length(in);
    uint64_t len = rdb_read_length(in);
    if (!admits(in, len, in->string_bytes_max) || !admits(in, len, in->unpack_bytes_left) ||
        !rdb_require(in, len / LZF_RATIO_MAX <= packed_len && packed_len / 2 <= len, malformed))
        return;
    buffer_reserve(&packed, 1); /* so that packed.data is not NULL */
    read_plain(in, packed_len, UINT64_MAX, &packed);
    if (in->status != 0)
        return;
    in->unpack_bytes_left -= len;
    rdb_fail(in, lzf_expand(buffer_slice(&packed), buffer_reserve(to, len), len), malformed);
    to->len = len;
}

struct slice rdb_read_string(struct rdb_in *in, struct buffer *to)
{
    uint64_t first = rdb_read_fixed(in, 1);
    buffer_clear(to);
    char *text = (char *)buffer_reserve(to, NUMBER_TEXT_MAX);
    if (first == ENC_LZF) {
        read_packed(in, to);
    } else if (first >= ENC_INT8 && first <= ENC_INT32) {
        unsigned len = 1u << (first - ENC_INT8);
        to->len = number_format_i64(text, rdb_signed(rdb_read_fixed(in, len), 8 * len));
    } else {
        read_plain(in, finish_length(in, first), in->string_bytes_max, to);
    }
    if (in->status != 0)
        buffer_clear(to);
    return buffer_slice(to);
}
