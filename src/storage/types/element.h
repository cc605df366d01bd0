/* An element of a hash, set, list or sorted set, and how it is stored as an entry (leaf.h).
 *
 *                          key              value    order
 *   hash, inline           field            value    of insertion
 *   hash, tree             hash | field     value    by key
 *   set, inline            member                    integers ascending, then others as inserted
 *   set, tree              hash | member             by key
 *   list                                    member   by position
 *   sorted set, first      score | member            by key
 *   sorted set, second     hash | member    score    by key; empty while the head is inline
 *
 * hash:   be32, the upper half of XXH3-64 of the field or member, with the head's seed.
 * score:  be64, the bits of the double: all inverted if it is negative, else with the sign bit set.
 *         So scores sort as bytes. -0 is stored as 0, and NaN never. */
#pragma once

#include "types/head.h"

#define ELEMENT_BYTES_MAX   ((size_t)8 * 1024 * 1024) /* member plus value */
#define ELEMENT_HASH_BYTES  4
#define ELEMENT_SCORE_BYTES 8

struct element {
    struct slice member; /* in a hash: the field name */
    struct slice value;  /* hashes only */
    union {
        double score;       /* sorted sets only */
        uint64_t expire_ms; /* hashes read from RDB only (rdb_value.h); 0: no TTL */
    };
};

uint32_t element_hash(const struct head *head, struct slice member);
uint64_t element_score_bits(double score);
bool element_parse_score(struct slice text, double *ret_score); /* as ZADD does */

/* The tree in which a member is looked up. */
static inline enum head_tree element_member_tree(const struct head *head)
{
    return head->type == TYPE_ZSET ? TREE_SECOND : TREE_FIRST;
}

/* Whether this tree's keys begin with a hash. */
bool element_is_hashed(const struct head *head, enum head_tree tree);
/* Returns false if the entry is malformed. */
bool element_decode(const struct head *head, enum head_tree tree, struct leaf_entry entry,
                    struct element *ret_element);
/* Appends the element's entry to a leaf. */
void element_append(struct buffer *out, const struct head *head, enum head_tree tree,
                    const struct element *element);
