/* A growable byte buffer.
 *
 * Invariants: len <= cap; data is NULL only while cap is 0; the bytes beyond len are undefined.
 * There is no hidden terminator: a text is data and len. A zeroed struct is an empty buffer, so
 * `struct buffer b = {0};` needs no init. Appending doubles the capacity, so it costs amortised
 * O(1); it may move the bytes, so pointers and slices into a buffer die with the next append or
 * reserve. Whoever bounds what comes from outside does so before appending; there is no limit in
 * here. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/slice.h"

struct buffer {
    uint8_t *data;
    size_t len, cap;
};

/* `BUFFER_AUTO struct buffer b = {0};` frees at the end of the scope. */
#define BUFFER_AUTO __attribute__((cleanup(buffer_free)))

uint8_t *buffer_grow(struct buffer *b, size_t bytes);

/* Makes room for `bytes` more and returns where they go; the caller adds what it wrote to len. */
static inline uint8_t *buffer_reserve(struct buffer *b, size_t bytes)
{
    return bytes <= b->cap - b->len && b->data != NULL ? b->data + b->len : buffer_grow(b, bytes);
}

static inline void buffer_append(struct buffer *b, const void *data, size_t len)
{
    if (len == 0)
        return;
    memcpy(buffer_reserve(b, len), data, len);
    b->len += len;
}

static inline void buffer_append_slice(struct buffer *b, struct slice bytes)
{
    buffer_append(b, bytes.data, bytes.len);
}

static inline void buffer_append_u8(struct buffer *b, uint8_t value)
{
    *buffer_reserve(b, 1) = value;
    b->len += 1;
}

#define BUFFER_APPEND(bits) /* little endian */                                      \
    static inline void buffer_append_u##bits(struct buffer *b, uint##bits##_t value) \
    {                                                                                \
        bytes_put_u##bits(buffer_reserve(b, sizeof(value)), value);                  \
        b->len += sizeof(value);                                                     \
    }
BUFFER_APPEND(16)
BUFFER_APPEND(32)
BUFFER_APPEND(64)
#undef BUFFER_APPEND

void buffer_append_str(struct buffer *b, const char *text);
void buffer_printf(struct buffer *b, const char *format, ...) __attribute__((format(printf, 2, 3)));

void buffer_clear(struct buffer *b); /* empties it and keeps the memory */
void buffer_free(struct buffer *b);  /* gives the memory back; the buffer is empty and usable */
void buffer_wipe(struct buffer *b);  /* overwrites the memory, then frees it: for secrets */

static inline struct slice buffer_slice(const struct buffer *b)
{
    return slice_make(b->data, b->len);
}
