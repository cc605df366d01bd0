/* What tier_rocks_purge.c needs and RocksDB's C API lacks: a sample in each file (tier_sample.h),
 * and a compaction of a range that reports its errors. Errors are as in the C API: NULL, or a text
 * for rocksdb_free(). */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include <rocksdb/c.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Adds a sample to each file written with these options. A file with a range deletion of whole
 * generations is compacted down, level by level, until all rows under the range are gone. */
void rocks_purge_options(rocksdb_options_t *options);

/* A run holds the blob bytes of one keyspace in one partition. A table stores its runs in the
 * property ROCKS_RUNS_NAME, whose suffix is the format version. */
#define ROCKS_RUNS_NAME "torc.blobs.1"
struct rocks_run {
    char prefix[10];  /* row key prefix: partition, generation, keyspace */
    uint8_t bytes[8]; /* u64, little endian */
};

struct rocks_file {
    const char *path;
    int level;
    uint64_t bytes;
    const char *first, *last, *sample; /* first and last key; `sample` is NULL if absent */
    size_t first_len, last_len, sample_len;
    uint64_t oldest_blob; /* the number of the oldest blob file that it refers to; 0: none */
    const struct rocks_run *runs;
    size_t runs_count;
    /* If it has both rows and range deletions, its highest sequence number; else 0. */
    uint64_t ranges_sequence;
};

/* Calls `each` for every table; `file` is valid only during the call. Reads the footer of every
 * table that is not open. */
void rocks_purge_list(rocksdb_t *db, void (*each)(void *ctx, const struct rocks_file *file),
                      void *ctx, char **error);

/* Compacts the keys [first, last] into the last level, and rewrites that level's files that contain
 * them. Blocks until a RocksDB thread has finished. */
void rocks_purge_range(rocksdb_t *db, const char *first, size_t first_len, const char *last,
                       size_t last_len, char **error);

#ifdef __cplusplus
}
#endif
