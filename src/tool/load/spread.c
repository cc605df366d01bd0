#include "load/spread.h"

#include <math.h>

#include "base/check.h"

#define EXPONENT       0.99
#define SCATTER_ROUNDS 3

static const char *const names[] = {"uniform", "zipf", "latest"};

/* --- the Zipf law: h(x) = x^-EXPONENT, its integral H, and the inverse of that.
 * Hörmann and Derflinger's algorithm ZRI needs an exponent above 1. This is the variant that Apache
 * Commons RNG describes for any positive one: H(1) = 0, and ranks begin at 1. --- */

static double law(double x)
{
    return exp(-EXPONENT * log(x));
}

static double integral(double x)
{
    return expm1((1 - EXPONENT) * log(x)) / (1 - EXPONENT);
}

static double inverse(double y)
{
    return exp(log1p(y * (1 - EXPONENT)) / (1 - EXPONENT));
}

struct spread spread_make(enum spread_kind kind)
{
    return (struct spread){
        .kind = kind,
        .begin = integral(1.5) - 1,
        .accept = 2 - inverse(integral(2.5) - law(2)),
    };
}

/* A rank from 1 to count. */
static uint64_t draw_rank(struct spread *s, struct prng *random, uint64_t count)
{
    if (s->count != count) {
        s->count = count;
        s->end = integral((double)count + 0.5);
    }
    for (;;) {
        double part = (double)(prng_u64(random) >> 11) / 9007199254740992.0; /* 2^53 */
        double y = s->end + part * (s->begin - s->end), x = inverse(y);
        uint64_t rank = x < 1 ? 1 : (uint64_t)(x + 0.5);
        rank = rank > count ? count : rank;
        if ((double)rank - x <= s->accept || y >= integral((double)rank + 0.5) - law((double)rank))
            return rank;
    }
}

/* A permutation of 0 to count - 1. Each step is a bijection of the numbers with as many bits as
 * count - 1 has; a result that is too large is mapped again (cycle walking). So nearly all numbers
 * keep their place when count grows, until it needs another bit. */
static uint64_t scatter(uint64_t number, uint64_t count)
{
    unsigned bits = 64 - (unsigned)__builtin_clzll((count - 1) | 1);
    uint64_t mask = UINT64_MAX >> (64 - bits);
    do {
        for (unsigned round = 0; round < SCATTER_ROUNDS; round++) {
            number = (number + 1) * UINT64_C(0x9e3779b97f4a7c15) & mask;
            number ^= number >> (bits + 1) / 2;
        }
    } while (number >= count);
    return number;
}

uint64_t spread_draw(struct spread *s, struct prng *random, uint64_t count)
{
    CHECK(count > 0);
    if (s->kind == SPREAD_UNIFORM)
        return prng_below(random, count);
    uint64_t rank = draw_rank(s, random, count);
    return s->kind == SPREAD_LATEST ? count - rank : scatter(rank - 1, count);
}

const char *spread_name(enum spread_kind kind)
{
    return names[kind];
}

bool spread_find(struct slice name, enum spread_kind *ret_kind)
{
    for (unsigned i = 0; i < ARRAY_SIZE(names); i++)
        if (slice_is_word(name, names[i])) {
            *ret_kind = (enum spread_kind)i;
            return true;
        }
    return false;
}
