/* For encoders and decoders: varints (LEB128: seven bits a byte, the lowest first), and functions
 * that take a value off the front of a slice.
 *
 * A take_...() trusts nothing. It returns false when the slice is too short or a varint is not in
 * its shortest form. Then the slice and the output are as before. */
#pragma once

#include <stdbool.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "base/slice.h"

#define VARINT_BYTES_MAX 10

/* Returns how many bytes it wrote. */
static inline size_t varint_put(uint8_t *to, uint64_t value)
{
    size_t n = 0;
    for (; value >= 0x80; value >>= 7)
        to[n++] = (uint8_t)(value | 0x80);
    to[n++] = (uint8_t)value;
    return n;
}

static inline void buffer_append_varint(struct buffer *b, uint64_t value)
{
    b->len += varint_put(buffer_reserve(b, VARINT_BYTES_MAX), value);
}

static inline bool take_varint(struct slice *in, uint64_t *ret_value)
{
    uint64_t value = 0;
    for (unsigned n = 0; n < VARINT_BYTES_MAX && n < in->len; n++) {
        uint8_t byte = in->data[n];
        if (n == VARINT_BYTES_MAX - 1 && byte > 1)
            return false;
        value |= (uint64_t)(byte & 0x7f) << (7 * n);
        if (byte & 0x80)
            continue;
        if (byte == 0 && n > 0)
            return false;
        *in = slice_make(in->data + n + 1, in->len - n - 1);
        *ret_value = value;
        return true;
    }
    return false;
}

static inline bool take_bytes(struct slice *in, uint64_t len, struct slice *ret_bytes)
{
    if (len > in->len)
        return false;
    *ret_bytes = slice_make(in->data, len);
    *in = slice_make(in->data + len, in->len - len);
    return true;
}

static inline bool take_u8(struct slice *in, uint8_t *ret_value)
{
    struct slice bytes;
    if (!take_bytes(in, 1, &bytes))
        return false;
    *ret_value = bytes.data[0];
    return true;
}

static inline bool take_u32(struct slice *in, uint32_t *ret_value)
{
    struct slice bytes;
    if (!take_bytes(in, 4, &bytes))
        return false;
    *ret_value = bytes_get_u32(bytes.data);
    return true;
}

static inline bool take_u64(struct slice *in, uint64_t *ret_value)
{
    struct slice bytes;
    if (!take_bytes(in, 8, &bytes))
        return false;
    *ret_value = bytes_get_u64(bytes.data);
    return true;
}

/* u32 length | bytes */
static inline void buffer_append_sized(struct buffer *b, struct slice bytes)
{
    buffer_append_u32(b, (uint32_t)bytes.len);
    buffer_append_slice(b, bytes);
}

static inline bool take_sized(struct slice *in, struct slice *ret_bytes)
{
    struct slice rest = *in;
    uint32_t len;
    if (!take_u32(&rest, &len) || !take_bytes(&rest, len, ret_bytes))
        return false;
    *in = rest;
    return true;
}
