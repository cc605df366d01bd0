/* Options and queries that RocksDB's C API lacks. */
#pragma once

#include <stdbool.h>

#include <rocksdb/c.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Sets a database-wide option on an open database. On failure *error is a message, to be freed with
 * rocksdb_free() as in the C API. */
void rocks_options_set(rocksdb_t *db, const char *name, const char *value, char **error);

/* Whether a RocksDB thread is trying to recover from a failed write. */
bool rocks_recovers(rocksdb_t *db);
/* Whether the recovery from a failed manifest expects file deletions to be disabled, and enables
 * them. From version 8.9 on it would leave them disabled. */
bool rocks_recovery_enables_deletions(void);
/* Deletes the files that nothing uses any more, unless a checkpoint is being taken. */
void rocks_delete_obsolete_files(rocksdb_t *db);

/* Creates the block cache. Filter and index blocks have priority over data blocks: each read needs
 * several of them, but only one row. */
rocksdb_cache_t *rocks_cache_create(size_t bytes);
/* Frees all blocks that are not in use. */
void rocks_cache_clear(rocksdb_cache_t *cache);

/* Creates the options of ingests, which move their files and do not write to them. */
rocksdb_ingestexternalfileoptions_t *rocks_ingest_options_create(void);

#ifdef __cplusplus
}
#endif
