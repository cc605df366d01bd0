/* Which rows the cold tier may discard by itself, and which partitions keep their tombstones.
 *
 * A tier discards rows of dropped keyspaces, tombstones and expired records, as tier_policy allows.
 * A partition of a quorum keyspace keeps the latter two: otherwise a replica that missed the delete
 * would resurrect the value. They may be discarded only when their stamp, and their expiry, if they
 * have one, are at or below the partition's purge stamp; with a purge stamp of 0 none may.
 *
 * The set of partitions that keep deletes is a meta row of the tier, stored before the first bulk
 * load that may hold such rows:
 *
 *   u8 format 1 | u16 partition, ascending (little endian), to the end
 *
 * Purge stamps are not stored: after a start they are 0 until they are set again. Until the set
 * has been read, every partition keeps its deletes.
 *
 * Any thread may read. Only one thread may set a given partition's purge stamp. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/slice.h"

#define TIER_KEEP_NAME "deletes stay" /* name of the meta row */
#define TIER_PURGE_ALL UINT64_MAX     /* the purge stamp of partitions that keep nothing */

struct tier_policy;

struct tier_keep {  /* all fields are atomic */
    uint64_t *kept; /* by partition: ~purge stamp, so that 0 is TIER_PURGE_ALL; NULL: all are 0 */
    uint64_t changes, stored; /* changes made to the set; changes saved in the meta row */
    bool unread;              /* the meta row was not read yet */
};

void tier_keep_done(struct tier_keep *k);

void tier_keep_set(struct tier_keep *k, uint16_t partition, uint64_t purge_stamp);
uint64_t tier_keep_purge(const struct tier_keep *k, uint16_t partition);

static inline bool tier_keeps(const struct tier_keep *k, uint16_t partition)
{
    return tier_keep_purge(k, partition) != TIER_PURGE_ALL;
}

/* For tier implementations; one thread at a time. Returns true if the set differs from the meta
 * row, and then appends the new row to *out. Once that row is durable, pass *ret_changes to
 * tier_keep_stored(). */
bool tier_keep_changed(const struct tier_keep *k, struct buffer *out, uint64_t *ret_changes);
void tier_keep_stored(struct tier_keep *k, uint64_t changes);
/* Loads the meta row when the tier opens; `stored` is empty if there is none. Fails with ST_CORRUPT
 * or ST_VERSION. */
int tier_keep_load(struct tier_keep *k, struct slice stored);

/* Whether the row may be discarded now. Rows that can't be decoded are kept. */
bool tier_may_forget(const struct tier_keep *k, const struct tier_policy *policy, struct slice row,
                     struct slice value);
