/* What RocksDB's C API can't set or ask. */
#pragma once

#include <stdbool.h>

#include <rocksdb/c.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Of an open database as a whole. *error as the C API has it: NULL, or a text for rocksdb_free().
 */
void rocks_options_set(rocksdb_t *db, const char *name, const char *value, char **error);

/* Whether a write has failed, and a thread of RocksDB tries to go on from there. */
bool rocks_recovers(rocksdb_t *db);
/* Whether the recovery from a failed manifest expects file deletions to be disabled, and enables
 * them. Later versions would leave them disabled. */
bool rocks_recovery_enables_deletions(void);

/* For blocks of files. Those of filters and indexes stay before rows do: each read needs several of
 * them, and one row only. */
rocksdb_cache_t *rocks_cache_create(size_t bytes);

#ifdef __cplusplus
}
#endif
