/* Blob files, and the compaction filter, where RocksDB's C API is not enough. The rules are in
 * tier_rocks_blobs.c.
 *
 * RocksDB picks values for blob files by size only, and collects garbage by the age of files only.
 * Its errors don't name a damaged blob file. So the linker puts wrappers around the functions that
 * write and read one blob (wraps.cmake), and RocksDB's own collection stays off. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <rocksdb/c.h>

#ifdef __cplusplus
extern "C" {
#endif

#define ROCKS_BLOB_BYTES_MIN 8192 /* smallest encoded record for a blob file */

struct rocks_blob_file {
    uint64_t number, bytes, garbage_bytes;
};

/* Called on the thread of a compaction. */
struct rocks_blobs_rules {
    void *ctx;
    /* Whether to drop the row. A value in a blob file is not read; it is passed as empty. */
    bool (*may_forget)(void *ctx, const char *key, size_t key_len, const char *value,
                       size_t value_len);
    /* Whether a value of at least ROCKS_BLOB_BYTES_MIN goes into a blob file. */
    bool (*separates)(const char *key, size_t key_len, const char *value);
    /* Called when a compaction starts. Returns the blob files that it should move values out of.
     * The caller frees the array. */
    struct rocks_blob_file *(*victims)(void *ctx, size_t *ret_count);
};

void rocks_blobs_options(rocksdb_options_t *options, const struct rocks_blobs_rules *rules);

/* Returns the database's current blob files, oldest first, or NULL if there are none. The caller
 * frees the array. */
struct rocks_blob_file *rocks_blobs_list(rocksdb_t *db, size_t *ret_count);

#ifdef __cplusplus
}
#endif
