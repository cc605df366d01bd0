/* The total weight of a set of keys, some of which expire unseen. It never exceeds the true total.
 *
 * A key with a TTL is kept in a bucket that ends a little before its expiry: by less than 1/32 of
 * the TTL that it was written with, or 16 ms. So a few buckets serve any mix of TTLs, and nothing
 * has to be counted again. A key that would need more than WEIGHT_SUM_BUCKETS_MAX is left out.
 *
 * A zeroed struct is an empty sum. */
#pragma once

#include <stdint.h>

#define WEIGHT_SUM_BUCKETS_MAX 2048

struct weight_change {
    int64_t bytes;   /* of one key; negative if it goes */
    uint64_t end_ms; /* weight_end_ms() */
};

struct weight_total {
    uint64_t keys, bytes;
};

struct weight_sum {
    struct weight_total lasting, expiring;
    struct weight_bucket *buckets; /* the earliest first */
    unsigned count, cap;
};

/* When a record's bucket ends; 0 if expire_ms is. */
uint64_t weight_end_ms(uint64_t stamp, uint64_t expire_ms);

void weight_sum_change(struct weight_sum *s, struct weight_change change);
/* Drops the buckets that have ended. Call before reading the totals; now_ms never goes back. */
void weight_sum_expire(struct weight_sum *s, uint64_t now_ms);
void weight_sum_clear(struct weight_sum *s); /* also frees its memory */
uint64_t weight_sum_memory(const struct weight_sum *s);
