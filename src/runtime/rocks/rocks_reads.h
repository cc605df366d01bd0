/* Reads of RocksDB's files that don't wait for the disk.
 *
 * RocksDB can either search only its block cache, or do blocking reads. This adds a third mode,
 * which also reads from the kernel's page cache, the only warm cache after a restart. Such a read
 * takes a few microseconds, too little to hand to another thread. */
#pragma once

#include <stdbool.h>

#ifdef __cplusplus
#include <memory>

#include <rocksdb/file_system.h>

/* The default file system, with our own random-access files. Used by rocks_files_env(). */
std::shared_ptr<rocksdb::FileSystem> rocks_reads_file_system();

extern "C" {
#endif

/* The largest non-blocking read. Larger ones take too long even from the page cache. */
#define ROCKS_READS_NOWAIT_MAX (64u << 10)

/* Sets this thread's read mode. While `wait` is false, a read that would block on the disk fails,
 * and the RocksDB call returns "Operation timed out". */
void rocks_reads_wait(bool wait);

#ifdef __cplusplus
}
#endif
