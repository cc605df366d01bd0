/* Searches numbered rows for a value without caching them, for a command that runs again from its
 * start after each wait. The rows are the leaves of one list.
 *
 * A sieve remembers for one search which rows have the value and which lack it. A run asks about
 * each row, and those that are not in memory are queued. The command then waits for the sieve's
 * ticket as for a cold key (cold_rows.h), and read threads examine the queued rows.
 *
 * - A verdict is about the row as it is now: a put of that row erases it, and no other. So a search
 *   of a list that keeps changing is exact, and examines again only what has changed.
 * - A sieve belongs to no request. Equal searches share it, and it is freed when it has been unused
 *   for a minute. It reads only while somebody waits for it.
 * - Beyond a quarter of the cache's size, unused sieves go sooner.
 * - Once the sieves have bytes_max, a new search waits for a sieve that is reading, and tries
 * again. If none is reading, the least recently used ones go. So a request whose own searches
 * exceed the limit keeps losing them, until fetch_gives_up() or its timeout ends it.
 * - A row that can't be read counts as having the value, so the caller reads it and gets the error.
 *
 * Use only on the engine's thread, or one that has borrowed its keys. */
#pragma once

#include "store/engine.h"

#define SIEVE_TICKET_BYTES 8

struct sieve_search { /* valid for one run, within one turn */
    struct slice sought;
    /* Called on any thread. It must return true for a malformed row. */
    bool (*has)(struct slice row, struct slice sought);
    uint64_t rows;      /* about how many there are */
    uint64_t bytes_max; /* of the engine's sieves, above 0; the last one may exceed it */

    /* These must start as 0. */
    struct sieve *sieve;
    bool looked, lacks_room;
    uint8_t ticket[SIEVE_TICKET_BYTES];
};

/* The cache's size, or UINT64_MAX without a cold tier. */
uint64_t engine_sieve_cache_bytes(const struct engine *e);

/* `key` ends in the row's number as be64, and all keys of a search are the same before that.
 * Returns 0 if the row has the value, ST_NOTFOUND if it lacks it, or ST_COLD. `tier_reads` is as
 * for engine_look_bounded(); with NULL nothing is read inline. */
int engine_sieve(struct engine *e, struct sieve_search *search, const struct key *key,
                 unsigned *tier_reads);

/* What to wait for after ST_COLD for `key`. Each round of a sieve has another ticket. */
static inline struct key sieve_ticket(const struct sieve_search *search, const struct key *key)
{
    struct slice bytes = slice_make(search->ticket, SIEVE_TICKET_BYTES);
    return (struct key){.bytes = bytes,
                        .hash = key_hash(0, ROW_KEYSPACE_META, bytes),
                        .keyspace = ROW_KEYSPACE_META,
                        .partition = key->partition};
}

static inline bool sieve_is_ticket(const struct key *key)
{
    return unlikely(key->keyspace == ROW_KEYSPACE_META);
}

/* Starts the ticket's round, or returns false if that is over. */
bool engine_sieve_begin(struct engine *e, const struct key *ticket);
/* Like engine_fetch(), right after engine_sieve_begin() has returned true. */
void engine_sieve_wait(struct engine *e, const struct key *ticket, struct engine_wait *wait);
