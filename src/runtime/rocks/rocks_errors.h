/* Read errors that RocksDB drops.
 *
 * In several places RocksDB fails to read a block or to open a file, loses the status, and goes on
 * as if there were no rows (rocks_bugs.md). Its API has no way to learn of that. So the linker puts
 * a wrapper around the two functions that all such failures pass through (wraps.cmake), and the
 * wrappers record the first failure of the calling thread.
 *
 * Only for calls that read on the calling thread: no async_io. */
#pragma once

#ifdef __cplusplus
#include <rocksdb/io_status.h>

/* The first failure since rocks_errors_begin(). OK if there was none, or outside a begin/end
 * pair. */
rocksdb::IOStatus rocks_errors_first();
/* Whether this thread is reading a block. A checksum that fails elsewhere need not mean damage:
 * that of an ingested table's properties fits only at RocksDB's second try. */
bool rocks_errors_fetching();

extern "C" {
#endif

/* Bracket this thread's RocksDB calls with these two; pairs do not nest. rocks_errors_end() returns
 * NULL, or the first failure's message, to be freed with rocksdb_free() as in the C API. */
void rocks_errors_begin(void);
char *rocks_errors_end(void);

#ifdef __cplusplus
}
#endif
