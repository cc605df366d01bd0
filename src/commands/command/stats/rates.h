/* The node's rates for INFO, over the last one to two seconds. The first shard takes the samples,
 * also while it is idle. Others may use the struct only while they hold that shard. */
#pragma once

#include <stdint.h>

#define RATES_SAMPLE_US 1000000

struct node;

struct rates_counts {
    uint64_t commands, input_bytes, output_bytes;
};

struct rates { /* zeroed: it has no samples */
    uint64_t older_us, newer_us;
    struct rates_counts older, newer;
};

void rates_sample(struct rates *r, const struct node *node, uint64_t now_us);
struct rates_counts rates_per_s(const struct rates *r, const struct node *node, uint64_t now_us);
