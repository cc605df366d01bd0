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
 * `fields` is type-specific data. Streams and etcd's store use it, and only these two types may
 * have no elements.
 *
 * A hash has the formats 3 and 4 in place of 1 and 2 exactly while a field has a TTL (hash_ttl.h).
 * Its `fields` are then: u64 the earliest expiry | u64 the latest one. */
#pragma once

#include "base/check.h"
#include "types/leaf.h"

#define HEAD_OBJECT_BYTES 16
#define HEAD_FIELDS_STEP  32 /* copies of a fixed size are faster than a short one of any size */
#define HEAD_TTLS_BYTES   16

enum head_format { HEAD_INLINE = 1, HEAD_TREE, HEAD_INLINE_TTLS, HEAD_TREE_TTLS };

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

static inline bool head_has_ttls(const struct head *head)
{
    return unlikely(head->fields_len != 0) && head->type == TYPE_HASH;
}

/* These two require head_has_ttls(). */
static inline uint64_t head_first_ms(const struct head *head)
{
    return bytes_get_u64(head->fields);
}

static inline uint64_t head_last_ms(const struct head *head)
{
    return bytes_get_u64(head->fields + sizeof(uint64_t));
}

void head_set_ttls(struct head *head, uint64_t first_ms, uint64_t last_ms);

/* head_first_ms() of an encoded head, or 0 if it has no TTLs. */
static inline uint64_t head_due_ms(struct slice bytes)
{
    if (likely(bytes.len <= HEAD_TTLS_BYTES ||
               (bytes.data[1] != HEAD_INLINE_TTLS && bytes.data[1] != HEAD_TREE_TTLS)))
        return 0;
    return bytes_get_u64(bytes.data + bytes.len - HEAD_TTLS_BYTES);
}

/* Such a head has a due row (call/field_due.h). */
#define FIELD_DUE_TAG        'F'
#define FIELD_DUE_NAME_BYTES (1 + 8 + 20)

/* The time in a due row's name, or 0 for another row among the tree nodes. */
static inline uint64_t field_due_ms(struct slice name)
{
    bool is_due_row = name.len == FIELD_DUE_NAME_BYTES && name.data[0] == FIELD_DUE_TAG;
    return is_due_row ? bytes_get_be64(name.data + 1) : 0;
}

/* Whether it is a hash whose fields have all expired. */
bool head_has_expired(struct slice bytes, uint64_t now_ms);

/* Reads only the first byte. Fails with ST_CORRUPT, or ST_VERSION for an unknown type. */
int head_type(struct slice bytes, enum head_type *ret_type);
/* Returns the object id of a head in tree form, else NULL. Does not decode the whole head. */
const uint8_t *head_object(struct slice bytes);
/* Fails with ST_CORRUPT or ST_VERSION. */
int head_decode(struct slice bytes, struct head *ret_head);
void head_encode(struct buffer *out, const struct head *head);

const char *head_type_name(enum head_type type);   /* the reply of TYPE; "string" for 0 */
uint64_t head_node_bytes(const struct head *head); /* total size of leaf entries; 0 if inline */
