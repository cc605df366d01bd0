#include "rocks/rocks_options.h"

#include <cstring>
#include <memory>

#include <rocksdb/cache.h>
#include <rocksdb/db.h>
#if ROCKSDB_MAJOR >= 8
#include <rocksdb/advanced_cache.h>
#endif

/* Must match the definitions in RocksDB's db/c.cc. */
struct rocksdb_t {
    rocksdb::DB *rep;
};
struct rocksdb_cache_t {
    std::shared_ptr<rocksdb::Cache> rep;
};
struct rocksdb_ingestexternalfileoptions_t {
    rocksdb::IngestExternalFileOptions rep;
};

constexpr double FILTERS_AND_INDEXES = 0.9; /* share of the cache; RocksDB's default is 0.5 */

void rocks_options_set(rocksdb_t *db, const char *name, const char *value, char **error)
{
    rocksdb::Status st = db->rep->SetDBOptions({{name, value}});
    if (!st.ok())
        *error = strdup(st.ToString().c_str());
}

/* RocksDB has no direct query for this. Resume() does nothing if the database is healthy or the
 * failure is permanent. It runs a recovery itself only if RocksDB is stopped and no thread is
 * recovering it. */
bool rocks_recovers(rocksdb_t *db)
{
    return db->rep->Resume().IsBusy();
}

bool rocks_recovery_enables_deletions(void)
{
    return ROCKSDB_MAJOR * 100 + ROCKSDB_MINOR < 809;
}

void rocks_delete_obsolete_files(rocksdb_t *db)
{
    if (!db->rep->DisableFileDeletions().ok())
        return;
#if ROCKSDB_MAJOR < 9
    db->rep->EnableFileDeletions(false).PermitUncheckedError();
#else
    db->rep->EnableFileDeletions().PermitUncheckedError();
#endif
}

rocksdb_cache_t *rocks_cache_create(size_t bytes)
{
    return new rocksdb_cache_t{rocksdb::NewLRUCache(bytes, -1, false, FILTERS_AND_INDEXES)};
}

void rocks_cache_clear(rocksdb_cache_t *cache)
{
    cache->rep->EraseUnRefEntries();
}

/* The manifest has each file's sequence number. By default RocksDB 7 also writes it into the file,
 * and syncs that while it holds the database's mutex. Shards take that mutex for snapshots and
 * statistics, so a slow sync would stop their heartbeats. */
rocksdb_ingestexternalfileoptions_t *rocks_ingest_options_create(void)
{
    auto *options = new rocksdb_ingestexternalfileoptions_t;
    options->rep.move_files = true;
    options->rep.write_global_seqno = false;
    return options;
}
