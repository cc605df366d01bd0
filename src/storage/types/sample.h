/* Uniform random sampling of a collection, for HRANDFIELD, SRANDMEMBER, SPOP and ZRANDMEMBER. Time
 * and memory grow with the sample, not with the collection. The ranks depend only on the random
 * numbers and the count, so a single run requests all the cold leaves it needs. An expired
 * field of a hash is drawn again. */
#pragma once

#include "types/collection.h"

struct sample {
    struct collection *collection;
    uint64_t left;
    bool distinct;
    struct buffer ranks; /* uint64_t ranks drawn so far, if `distinct` */
    struct map64 *moved; /* sparse Fisher-Yates shuffle: position -> rank + 1, if moved */
};

#define SAMPLE_AUTO __attribute__((cleanup(sample_free)))

/* Returns the sample size: `count`, capped at the collection's size if `distinct`, and 0 for an
 * empty collection. The collection must not change until the last element is drawn. */
uint64_t sample_begin(struct sample *s, struct collection *c, uint64_t count, bool distinct);
bool sample_next(struct sample *s, struct element *ret_element);
/* Removes the elements drawn so far. Requires `distinct`. */
void sample_remove(struct sample *s);
void sample_free(struct sample *s);
