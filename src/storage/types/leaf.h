/* Entries, and runs of them: the contents of every node, and of an inline head.
 *
 *   entry:  varint key length | varint value length | key | value
 *   leaf:   entry | entry | ...
 *
 * A leaf has no count and no index, so a change to it is one run of bytes (base/splice.h). The
 * entries of an inner node describe its children. Their key is a separator, and their value is a
 *
 *   ref:    varint node number | varint entries in the leaves below | varint bytes of those entries
 *
 * The leaf_take*() functions validate their input, and return false if it is malformed. */
#pragma once

#include "base/check.h"
#include "base/codec.h"

#define LEAF_BYTES_MAX     (UINT64_C(1) << 56) /* limit per subtree, so that sums do not overflow */
#define LEAF_REF_BYTES_MAX (3 * VARINT_BYTES_MAX)

struct leaf_entry {
    struct slice key, value;
};

struct leaf_ref {
    uint64_t node, count, bytes;
};

struct leaf_child {
    struct slice separator;
    struct leaf_ref ref;
};

static inline bool leaf_take(struct slice *in, struct leaf_entry *ret_entry)
{
    struct slice rest = *in;
    struct leaf_entry entry;
    uint64_t key_len = 0, value_len = 0;
    if (likely(rest.len >= 2 && (rest.data[0] | rest.data[1]) < 0x80)) {
        key_len = rest.data[0];
        value_len = rest.data[1];
        size_t len = 2 + key_len + value_len;
        if (len > rest.len)
            return false;
        *in = slice_make(rest.data + len, rest.len - len);
        *ret_entry =
            (struct leaf_entry){{rest.data + 2, key_len}, {rest.data + 2 + key_len, value_len}};
        return true;
    }
    if (!take_varint(&rest, &key_len) || !take_varint(&rest, &value_len) ||
        !take_bytes(&rest, key_len, &entry.key) || !take_bytes(&rest, value_len, &entry.value))
        return false;
    *in = rest;
    *ret_entry = entry;
    return true;
}

/* The bytes from `offset` on. */
static inline struct slice leaf_from(struct slice bytes, size_t offset)
{
    return offset == 0 ? bytes : slice_make(bytes.data + offset, bytes.len - offset);
}

/* Loads the start of a node at once. Otherwise a search would wait for memory at each step. */
static inline __attribute__((always_inline)) void leaf_prefetch(const void *data, size_t len)
{
    const size_t line_bytes = 64, bytes_max = 2048;
    for (size_t at = 0; at < len && at < bytes_max; at += line_bytes)
        __builtin_prefetch((const uint8_t *)data + at);
}

/* slice_compare() without a call, for keys that begin with a hash, a score or an id. */
static inline int leaf_compare(struct slice a, struct slice b)
{
    size_t at = 0, shorter = a.len < b.len ? a.len : b.len;
    for (; at + sizeof(uint64_t) <= shorter; at += sizeof(uint64_t)) {
        uint64_t x = bytes_get_be64(a.data + at), y = bytes_get_be64(b.data + at);
        if (x != y)
            return x < y ? -1 : 1;
    }
    for (; at < shorter; at++)
        if (a.data[at] != b.data[at])
            return a.data[at] - b.data[at];
    return (a.len > b.len) - (a.len < b.len);
}

/* Replaces bytes [offset, end). `with` must not point into the buffer. */
static inline void leaf_replace(struct buffer *b, size_t offset, size_t end, struct slice with)
{
    CHECK(offset <= end);
    CHECK(end <= b->len);
    if (with.len > end - offset)
        buffer_reserve(b, with.len - (end - offset));
    if (with.len != end - offset && end < b->len)
        memmove(b->data + offset + with.len, b->data + end, b->len - end);
    if (with.len > 0)
        memcpy(b->data + offset, with.data, with.len);
    b->len = b->len - (end - offset) + with.len;
}

/* Returns the count field of an encoded ref, or 0 if the ref is malformed. */
static inline uint64_t leaf_ref_count(struct slice ref)
{
    size_t at = 0;
    uint64_t count;
    while (at < ref.len && ref.data[at++] >= 0x80)
        continue;
    ref = slice_make(ref.data + at, ref.len - at);
    if (ref.len > 0 && ref.data[0] < 0x80)
        return ref.data[0];
    return take_varint(&ref, &count) ? count : 0;
}

/* Consumes one word (varint length | bytes) from a key or value. */
static inline bool leaf_take_word(struct slice *in, struct slice *ret_word)
{
    struct slice rest = *in;
    uint64_t len;
    if (!take_varint(&rest, &len) || !take_bytes(&rest, len, ret_word))
        return false;
    *in = rest;
    return true;
}

static inline void leaf_append_word(struct buffer *out, struct slice word)
{
    buffer_append_varint(out, word.len);
    buffer_append_slice(out, word);
}

bool leaf_take_ref(struct slice *in, struct leaf_ref *ret_ref);
bool leaf_take_child(struct slice *in, struct leaf_child *ret_child);

struct slice leaf_ref_encode(uint8_t to[LEAF_REF_BYTES_MAX], struct leaf_ref ref);
void leaf_append(struct buffer *out, struct leaf_entry entry);
void leaf_append_ref(struct buffer *out, struct leaf_ref ref);
void leaf_append_child(struct buffer *out, struct slice separator, struct leaf_ref ref);

/* Sets ref->count and ref->bytes to the totals of these entries or, if `inner`, of the leaves below
 * them. */
bool leaf_measure(struct slice entries, bool inner, struct leaf_ref *ref);

/* The shortest prefix of `right` that sorts after `left`. */
struct slice leaf_separator(struct slice left, struct slice right);
