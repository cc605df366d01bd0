/* A Bloom filter of 64-bit hashes that grows on demand (Almeida et al., "Scalable Bloom Filters",
 * 2007). There are no false negatives. The false positive rate is a few percent while the filter
 * can grow, and rises after that. A filter that is too full to be useful becomes saturated: it
 * frees its memory and matches every hash. A zeroed struct is an empty filter. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define HASH_FILTER_LEVELS    12
#define HASH_FILTER_BYTES_MIN (16u << 10)

struct hash_filter {
    unsigned count; /* number of levels; hashes are added to the last */
    bool saturated;
    uint64_t added; /* hashes in the last level */
    uint64_t bytes, bytes_max;
    struct hash_filter_level {
        uint64_t *words;
        uint64_t count;
    } levels[HASH_FILTER_LEVELS];
};

/* Sets the memory limit; HASH_FILTER_BYTES_MIN is always allowed. A filter above the new limit
 * becomes saturated. */
void hash_filter_limit(struct hash_filter *f, uint64_t bytes_max);
void hash_filter_add(struct hash_filter *f, uint64_t hash);
bool hash_filter_has(const struct hash_filter *f, uint64_t hash);
void hash_filter_done(struct hash_filter *f); /* frees the memory; leaves the filter saturated */
