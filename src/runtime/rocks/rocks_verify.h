/* Checks one table or blob file of the cold tier, without a database around it. */
#pragma once

#include <stddef.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Reads all blocks of the file and compares their checksums. ST_CORRUPT: it is damaged; ST_IO: it
 * can't be read. Both write RocksDB's text to `why`. The file is not changed. */
int rocks_verify_table(const char *path, char *why, size_t why_bytes);

#ifdef __cplusplus
}
#endif
