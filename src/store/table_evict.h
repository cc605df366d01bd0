/* Eviction from a table that has no tier below it: what is evicted is gone.
 *
 * Rows of tree nodes and of Torc's own keyspaces are never evicted. A collection goes with its
 * head, and the sweep deletes its nodes (command/upkeep/sweep.h).
 *
 * Reads and puts do no work for eviction beyond the count of uses that each row has anyway. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "store/key.h"
#include "store/record.h"

struct table;

enum evict_order {
    EVICT_NOTHING,
    EVICT_LRU, /* rows that were not used lately */
    EVICT_LFU, /* rows that are seldom used */
    EVICT_ANY, /* uses do not count */
    EVICT_TTL, /* rows that expire soon */
};

struct evict_policy {
    enum evict_order order;
    bool volatile_only; /* only rows with a TTL */
};

void table_evict_policy(struct table *t, struct evict_policy policy);

struct table_usage {
    /* Rows and their indexes. Up to four chunks that are filled or emptied right now count with
     * their live rows only, so the number moves a row at a time. */
    uint64_t bytes;
    uint64_t hole_bytes; /* a part of it: rows that were deleted or replaced */
    uint64_t kept_bytes; /* a part of it: what the policy is known not to evict */
};
struct table_usage table_usage(const struct table *t);

/* Called before the row goes. Must not call the table. */
typedef void table_evicted(void *ctx, const struct key *key, const struct record *record);

/* One small step towards less memory: it closes holes, or judges one row. Returns the work done, in
 * rows; 0 when nothing can be freed. `urgent`: writers are about to wait, so after a long run of
 * rows that had to be spared it evicts some that were used. */
unsigned table_evict(struct table *t, bool urgent, table_evicted *evicted, void *ctx);
