/* Records of a keyspace with SIBLINGS: all concurrent values of a key, as a dotted version vector
 * set (Almeida et al., "Scalable and Accurate Causality Tracking for Eventually Consistent Stores",
 * 2014). A value is removed only by a write whose context names it, by its TTL, or by a flush.
 *
 * The record has one PART for each actor that wrote the key, on the zero base:
 * - last: the actor's latest counter on this key, deletes included. These are the record's dots.
 * - gone: the actor's values up to this counter were replaced.
 * - stamp: of the latest write that changed the part, by any actor.
 * - its values above `gone`. Writes that waited for the key together share a counter.
 *
 *   versions  u8 2 | varint n | n x (u64 actor | varint last), without the record's own dot
 *             | each part, actors ascending:
 *               u64 stamp | varint gone | varint v | v x varint counter
 *   value     all values in that order: varint expire_ms (0: never) | varint length | bytes
 *
 * The record's own dot and stamp are those of the part with the greatest (stamp, actor). It expires
 * with its last value, and is a tombstone if it has none. So the store needs to know nothing of
 * siblings, and whatever copies `value` copies them all.
 *
 * Merging takes the greater last, gone and stamp of each actor, and all values above `gone`. The
 * floor removes the values that had expired by its time, and the empty parts that have not changed
 * since. Slices and *scratch are as in version.h. */
#pragma once

#include "replica/siblings_context.h"
#include "replica/version.h"

/* Limits on a record after a write. Expired values count until they are replaced or the floor
 * passes them. Merging drops nothing, so a record may reach these limits once for each actor. */
#define SIBLINGS_VALUES_MAX 64u
#define SIBLINGS_BYTES_MAX  (1u << 20) /* total size of the values, even if there is only one */

static inline bool siblings_record(const struct record *r)
{
    return r->versions.len > 0 && r->versions.data[0] == VERSION_SIBLINGS;
}

/* --- reading --- */

struct sibling {
    struct slice value;
    uint64_t expire_ms; /* 0: never */
};

/* Consumes the first value of a record's `value`, which may be untrusted. Returns false at the end,
 * or if it is malformed (packed->len > 0). */
bool siblings_take(struct slice *packed, struct sibling *ret_sibling);
/* Replaces *out by an array of struct sibling: the values of `packed` that are live at now_ms.
 * They are sorted by their bytes.
 * Equal values appear once, with their latest expiry. Returns how many; ST_CORRUPT: malformed. */
int siblings_live(struct slice packed, uint64_t now_ms, struct buffer *out);

/* --- writing --- */

/* Replaces the values that the context names by `value` (NULL, or already expired: by nothing).
 * The value is copied. Call it from replica_write.run(), with `looks` set and `builds` not.
 *
 * Errors leave the record unchanged:
 * - ST_NOTFOUND (BEHIND): the context names a write that this replica lacks. The coordinator then
 *   reads the key from the other owners and calls run() once more. Only the last run counts.
 * - ST_LIMIT: too many values or bytes would be left. A delete always fits, and so does a write
 *   that replaces all values by one of at most SIBLINGS_BYTES_MAX. */
int siblings_edit(struct version_edit *e, const struct siblings_context *context,
                  const struct sibling *value);

/* --- for version.c --- */

int siblings_check(const struct record *r); /* ST_PROTOCOL: malformed */
bool siblings_settle(struct record *r, uint64_t floor, struct buffer *scratch);
enum version_merged siblings_merge(const struct record *first, const struct record *other,
                                   uint64_t floor, struct buffer *scratch,
                                   struct record *ret_record);
