/* The keys of the last records that a replica saw, in the order in which it saw them: so that an
 * owner that was away gets what it missed without a look at all rows (replica_give.c).
 *
 *   pool:            oldest ── block ── block ── block ── block ── newest, of all lists
 *   list:  block ────── block ────── block
 *            │ seen before its first key: dots
 *            │ actors: up to 16 u64, by which the keys name theirs
 *            └ keys: n x (u8 actor | varint counter | varint keyspace | varint length | key)
 *
 * Who has seen the dots that a block begins with lacks nothing that was seen before it. So the keys
 * from the last such block on are enough, however long the list is.
 *
 * The lists of a shard share a POOL with a limit: beyond it the oldest block of all goes. A list
 * keeps its last block, so one that is seldom written keeps what it has. What all owners have seen
 * goes before (latest_trim()): while they are there lists are short.
 *
 * Guarantee: a dot that was added with a record since a block began has the record's key in that
 * block or a later one. */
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
    struct list_head blocks; /* but for the last one of each list */
    uint64_t bytes, bytes_max;
    size_t block_bytes; /* of keys; one that is longer has a block to itself */
};
void latest_pool_init(struct latest_pool *pool, uint64_t bytes_max, size_t block_bytes);

struct latest {
    struct latest_pool *pool; /* NULL: nothing is kept */
    struct list_head blocks;
};
void latest_init(struct latest *l, struct latest_pool *pool);
void latest_clear(struct latest *l); /* it begins anew */
/* All keys, into an empty list of the same pool. */
void latest_move(struct latest *to, struct latest *from);

/* A record of the key has come; seen: all dots before. */
void latest_add(struct latest *l, const struct dots *seen, const struct key *key,
                const struct record *record);

/* Blocks go that all of these have seen to their end. */
void latest_trim(struct latest *l, const struct dots *const *owners, unsigned count);

/* Appends, for latest_next(), the key of each record with a dot that is not in `has`; keys may come
 * twice, and some in vain. seen: all dots by now. false: the list does not go back so far. */
bool latest_lacking(const struct latest *l, const struct dots *has, const struct dots *seen,
                    struct buffer *out);

struct latest_key {
    struct dot dot; /* the record's; counter 0: it had several */
    uint32_t keyspace;
    struct slice bytes;
};
/* The key at *at, which moves behind it. */
struct latest_key latest_next(struct slice keys, size_t *at);
