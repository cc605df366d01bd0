/* A snapshot of Redis or Valkey (dump.rdb), key by key:
 *
 *   "REDIS" and 4 digits, or "VALKEY" and 3 | records | 0xff | u64 CRC of all before; 0: none
 *
 * A record is a type (rdb_value.h), a key and a value, or an opcode with its operands. Opcodes
 * select the database, give the next key an expiry, or hold what Torc has no use for: the server's
 * version, sizes of tables, and statistics for eviction. Failures are noted in the rdb_in. */
#pragma once

#include "types/rdb_value.h"

struct rdb_file {
    struct rdb_in *in;

    /* Of the current key: */
    uint64_t database;
    int64_t expires_at_ms; /* 0: never */
    uint8_t rdb_type;
    struct buffer key; /* the caller frees it */

    /* What was passed over so far: */
    uint64_t functions, module_records;
    uint64_t slot_imports; /* migrations of slots to this Valkey that were under way */
};

bool rdb_file_is(struct slice beginning);

/* Reads up to the next value, which the caller reads by rdb_value_read(). false: it has failed, or
 * the file has ended and its checksum is right. */
bool rdb_file_next(struct rdb_file *file);
