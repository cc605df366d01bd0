/* The keys of a replica's latest records, in order of arrival. They let an owner that was down
 * catch up without a scan of all rows (replica_give.c).
 *
 *   pool:            oldest ── block ── block ── block ── block ── newest, of all lists
 *   list:  block ────── block ────── block
 *            │ seen before its first key: dots
 *            │ actors: up to 16 u64, which the keys refer to by index
 *            └ keys: n x (u8 actor | varint counter | varint keyspace | varint length | key)
 *
 * An owner that has a block's initial dots lacks nothing from before that block. So it needs only
 * the keys from the last such block on, however long the list is.
 *
 * The lists of a shard share a POOL, which drops its oldest block when it exceeds its limit. A list
 * always keeps its last block, so a rarely written list loses nothing. latest_trim() drops the
 * blocks that all owners have seen, so lists are short while all owners are up.
 *
 * Guarantee: if a record's dot was added after a block began, the record's key is in that block or
 * a later one. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/list.h"
#include "replica/dots.h"
#include "store/key.h"
#include "store/record.h"

#define LATEST_BLOCK_BYTES 16384

struct latest_pool {
    struct list_head blocks; /* all blocks except the last one of each list */
    uint64_t bytes, bytes_max;
    size_t block_bytes; /* key bytes per block; a longer key gets its own block */
};
void latest_pool_init(struct latest_pool *pool, uint64_t bytes_max, size_t block_bytes);

struct latest {
    struct latest_pool *pool; /* NULL: nothing is kept */
    struct list_head blocks;
};
void latest_init(struct latest *l, struct latest_pool *pool);
void latest_clear(struct latest *l);
/* Moves all keys into an empty list of the same pool. */
void latest_move(struct latest *to, struct latest *from);

/* Adds the key of a new record. `seen` holds all dots from before that record. */
void latest_add(struct latest *l, const struct dots *seen, const struct key *key,
                const struct record *record);

/* Drops the blocks that all given owners have seen completely. */
void latest_trim(struct latest *l, const struct dots *const *owners, unsigned count);

/* Appends, for latest_next(), the key of each record with a dot that is not in `has`. Keys may be
 * repeated or unneeded. `seen` is the current partition clock. Returns false if the list does not
 * reach back far enough. */
bool latest_lacking(const struct latest *l, const struct dots *has, const struct dots *seen,
                    struct buffer *out);

struct latest_key {
    struct dot dot; /* the record's dot; counter 0: it had several */
    uint32_t keyspace;
    struct slice bytes;
};
/* Returns the key at offset *at, and advances *at. */
struct latest_key latest_next(struct slice keys, size_t *at);
