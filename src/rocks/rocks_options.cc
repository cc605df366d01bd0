#include "rocks/rocks_options.h"

#include <cstring>
#include <memory>

#include <rocksdb/cache.h>
#include <rocksdb/db.h>

/* As RocksDB's db/c.cc has it. */
struct rocksdb_t {
    rocksdb::DB *rep;
};
struct rocksdb_cache_t {
    std::shared_ptr<rocksdb::Cache> rep;
};

constexpr double FILTERS_AND_INDEXES = 0.9; /* of the cache; half is RocksDB's default */

void rocks_options_set(rocksdb_t *db, const char *name, const char *value, char **error)
{
    rocksdb::Status st = db->rep->SetDBOptions({{name, value}});
    if (!st.ok())
        *error = strdup(st.ToString().c_str());
}

/* There is no other way to ask. Resume() does nothing where all is well, or where the failure is
 * one that lasts. It recovers by itself only where RocksDB is stopped and no thread sees to that.
 */
bool rocks_recovers(rocksdb_t *db)
{
    return db->rep->Resume().IsBusy();
}

bool rocks_recovery_enables_deletions(void)
{
    return ROCKSDB_MAJOR < 9;
}

rocksdb_cache_t *rocks_cache_create(size_t bytes)
{
    return new rocksdb_cache_t{rocksdb::NewLRUCache(bytes, -1, false, FILTERS_AND_INDEXES)};
}
