/* The keys that an import has read, each with its line, to find records that overwrite one another.
 *
 * Only a 64-bit hash of each key is kept, so memory does not depend on key length: 12 bytes a slot,
 * 96 MiB at most. The chance of any collision in a full table is below one in a million. Once the
 * table is full, keys are still looked up, but only the latest new one is remembered. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

#define SEEN_KEYS_MAX 5000000

/* A zeroed struct with keys_max set is empty. */
struct seen {
    size_t keys_max;
    size_t keys;
    uint64_t not_added;            /* new keys that came when the table was full */
    uint64_t last_hash, last_line; /* of the latest of those */
    size_t capacity;               /* 0, or a power of two */
    struct seen_slot *slots;
};

/* Records a key on `line` (from 1). Returns the line of its previous occurrence, or 0 if it is new.
 * Line numbers are capped at UINT32_MAX. */
uint64_t seen_add(struct seen *seen, struct slice keyspace, struct slice key, uint64_t line);
void seen_done(struct seen *seen);
