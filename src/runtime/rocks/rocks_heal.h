/* Removes damaged table and blob files from a cluster member's tier.
 *
 *   1. A checksum fails, in any read. A blob's key names its partition. A table is read through,
 *      and the keys on both sides of each damaged block, a hole, say which partitions it may hold.
 *   2. These are marked (store/tier_damage.h), until the cluster has replaced their rows here.
 *   3. Once no snapshot is older than that, the hole is dead, and compactions read it as empty.
 *      Other readers never do, and the file is never changed: checkpoints may share it.
 *   4. The file is compacted away, and deleted.
 *
 * Meanwhile the tier takes writes. If a compaction meets a hole that is not dead, compactions
 * pause. If they fail on damage that can't heal, such as in meta rows, RocksDB refuses
 * all writes (host/tier_alarm.h).
 *
 * Blobs that a hole referred to never count as garbage, so their file stays until all older ones
 * are gone. Only one tier of a process can heal, since the linker's wrappers have no context. */
#pragma once

#include <rocksdb/c.h>

#include "store/tier_damage.h"

#ifdef __cplusplus
#include <set>

#include <rocksdb/slice.h>
#include <rocksdb/status.h>

/* For rocks_blobs.cc. This thread begins or ends a compaction; the first call returns the blob
 * files to move values out of. */
std::set<uint64_t> rocks_heal_compaction_begin();
void rocks_heal_compaction_end();
/* Reports a damaged blob. Returns whether this tier heals. */
bool rocks_heal_blob(uint64_t file, const rocksdb::Slice &row, const rocksdb::Status &why);

extern "C" {
#endif

/* Call it before the database at `path` is opened. `failed` is as in tier_policy, but not NULL.
 * The result is valid until rocks_heal_end(). */
struct tier_damage *rocks_heal_begin(rocksdb_options_t *options, const char *path,
                                     void (*failed)(void *ctx, int st, const char *why), void *ctx);
/* Starts background work that is due. Call it often, from one thread. Returns whether compactions
 * should pause. */
bool rocks_heal_tick(rocksdb_t *db);
void rocks_heal_stop(void); /* before the database is closed */
void rocks_heal_end(void);  /* after that */

#ifdef __cplusplus
}
#endif
