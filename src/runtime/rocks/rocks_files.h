/* RocksDB's files on the local disk, and what it is told when a write to them fails.
 *
 * A write that finds no room is reported to RocksDB as a retryable error, not as NoSpace: after its
 * recovery from NoSpace, version 7.8 still takes itself for stopped, and the next ingest ends the
 * process. After a retryable error it tries a compaction again a second later; if its WAL or
 * manifest failed, it stops, and tries each second to make them anew. */
#pragma once

#include <stdbool.h>

#include <rocksdb/c.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The default environment, but for failed writes and rocks_reads.h. For rocksdb_env_destroy(). */
rocksdb_env_t *rocks_files_env(void);

/* While they rest, compactions fail at their first write, once one has found no room. */
void rocks_files_rest(bool rests);

/* Whether what was lacking last was room on the disk, rather than descriptors or memory. */
bool rocks_files_lacked_room(void);

/* Around a call of RocksDB, by one thread at a time. Once a manifest has failed, the call begins no
 * other: that is left to the recovery. True: one has failed or was begun, so that an error of the
 * call may be the manifest's. */
void rocks_files_watch_begin(void);
bool rocks_files_watch_end(void);

/* From now on this thread's writes fail as if something were lacking; until it says otherwise. */
void rocks_files_refuse(bool refuses);

/* Meanwhile no file is made, written, renamed or deleted, and RocksDB is told that it was: the
 * directory stays as a crash would leave it. Only for a database that is closed before the thaw. */
void rocks_files_freeze(bool freezes);

/* Whether the disk was full when RocksDB began its log, so that a write to it may find no room. */
bool rocks_files_log_short(void);

#ifdef __cplusplus
}
#endif
