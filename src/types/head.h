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
 * The fields are the type's own. Only streams and etcd's store have any, and only they may be
 * empty. */
#pragma once

#include "types/leaf.h"

#define HEAD_OBJECT_BYTES 16

/* The numbers are stored. */
enum head_type {
    TYPE_HASH = 1,
    TYPE_SET = 2,
    TYPE_LIST = 3,
    TYPE_ZSET = 4,
    TYPE_STREAM = 5,
    TYPE_ETCD = 6, /* etcd/state.h */
};

enum head_tree { TREE_FIRST, TREE_SECOND, TREES };

struct head {
    enum head_type type;
    bool is_inline;
    struct leaf_ref roots[TREES]; /* inline: node is 0 */

    struct slice leaves[TREES]; /* inline only; borrowed */

    uint8_t object[HEAD_OBJECT_BYTES]; /* this and the next three: tree form only */
    uint64_t seed;
    uint64_t next_node; /* numbers begin at 1, and are never used again */
    uint64_t nodes;

    uint8_t fields_len;
    uint8_t fields[UINT8_MAX];
};

static inline bool head_may_be_empty(enum head_type type)
{
    return type == TYPE_STREAM || type == TYPE_ETCD;
}

/* Of the value of a typed record. */
static inline bool head_is_etcd(struct slice bytes)
{
    return bytes.len > 0 && bytes.data[0] == TYPE_ETCD;
}

/* Reads only the first byte. ST_CORRUPT, or ST_VERSION for an unknown type. */
int head_type(struct slice bytes, enum head_type *ret_type);
/* Reads only the start. The object id of a head in tree form, else NULL. */
const uint8_t *head_object(struct slice bytes);
int head_decode(struct slice bytes, struct head *ret_head); /* ST_CORRUPT, ST_VERSION */
void head_encode(struct buffer *out, const struct head *head);

const char *head_type_name(enum head_type type);   /* as TYPE says it; "string" for 0 */
uint64_t head_node_bytes(const struct head *head); /* of all entries in nodes; 0 while inline */
