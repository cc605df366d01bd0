/* Eviction from a table that has no tier below it: what is evicted is gone.
 *
 * Rows of tree nodes and of Torc's own keyspaces are never evicted. A collection is evicted by
 * evicting its head; the sweep then deletes its nodes (command/upkeep/sweep.h).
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
    EVICT_ANY, /* any row, regardless of use */
    EVICT_TTL, /* rows that expire soon */
};

struct evict_policy {
    enum evict_order order;
    bool volatile_only; /* only rows with a TTL */
};

void table_evict_policy(struct table *t, struct evict_policy policy);

struct table_usage {
    /* Memory of rows and their indexes. In the up to four chunks that are being filled or emptied,
     * only live rows count, so the total changes one row at a time. */
    uint64_t bytes;
    uint64_t hole_bytes; /* part of `bytes`: deleted or replaced rows */
    uint64_t kept_bytes; /* part of `bytes`: rows that the policy is known not to evict */
    /* A counter: the memory that chunks have taken from the system or the heap. */
    uint64_t fresh_bytes;
};
struct table_usage table_usage(const struct table *t);

/* Called before a row is evicted. Must not call the table. */
typedef void table_evicted(void *ctx, const struct key *key, const struct record *record);

/* Does one step of eviction: compacts holes, or evicts or spares one row. Returns the work done, in
 * rows; 0 if nothing can be freed. `urgent` means that writers are about to block: after a long run
 * of spared rows, recently used rows are then evicted too. */
unsigned table_evict(struct table *t, bool urgent, table_evicted *evicted, void *ctx);
