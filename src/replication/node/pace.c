#include "node/pace.h"

#include <stdbool.h>

void pace_set(struct pace *p, uint64_t bytes_per_s, uint64_t now_us)
{
    if (__atomic_exchange_n(&p->bytes_per_s, bytes_per_s, __ATOMIC_RELAXED) != bytes_per_s)
        __atomic_store_n(&p->free_us, now_us, __ATOMIC_RELAXED);
}

uint64_t pace_rate(const struct pace *p)
{
    return __atomic_load_n(&p->bytes_per_s, __ATOMIC_RELAXED);
}

/* How long they take, rounded up; any number of bytes at any rate. */
static uint64_t took_us(uint64_t bytes, uint64_t rate)
{
    return bytes / rate * 1000000 + (bytes % rate * 1000000 + rate - 1) / rate;
}

uint64_t pace_take(struct pace *p, uint64_t bytes, uint64_t now_us)
{
    uint64_t rate = pace_rate(p), earliest_us = now_us > PACE_BURST_US ? now_us - PACE_BURST_US : 0;
    uint64_t free_us = __atomic_load_n(&p->free_us, __ATOMIC_RELAXED), place_us;
    if (rate == 0)
        return now_us;
    do {
        place_us = free_us > earliest_us ? free_us : earliest_us;
    } while (!__atomic_compare_exchange_n(&p->free_us, &free_us, place_us + took_us(bytes, rate),
                                          true, __ATOMIC_RELAXED, __ATOMIC_RELAXED));
    return place_us > now_us ? place_us : now_us;
}
