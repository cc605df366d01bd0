/* Draws which of n keys a request is for, as YCSB does it:
 *
 *   UNIFORM  each as often as the others
 *   ZIPF     key k with a share of 1/k^0.99, the popular ones scattered by a permutation of all
 * keys LATEST   the same, and the newest keys are the popular ones
 *
 * The Zipf law is drawn by rejection-inversion (Hörmann and Derflinger, 1996): no table, no sum
 * over all keys, so the number of keys may grow between two draws. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/prng.h"
#include "base/slice.h"

enum spread_kind { SPREAD_UNIFORM, SPREAD_ZIPF, SPREAD_LATEST };

struct spread {
    enum spread_kind kind;
    uint64_t count;    /* of keys that `end` was worked out for */
    double begin, end; /* the integral of the law before the first key and behind the last */
    double accept;     /* closer to a key than this, and it is taken at once */
};

struct spread spread_make(enum spread_kind kind);
/* 0 to count - 1; count > 0. */
uint64_t spread_draw(struct spread *spread, struct prng *random, uint64_t count);

const char *spread_name(enum spread_kind kind);
bool spread_find(struct slice name, enum spread_kind *ret_kind);
