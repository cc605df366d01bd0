/* What commands took lately: the last minute, give or take RECENT_SLOT_US, of one shard. Plain
 * value, zeroed is empty; 30 KB a slot. */
#pragma once

#include "base/histogram.h"

#define RECENT_SLOTS   7
#define RECENT_SLOT_US 10000000

enum recent_kind { RECENT_READS, RECENT_WRITES, RECENT_KINDS }; /* reach.recent has one of each */

struct recent {
    struct recent_slot {
        uint64_t number; /* of the slot of time, from 1; 0: empty */
        struct histogram took_us;
    } slots[RECENT_SLOTS];
};

void recent_add(struct recent *r, uint64_t now_us, uint64_t took_us, uint64_t times);
/* Adds what is not older to *sum. */
void recent_sum(const struct recent *r, uint64_t now_us, struct histogram *sum);
