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

#include "base/codec.h"

#define LEAF_BYTES_MAX (UINT64_C(1) << 56) /* limit per subtree, so that sums do not overflow */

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

void leaf_append(struct buffer *out, struct leaf_entry entry);
void leaf_append_ref(struct buffer *out, struct leaf_ref ref);
void leaf_append_child(struct buffer *out, struct slice separator, struct leaf_ref ref);

/* Sets ref->count and ref->bytes to the totals of these entries or, if `inner`, of the leaves below
 * them. */
bool leaf_measure(struct slice entries, bool inner, struct leaf_ref *ref);

/* The shortest prefix of `right` that sorts after `left`. */
struct slice leaf_separator(struct slice left, struct slice right);
