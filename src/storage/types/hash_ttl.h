/* The TTLs of a hash's fields. The first tree does not show them, so a hash gets its first TTL and
 * loses its last one without being rewritten. The second tree has two entries for each:
 *
 *   key                            value
 *   'E' | be64 expire_ms | name                      in the order of expiry
 *   'F' | name                     be64 expire_ms    in the order of the first tree
 *
 * `name` is the field's key in the first tree (element.h). The head has the earliest and the latest
 * expiry (head.h). So a read looks at this tree only while some field has expired, and the number
 * of expired fields is a rank.
 *
 * A field has expired if its time is not after rows->now_ms. It stays stored until
 * hash_ttl_purge(). Ranks and collection_count() include it; lookups, walks and samples do not. */
#pragma once

#include "types/collection.h"

#define HASH_TTL_MS_MAX ((UINT64_C(1) << 46) - 1) /* in the year 4199, as in Redis */

/* Whether it is a hash with expired fields. */
static inline bool hash_ttl_is_due(const struct nodes *n)
{
    return head_has_ttls(&n->head) && head_first_ms(&n->head) <= n->rows->now_ms;
}

/* The number of elements that have not expired, in a collection of any type. */
uint64_t hash_ttl_live_count(struct collection *c);

/* The stored expiry, even if it has passed; 0: none. */
uint64_t hash_ttl_get(struct nodes *n, struct slice field);
bool hash_ttl_has_expired(struct nodes *n, struct slice field);
/* For type_hash.c, which keeps the first tree in step. 0 removes the TTL. Returns the old one. */
uint64_t hash_ttl_set(struct nodes *n, struct slice field, uint64_t expire_ms);
/* Adds the TTLs of `leaf`, a copy of the second leaf of a hash that has just become a tree. */
void hash_ttl_reindex(struct nodes *n, struct slice leaf);

/* Removes a bounded number of expired fields, the earliest first, and returns that number. If all
 * have expired it removes all, and reads no tree node. */
uint64_t hash_ttl_purge(struct collection *c);

/* Whether the head and both trees agree. For verify.c, which has checked the order of keys. */
bool hash_ttl_verify(struct collection *c);
