/* The head of a collection: the value of its key's record. A collection has two trees, of which a
 * type may leave the second empty. The number of elements is that of the first tree's entries.
 *
 *   inline:  u8 type | u8 1 | u8 length of fields | varint length of second leaf | second leaf
 *            | first leaf | fields
 *   tree:    u8 type | u8 2 | u8 length of fields | object id (16 bytes) | u64 hash seed
 *            | varint next node number | varint nodes | first root | second root | fields
 *
 * Leaves and roots (refs) are drawn in leaf.h. The root of an empty tree is 0 0 0. The inline form
 * stores neither count nor length of the first leaf, so a change to it is one run of bytes.
 *
 * `fields` is type-specific data. Only streams and etcd's store use it, and only these two types
 * may have no elements. */
#pragma once

#include "types/leaf.h"

#define HEAD_OBJECT_BYTES 16
#define HEAD_FIELDS_STEP  32 /* copies of a fixed size are faster than a short one of any size */

/* These values are stored on disk. */
enum head_type {
    TYPE_HASH = 1,
    TYPE_SET = 2,
    TYPE_LIST = 3,
    TYPE_ZSET = 4,
    TYPE_STREAM = 5,
    TYPE_ETCD = 6, /* see etcd/state.h */
};

enum head_tree { TREE_FIRST, TREE_SECOND, TREES };

struct head {
    enum head_type type;
    bool is_inline;
    struct leaf_ref roots[TREES]; /* inline: node is 0 */

    struct slice leaves[TREES]; /* inline only; borrowed */

    uint8_t object[HEAD_OBJECT_BYTES]; /* this and the next three: tree form only */
    uint64_t seed;
    uint64_t next_node; /* next node number; they start at 1 and are never reused */
    uint64_t nodes;

    uint8_t fields_len;
    uint8_t fields[UINT8_MAX + 1];
};

static inline void head_copy(struct head *to, const struct head *from)
{
    memcpy(to, from, offsetof(struct head, fields));
    for (size_t at = 0; at < from->fields_len; at += HEAD_FIELDS_STEP)
        memcpy(to->fields + at, from->fields + at, HEAD_FIELDS_STEP);
}

static inline bool head_may_be_empty(enum head_type type)
{
    return type == TYPE_STREAM || type == TYPE_ETCD;
}

/* `bytes` is the value of a record that holds a collection. */
static inline bool head_is_etcd(struct slice bytes)
{
    return bytes.len > 0 && bytes.data[0] == TYPE_ETCD;
}

/* Reads only the first byte. Fails with ST_CORRUPT, or ST_VERSION for an unknown type. */
int head_type(struct slice bytes, enum head_type *ret_type);
/* Returns the object id of a head in tree form, else NULL. Does not decode the whole head. */
const uint8_t *head_object(struct slice bytes);
/* Fails with ST_CORRUPT or ST_VERSION. */
int head_decode(struct slice bytes, struct head *ret_head);
void head_encode(struct buffer *out, const struct head *head);

const char *head_type_name(enum head_type type);   /* the reply of TYPE; "string" for 0 */
uint64_t head_node_bytes(const struct head *head); /* total size of leaf entries; 0 if inline */
