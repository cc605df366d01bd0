/* The rows that TOP adds up over shards and nodes. A row counts the requests that have something in
 * common, such as their key, and describes that by one of them, its example.
 *
 *   row      u8 kind | u64 node | u64 id | u64 amount | u64 detail | u32 length | example
 *   example  u64 key id | u32 place | u8 db | u8 cut | (u32 length | bytes) for each enum top_text
 *
 * Rates are in requests per 1,000 s. */
#pragma once

#include <stdbool.h>

#include "base/codec.h"

#define TOP_RATE_UNIT 1000 /* one request a second */

/* The key id of a slow command that has a key. */
#define TOP_SLOW_KEY_ID 2

/* Unless noted, `amount` is the rate of requests and `detail` that of writes. */
enum top_kind {
    TOP_KEYS,
    TOP_PARTITIONS,
    TOP_COMMANDS,
    TOP_CLIENTS, /* from here on, an id is unique only within its node */
    TOP_PAIRS,   /* one client's requests for one key */
    TOP_NODES,   /* detail: the milliseconds that were sampled */
    TOP_SLOW,    /* amount: the microseconds that it took; detail: its age in seconds */
    TOP_KINDS,
};

enum top_text { TOP_KEY, TOP_COMMAND, TOP_ADDRESS, TOP_NAME, TOP_USER, TOP_TEXTS };

struct top_example {
    uint64_t key_id; /* 0: the request has no key */
    uint32_t place;
    uint8_t db;
    uint8_t cut; /* not 0: the text has only the start of the key */
    struct slice text[TOP_TEXTS];
};

struct top_row {
    uint8_t kind;
    uint64_t node, id, amount, detail;
    struct slice example;
};

void top_example_append(struct buffer *out, const struct top_example *e);
struct top_example top_example_read(struct slice bytes); /* what is missing reads as empty */
void top_row_append(struct buffer *out, const struct top_row *row);

static inline uint64_t top_example_key_id(struct slice bytes)
{
    uint64_t id;
    return take_u64(&bytes, &id) ? id : 0;
}

/* Adds up the rows with the same kind and id, and sorts them by kind, then by falling amount. Skips
 * unknown kinds, and stops at a malformed row. The result ends with a row of kind TOP_KINDS, and
 * points into `bytes`. The caller frees it. */
struct top_row *top_rows_merge(struct slice bytes, uint64_t hash_seed);
