/* Room on the disk, as RocksDB takes it and gives it back. What was deleted takes as much as before
 * until a compaction has written what is left anew, and that needs room until it ends. */
#pragma once

#include <rocksdb/c.h>

#include <stdbool.h>
#include <stdint.h>

/* tier_rocks_compact_bytes() and the others of store/tier.h */
uint64_t rocks_room_compact_bytes(rocksdb_t *db);
uint64_t rocks_room_passing_bytes(rocksdb_t *db, const char *path);
bool rocks_room_compacts(rocksdb_t *db); /* right now */
void rocks_room_reclaim(rocksdb_t *db);

uint64_t rocks_room_level0_bytes(rocksdb_t *db);
/* How long an ingest waits for compactions; its rows take file_bytes when compressed. The wait
 * grows with the backlog, since one that lasted until a compaction ends would stop all writers. */
uint64_t rocks_room_wait_ms(uint64_t level0_files, uint64_t level0_bytes, uint64_t file_bytes,
                            uint64_t row_bytes);
uint64_t rocks_room_blob_bytes(rocksdb_t *db); /* without garbage */
/* Room is kept for emptying blob files of so many bytes at a time. */
uint64_t rocks_room_victim_bytes(rocksdb_t *db);
