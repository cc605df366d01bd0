/* Reads of RocksDB's files that don't wait for the disk.
 *
 * RocksDB knows two ways to look for a row: in its own cache, or with whatever reads it takes. In
 * between lies what the system has in memory of its files, which after a start is all that there
 * is: a few microseconds away, and not worth another thread. */
#pragma once

#include <stdbool.h>

#ifdef __cplusplus
#include <memory>

#include <rocksdb/file_system.h>

/* The default file system, but for files that are read at random. rocks_files_env() has it. */
std::shared_ptr<rocksdb::FileSystem> rocks_reads_file_system();

extern "C" {
#endif

/* A longer read takes too long for who can't wait, from memory too. */
#define ROCKS_READS_NOWAIT_MAX (64u << 10)

/* From now on a read by this thread that would wait for the disk fails instead, and what asked for
 * it ends with "Operation timed out"; until it is told otherwise. */
void rocks_reads_wait(bool wait);

#ifdef __cplusplus
}
#endif
