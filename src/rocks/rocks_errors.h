/* Read errors that RocksDB drops.
 *
 * In several places RocksDB fails to read a block or to open a file, loses the status, and goes on
 * as if there were no rows (rocks_bugs.md). Its API has no way to learn of that. So the linker puts
 * a wrapper around the two functions that all such failures pass through (CMakeLists.txt), and the
 * wrappers record the first failure of the calling thread.
 *
 * Only for calls that read on the calling thread: no async_io. */
#pragma once

#ifdef __cplusplus
#include <rocksdb/io_status.h>

/* The first failure since rocks_errors_begin(); OK when there was none, or outside of a watch. */
rocksdb::IOStatus rocks_errors_first();

extern "C" {
#endif

/* Around calls of RocksDB by this thread; not nested. rocks_errors_end() returns NULL, or the first
 * failure as the C API tells errors: a text for rocksdb_free(). */
void rocks_errors_begin(void);
char *rocks_errors_end(void);

#ifdef __cplusplus
}
#endif
