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

/* Files written with these options get a sample. One that has a deleted range of whole generations
 * is compacted into the next level, until the range has met all rows that it hides. */
void rocks_purge_options(rocksdb_options_t *options);

/* What one keyspace of a partition has in blob files. A table stores its runs as ROCKS_RUNS_NAME,
 * whose number is that of the format. */
#define ROCKS_RUNS_NAME "torc.blobs.1"
struct rocks_run {
    char prefix[10];  /* of the row keys */
    uint8_t bytes[8]; /* u64, little endian */
};

struct rocks_file {
    const char *path;
    int level;
    uint64_t bytes;
    const char *first, *last, *sample; /* first and last key; sample NULL: written without one */
    size_t first_len, last_len, sample_len;
    uint64_t oldest_blob; /* the number of the oldest blob file that it refers to; 0: none */
    const struct rocks_run *runs;
    size_t runs_count;
};

/* The file is borrowed for the call of `each`. Reads the end of every file that is not open. */
void rocks_purge_list(rocksdb_t *db, void (*each)(void *ctx, const struct rocks_file *file),
                      void *ctx, char **error);

/* Compacts the keys [first, last] into the last level, and rewrites its files that have them.
 * Blocks while a thread of RocksDB does it. */
void rocks_purge_range(rocksdb_t *db, const char *first, size_t first_len, const char *last,
                       size_t last_len, char **error);

#ifdef __cplusplus
}
#endif
