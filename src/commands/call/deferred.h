/* Deferred saves. On a standalone node, consecutive commands on a large collection share its
 * decoded head and its drafts, and the rows are written once for all of them: the write-out.
 *
 * Invariants
 * - Saves are deferred only between shard_defer_begin() and shard_defer_end(). Any command that
 *   deferred_allows() rejects is preceded by a write-out, so it finds all data in rows.
 * - A key's rows are written together. Until then the engine has an older, but whole collection.
 * - All writes from the first deferred save to the write-out are one log record. So a crash keeps
 *   the order of commands.
 * - Between commands, the deferred rows fit in the shard's batch, for which the log always has
 *   room. The shard's clock stands still. So a write-out cannot fail, and no deferred key expires.
 * - WATCH, events, the shard's watchers and the reply's gate are served at each command. */
#pragma once

#include "call/call_collection.h"

/* Whether the call may run while saves are deferred, and may defer its own. */
bool deferred_allows(const struct call *c);

/* Call before a command runs. */
static inline void deferred_before(const struct call *c)
{
    if (unlikely(c->shard->deferring) && !deferred_allows(c))
        shard_write_out(c->shard);
}

/* --- for call_collection.c --- */

struct deferred_key {
    struct key key;
    uint64_t expire_ms;
    struct nodes_kept nodes;
    uint64_t bytes, rows; /* its part of the shard's totals */
    struct list_node link;
    struct deferred_key *same_bucket;
    uint8_t name[];
};

struct draft_pool *deferred_pool(struct shard *s);

/* Returns NULL if the key's rows are current. Otherwise it counts as the call's read of the key. */
struct deferred_key *deferred_read(struct call *c, const struct key *key);
/* Takes over the changes of `k`. If it returns false, the caller must save or delete the key now;
 * `k` then includes the changes that were deferred before. */
bool deferred_save(struct call *c, struct open_key *k);
/* Call after a handler, while s->deferring. Writes what exceeds the limits. */
void deferred_trim(struct shard *s);
