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
    void (*on_library)(void *ctx, struct slice code); /* gets function libraries; may be NULL */
    void *ctx;

    /* The current key: */
    uint64_t database;
    int64_t expires_at_ms; /* 0: never */
    uint8_t rdb_type;
    struct buffer key; /* the caller frees it */

    uint64_t stream_database; /* in which the replication stream after this snapshot begins */

    /* Counts of the records skipped so far: */
    uint64_t functions, module_records;
    uint64_t slot_imports; /* Valkey's incoming slot migrations that were in progress */
};

bool rdb_file_is(struct slice beginning);

/* Advances to the next value, which the caller reads with rdb_value_read(). Returns false on
 * failure, or at the end of a file with a valid checksum. */
bool rdb_file_next(struct rdb_file *file);

/* Writing. A key is followed by its value. `crc` is that of the file's bytes before those in *out.
 */
void rdb_file_append_start(struct buffer *out, unsigned version);
void rdb_file_append_database(struct buffer *out, uint64_t database);
void rdb_file_append_key(struct buffer *out, uint8_t rdb_type, struct slice key,
                         int64_t expires_at_ms);
void rdb_file_append_end(struct buffer *out, uint64_t crc);
