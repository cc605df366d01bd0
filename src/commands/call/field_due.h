/* Due rows: an index of the hashes that have field TTLs, by their earliest expiry. The upkeep scans
 * it (route/field_expiry.h), so it also finds hashes that are on disk only. The rows lie beside the
 * tree nodes of the key's keyspace, in the key's partition:
 *
 *   key:    'F' | be64 the earliest expiry | 20 bytes of the SHA-256 of the hash's key
 *   value:  the hash's key
 *
 * Each head with TTLs has its row, which is written with it and guarded by its stamp and lock. DEL,
 * SET and the like touch only the head, and leave an *orphan*, which HPURGE deletes. Backups and
 * spreading copy no due rows, but derive them from the heads. */
#pragma once

#include "types/head.h"

struct slice field_due_name(uint8_t to[FIELD_DUE_NAME_BYTES], struct slice key, uint64_t due_ms);
