/* A Bloom filter of 64-bit hashes that grows with what is added (Almeida et al., "Scalable Bloom
 * Filters", 2007). A hash that was added is always found. Of the others, a few percent are found
 * while the filter may grow, and more after that. A filter that is too full to be of use frees its
 * memory and finds every hash. All zero is an empty filter. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define HASH_FILTER_LEVELS    12
#define HASH_FILTER_BYTES_MIN (16u << 10)

struct hash_filter {
    unsigned count; /* of levels; hashes are added to the last */
    bool saturated;
    uint64_t added; /* to the last level */
    uint64_t bytes, bytes_max;
    struct hash_filter_level {
        uint64_t *words;
        uint64_t count;
    } levels[HASH_FILTER_LEVELS];
};

/* It may always take HASH_FILTER_BYTES_MIN. If it is above the new limit, it is saturated. */
void hash_filter_limit(struct hash_filter *f, uint64_t bytes_max);
void hash_filter_add(struct hash_filter *f, uint64_t hash);
bool hash_filter_has(const struct hash_filter *f, uint64_t hash);
void hash_filter_done(struct hash_filter *f); /* it is saturated afterwards */
