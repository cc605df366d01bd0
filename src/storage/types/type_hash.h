/* Hashes: fields with values. See collection.h for the usage rules and common operations.
 * An expired field counts as absent (hash_ttl.h). */
#pragma once

#include "types/collection.h"

#define HASH_KEEP_TTL UINT64_MAX

bool type_hash_get(struct collection *c, struct slice field, struct slice *ret_value);
/* Returns true if the field is new. expire_ms: a Unix time, 0 for no TTL, or HASH_KEEP_TTL. */
bool type_hash_put(struct collection *c, struct slice field, struct slice value,
                   uint64_t expire_ms);
/* type_hash_put() without a TTL. */
bool type_hash_set(struct collection *c, struct slice field, struct slice value);
bool type_hash_remove(struct collection *c, struct slice field); /* true: the field existed */
/* Sets the expiry of a field that exists; 0 removes it. */
void type_hash_expire(struct collection *c, struct slice field, uint64_t expire_ms);
