#include "store/weight_sum.h"

#include <stdlib.h>
#include <string.h>

#include "base/hlc.h"
#include "base/mem.h"

#define TTL_PARTS    32
#define WIDTH_MS_MIN 16
#define GROW_BUCKETS 16

struct weight_bucket {
    uint64_t end_ms;
    struct weight_total total;
};

uint64_t weight_end_ms(uint64_t stamp, uint64_t expire_ms)
{
    uint64_t written_ms = hlc_wall_ms(stamp); /* may be ahead of the clock, and of the expiry */
    uint64_t ttl_ms = expire_ms > written_ms ? expire_ms - written_ms : written_ms - expire_ms;
    int width_bits = 63 - __builtin_clzll(ttl_ms / TTL_PARTS | WIDTH_MS_MIN);
    uint64_t end_ms = expire_ms >> width_bits << width_bits;
    return end_ms != 0 ? end_ms : expire_ms;
}

/* A key that goes may have been left out, so a total stops at zero. */
static void total_change(struct weight_total *t, int64_t bytes)
{
    if (bytes < 0 && (t->keys <= 1 || t->bytes <= (uint64_t)-bytes)) {
        *t = (struct weight_total){0};
        return;
    }
    t->keys += bytes > 0 ? 1 : -1;
    t->bytes += bytes;
}

/* The first bucket that ends at end_ms or later. */
static unsigned find(const struct weight_sum *s, uint64_t end_ms)
{
    unsigned low = 0, high = s->count;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        if (s->buckets[middle].end_ms < end_ms)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static void insert(struct weight_sum *s, unsigned at, uint64_t end_ms)
{
    if (s->count == s->cap) {
        s->cap += GROW_BUCKETS;
        s->buckets = mem_realloc(s->buckets, s->cap * sizeof(*s->buckets));
    }
    memmove(s->buckets + at + 1, s->buckets + at, (s->count++ - at) * sizeof(*s->buckets));
    s->buckets[at] = (struct weight_bucket){.end_ms = end_ms};
}

static void drop(struct weight_sum *s, unsigned at)
{
    s->expiring.keys -= s->buckets[at].total.keys;
    s->expiring.bytes -= s->buckets[at].total.bytes;
    memmove(s->buckets + at, s->buckets + at + 1, (--s->count - at) * sizeof(*s->buckets));
}

void weight_sum_change(struct weight_sum *s, struct weight_change change)
{
    if (change.bytes == 0)
        return;
    if (change.end_ms == 0) {
        total_change(&s->lasting, change.bytes);
        return;
    }
    unsigned at = find(s, change.end_ms);
    if (at == s->count || s->buckets[at].end_ms != change.end_ms) {
        if (change.bytes < 0 || s->count == WEIGHT_SUM_BUCKETS_MAX)
            return;
        insert(s, at, change.end_ms);
    }
    struct weight_total *total = &s->buckets[at].total, before = *total;
    total_change(total, change.bytes);
    s->expiring.keys += total->keys - before.keys;
    s->expiring.bytes += total->bytes - before.bytes;
    if (total->keys == 0)
        drop(s, at);
}

void weight_sum_expire(struct weight_sum *s, uint64_t now_ms)
{
    while (s->count > 0 && s->buckets[0].end_ms <= now_ms)
        drop(s, 0);
}

void weight_sum_clear(struct weight_sum *s)
{
    free(s->buckets);
    *s = (struct weight_sum){0};
}

uint64_t weight_sum_memory(const struct weight_sum *s)
{
    return s->cap * sizeof(*s->buckets);
}
