/* Rows as a shard's recent shared transactions left them, for txn_overlay_scout().
 *
 * A hint may be wrong: no other write updates it, and only its key's hash names it. The hints that
 * were put longest ago are evicted first. */
#pragma once

#include "store/record.h"

#define TXN_HINT_VALUE_BYTES_MAX (64u << 10)
#define TXN_HINT_LIFE_US         60000000

struct txn_hints;

struct txn_hints *txn_hints_create(void);
void txn_hints_free(struct txn_hints *h); /* NULL is allowed */
/* Returns NULL if there is none. The record is valid until the next put or trim. */
const struct record *txn_hints_get(const struct txn_hints *h, const struct key *key);
/* Copies the record. A tombstone, or a value that is too long, only removes the key's hint. */
void txn_hints_put(struct txn_hints *h, const struct key *key, const struct record *record,
                   uint64_t now_us);
/* Evicts the hints that are too old, and more until the rest fits. */
void txn_hints_trim(struct txn_hints *h, uint64_t bytes_max, uint64_t now_us);
uint64_t txn_hints_bytes(const struct txn_hints *h);
