/* Reads little-endian numbers and byte strings off the front of untrusted bytes.
 *
 * A read beyond the end returns zero or an empty slice, and sets `failed`. All later reads fail,
 * too. So a decoder reads all of its fields, and checks `failed` before it uses any of them.
 * base/codec.h has functions that report each failure at once. */
#pragma once

#include <stdbool.h>

#include "base/bytes.h"
#include "base/slice.h"

struct reader {
    struct slice left;
    bool failed;
};

static inline struct slice reader_take(struct reader *r, size_t bytes)
{
    if (r->left.len < bytes) {
        r->failed = true;
        r->left.len = 0;
        return slice_make(NULL, 0);
    }
    struct slice taken = slice_make(r->left.data, bytes);
    if (bytes > 0) /* an empty slice may be NULL, which allows no arithmetic */
        r->left = slice_make(r->left.data + bytes, r->left.len - bytes);
    return taken;
}

static inline uint8_t reader_u8(struct reader *r)
{
    struct slice s = reader_take(r, 1);
    return s.len == 0 ? 0 : s.data[0];
}

static inline uint16_t reader_u16(struct reader *r)
{
    struct slice s = reader_take(r, 2);
    return s.len == 0 ? 0 : bytes_get_u16(s.data);
}

static inline uint32_t reader_u32(struct reader *r)
{
    struct slice s = reader_take(r, 4);
    return s.len == 0 ? 0 : bytes_get_u32(s.data);
}

static inline uint64_t reader_u64(struct reader *r)
{
    struct slice s = reader_take(r, 8);
    return s.len == 0 ? 0 : bytes_get_u64(s.data);
}

/* u16 length | bytes */
static inline struct slice reader_text(struct reader *r)
{
    return reader_take(r, reader_u16(r));
}

/* u32 length | bytes */
static inline struct slice reader_bytes(struct reader *r)
{
    return reader_take(r, reader_u32(r));
}
