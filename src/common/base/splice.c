#include "base/splice.h"

#include "base/codec.h"
#include "base/status.h"

#define BLOCK            256 /* from this length on, memcmp() is faster than a loop */
#define WORD             sizeof(uint64_t)
#define STEP             (4 * WORD)
#define HEADER_BYTES_MAX (sizeof(uint64_t) + VARINT_BYTES_MAX + VARINT_BYTES_MAX)

static inline bool step_equal(const uint8_t *a, const uint8_t *b)
{
    uint64_t x[STEP / WORD], y[STEP / WORD];
    memcpy(x, a, STEP);
    memcpy(y, b, STEP);
    return ((x[0] ^ y[0]) | (x[1] ^ y[1]) | (x[2] ^ y[2]) | (x[3] ^ y[3])) == 0;
}

static size_t common_prefix(const uint8_t *a, const uint8_t *b, size_t max)
{
    size_t n = 0;
    while (max - n >= BLOCK && memcmp(a + n, b + n, BLOCK) == 0)
        n += BLOCK;
    while (max - n >= STEP && step_equal(a + n, b + n))
        n += STEP;
    while (max - n >= WORD && bytes_get_u64(a + n) == bytes_get_u64(b + n))
        n += WORD;
    while (n < max && a[n] == b[n])
        n++;
    return n;
}

static size_t common_suffix(struct slice a, struct slice b, size_t max)
{
    size_t n = 0;
    while (max - n >= BLOCK &&
           memcmp(a.data + a.len - n - BLOCK, b.data + b.len - n - BLOCK, BLOCK) == 0)
        n += BLOCK;
    while (max - n >= STEP && step_equal(a.data + a.len - n - STEP, b.data + b.len - n - STEP))
        n += STEP;
    while (max - n >= WORD &&
           bytes_get_u64(a.data + a.len - n - WORD) == bytes_get_u64(b.data + b.len - n - WORD))
        n += WORD;
    while (n < max && a.data[a.len - n - 1] == b.data[b.len - n - 1])
        n++;
    return n;
}

static size_t header_put(uint8_t to[HEADER_BYTES_MAX], const struct splice *splice)
{
    size_t len = sizeof(uint64_t);
    bytes_put_u64(to, splice->base_id);
    len += varint_put(to + len, splice->offset);
    return len + varint_put(to + len, splice->removed);
}

bool splice_compute(uint64_t base_id, struct slice base, struct slice value,
                    struct splice *ret_splice)
{
    uint8_t header[HEADER_BYTES_MAX];
    size_t shorter = base.len < value.len ? base.len : value.len;
    if (shorter == 0)
        return false;
    size_t prefix = common_prefix(base.data, value.data, shorter);
    size_t same = prefix + common_suffix(base, value, shorter - prefix);
    struct splice splice = {.base_id = base_id,
                            .offset = prefix,
                            .removed = base.len - same,
                            .added = slice_make(value.data + prefix, value.len - same)};
    if (header_put(header, &splice) + splice.added.len > value.len / 2)
        return false;
    *ret_splice = splice;
    return true;
}

void splice_encode(struct buffer *out, const struct splice *splice)
{
    out->len += header_put(buffer_reserve(out, HEADER_BYTES_MAX), splice);
    buffer_append_slice(out, splice->added);
}

int splice_decode(struct slice bytes, struct splice *ret_splice)
{
    struct splice splice;
    if (!take_u64(&bytes, &splice.base_id) || !take_varint(&bytes, &splice.offset) ||
        !take_varint(&bytes, &splice.removed))
        return ST_CORRUPT;
    splice.added = bytes;
    *ret_splice = splice;
    return 0;
}

int splice_apply(struct buffer *out, struct slice base, const struct splice *splice)
{
    if (splice->offset > base.len || splice->removed > base.len - splice->offset)
        return ST_CORRUPT;
    size_t end = splice->offset + splice->removed;
    buffer_append(out, base.data, splice->offset);
    buffer_append_slice(out, splice->added);
    if (end < base.len)
        buffer_append(out, base.data + end, base.len - end);
    return 0;
}
