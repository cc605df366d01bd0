/* Rows of the conflict ledger. Each holds a record that lost against a concurrent write.
 * replica_lost.c decides when to add one.
 *
 * They are records of the partition under ROW_KEYSPACE_LOST, and are replicated like any other. Key
 * (big endian, so that the rows of a key are adjacent, latest first):
 *
 *   u32 incarnation of the keyspace | u64 hash of the key | u64 ~stamp | u64 actor | u64 counter
 *
 * The last three fields come from the losing record, so every replica would make the same row.
 * Value (little endian, varint = LEB128):
 *
 *   u8 format 1 | u64 node | varint key length | key | the record that lost (store/record.h) */
#pragma once

#include <stdint.h>

#include "base/buffer.h"
#include "store/record.h"

#define LOST_KEY_BYTES    36
#define LOST_SPACE_BYTES  4  /* prefix shared by the rows of one keyspace */
#define LOST_PREFIX_BYTES 12 /* prefix shared by the rows of one key; hashes may collide */

void lost_prefix(uint8_t to[LOST_PREFIX_BYTES], uint32_t incarnation, struct slice key);
void lost_key(uint8_t to[LOST_KEY_BYTES], uint32_t incarnation, struct slice key,
              const struct record *record);
/* Returns the keyspace incarnation in a row key of LOST_KEY_BYTES. */
uint32_t lost_incarnation(struct slice row_key);

struct lost {
    uint64_t node; /* the node that accepted the write; 0: unknown */
    struct slice key;
    struct record record;
};
void lost_write(struct buffer *out, const struct lost *lost);
/* The result's slices point into `value`. Fails with ST_VERSION or ST_PROTOCOL. */
int lost_read(struct slice value, struct lost *ret_lost);
