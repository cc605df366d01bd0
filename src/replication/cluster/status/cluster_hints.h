/* Private helpers for the reports that nodes exchange about partitions (cluster_sizes.c,
 * cluster_lags.c): access to node->parts, and message parsing. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/slice.h"

static inline void set(uint64_t *to, uint64_t value)
{
    __atomic_store_n(to, value, __ATOMIC_RELEASE);
}

static inline uint64_t get(const uint64_t *from)
{
    return __atomic_load_n(from, __ATOMIC_ACQUIRE);
}

/* Consumes a u16 count and that many rows from *body. Returns false if *body is too short. */
static inline bool take_rows(struct slice *body, size_t row_bytes, unsigned *ret_count,
                             const uint8_t **ret_rows)
{
    if (body->len < 2)
        return false;
    unsigned count = bytes_get_u16(body->data);
    if ((body->len - 2) / row_bytes < count)
        return false;
    *ret_count = count;
    *ret_rows = body->data + 2;
    *body = slice_make(body->data + 2 + count * row_bytes, body->len - 2 - count * row_bytes);
    return true;
}
