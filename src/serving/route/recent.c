#include "route/recent.h"

static uint64_t number_at(uint64_t now_us)
{
    return now_us / RECENT_SLOT_US + 1;
}

void recent_add(struct recent *r, uint64_t now_us, uint64_t took_us, uint64_t times)
{
    uint64_t number = number_at(now_us);
    struct recent_slot *slot = &r->slots[number % RECENT_SLOTS];
    if (slot->number != number) {
        histogram_reset(&slot->took_us);
        slot->number = number;
    }
    histogram_add_many(&slot->took_us, took_us, times);
}

void recent_sum(const struct recent *r, uint64_t now_us, struct histogram *sum)
{
    for (unsigned i = 0; i < RECENT_SLOTS; i++)
        if (r->slots[i].number != 0 && r->slots[i].number + RECENT_SLOTS > number_at(now_us))
            histogram_merge(sum, &r->slots[i].took_us);
}
