/* How much of this node's log is held for each node that catches up, summed over the groups of all
 * shards. group/group_pins.h has the rules. Any thread may call these functions. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* In place of a node: the entries that this node's damaged replicas can't apply yet. */
#define LOG_HOLDS_SELF 0

struct log_hold {
    uint64_t node;
    uint64_t weight, entries;
    uint64_t rows_bytes; /* the size of the copies for which the entries are held */
};

struct log_holds *log_holds_create(void);
void log_holds_free(struct log_holds *h);

/* Replaces one replica's share of the sums. A share begins as zeros, and must end as zeros. */
void log_holds_set(struct log_holds *h, struct log_hold *inout_share, struct log_hold share);
struct log_hold log_holds_sum(struct log_holds *h, uint64_t node);
/* Returns the other node that holds the most entries, or the most weight; 0 if none holds any. */
uint64_t log_holds_most(struct log_holds *h, bool by_entries);
