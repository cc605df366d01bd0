/* Draws which of n keys a request is for, as YCSB does it:
 *
 *   UNIFORM  all keys are equally likely
 *   ZIPF     rank k has a weight of 1/k^0.99; a permutation scatters the popular keys
 *   LATEST   like ZIPF, but the newest keys are the popular ones
 *
 * The Zipf law is drawn by rejection-inversion (Hörmann and Derflinger, 1996). That needs no table
 * and no sum over all keys, so the number of keys may grow between two draws. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/prng.h"
#include "base/slice.h"

enum spread_kind { SPREAD_UNIFORM, SPREAD_ZIPF, SPREAD_LATEST };

struct spread {
    enum spread_kind kind;
    uint64_t count;    /* the number of keys that `end` was computed for */
    double begin, end; /* the Zipf law's integral before the first key and after the last */
    double accept;     /* a sample this close to a rank is accepted at once */
};

struct spread spread_make(enum spread_kind kind);
/* Returns a key number from 0 to count - 1. Requires count > 0. */
uint64_t spread_draw(struct spread *spread, struct prng *random, uint64_t count);

const char *spread_name(enum spread_kind kind);
bool spread_find(struct slice name, enum spread_kind *ret_kind);
