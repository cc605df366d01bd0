/* The table: a shard's records in memory, unflushed ones and cached ones, found in one probe.
 *
 * Every record is in one of three kinds of memory, all of them arenas of chunks:
 *
 *   put ──> active ──table_freeze──> frozen ──table_frozen_release──> clean ──table_step──> gone
 *           (dirty)                 (being flushed)                  (cache, S3-FIFO) <──table_fill
 *
 * A put of a key that is frozen or clean appends to the active generation and hides the older one.
 * Tombstones are records. A clean "absent" marker says that the tier has no row for the key.
 * A clean header (record_is_header()) is found only with key.header_only. Walks and expiry show it.
 *
 * Guarantees
 * - Operations on one key are O(1) without spikes: the index grows by two buckets an operation.
 * - Slices found stay valid until the next put, edit, fill or remove of that key, or the next
 *   table_step(), table_expire() or table_walk(): only these move or free records of other keys.
 * - A frozen generation's records don't change: another thread may sort them (table_frozen_sort)
 *   while the owner goes on, and then any number of them may read them (table_frozen_row).
 * Not guaranteed
 * - The cache may overshoot cache_bytes by what was filled and released since the last
 * table_step().
 *
 * One thread owns a table. It has no clock. Memory-only stores never freeze and fill; they may
 * evict (table_evict.h). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/edit.h"
#include "base/shared.h"
#include "store/key.h"
#include "store/record.h"

#define TABLE_CHUNK_BYTES  (1u << 20)
#define TABLE_SHARED_BYTES (64u << 10) /* a value of this size has a block of its own */

struct hash_filter;
struct table;
struct table_frozen;

struct table_options {
    uint64_t cache_bytes;        /* memory for clean records; 0 keeps none */
    uint64_t hash_seed;          /* that of key_hash() for the keys passed in */
    struct hash_filter *evicted; /* gets each record that leaves the cache; may be NULL */
};

struct table *table_create(const struct table_options *options);
void table_free(struct table *t); /* NULL is allowed */
void table_cache_resize(struct table *t, uint64_t cache_bytes);
/* The same in O(1), for small changes: it remembers as many evicted keys as before. */
void table_cache_limit(struct table *t, uint64_t cache_bytes);
/* The cache evicts nothing until each call with true has had one with false. */
void table_cache_keep(struct table *t, bool keep);
/* Free chunks go back to the system while they and those in use take more than this. */
void table_spare_limit(struct table *t, uint64_t bytes);

/* --- points --- */

/* Two rounds over a batch of keys: first the index's lines, then the records'. */
void table_prefetch(const struct table *t, uint64_t hash);
void table_prefetch_record(const struct table *t, uint64_t hash);

/* ST_OK (tombstones and expired ones too), ST_NOTFOUND (known to be absent), ST_COLD (unknown: the
 * tier knows; in a memory-only store: absent). */
int table_find(struct table *t, const struct key *key, struct record *ret_record);
/* The same for a command that reads the record: a miss if it was filled for that, else a hit. */
int table_read(struct table *t, const struct key *key, struct record *ret_record);

enum table_known {
    TABLE_UNKNOWN, /* the tier may hold it */
    TABLE_DEAD,    /* a tombstone, or known to be absent */
    TABLE_LIVE,    /* a value; it may be expired */
};

/* What the table held under a key before a change. */
struct table_before {
    enum table_known known;
    bool expiry_told; /* table_expire() has reported this record already */
    bool typed;       /* this and the rest: of a live one */
    uint32_t value_bytes;
    uint64_t expire_ms; /* 0: none */
    uint64_t stamp;
};

/* Copies the record in; its slices may point at what table_find() returned. */
void table_put(struct table *t, const struct key *key, const struct record *record,
               struct table_before *ret_before);

/* As table_put() of an edited string. record->value is the key's present value, and afterwards its
 * new one. The string is copied only if it is frozen, cached, pinned or referred to, or has to grow
 * beyond its row. */
void table_edit(struct table *t, const struct key *key, struct record *record,
                const struct edit *edit, struct table_before *ret_before);

/* The key's record if the active generation has it; else ST_NOTFOUND. It counts as no use. */
int table_find_active(struct table *t, const struct key *key, struct record *ret_record);

/* Called by table_put() and table_remove() before a typed record goes. `next` takes its place, or
 * is NULL. Must not call the table. */
typedef void table_replaced(void *ctx, const struct key *key, struct slice value,
                            const struct record *next);
void table_watch_typed(struct table *t, table_replaced *replaced, void *ctx); /* NULL: nobody */
/* Told of each record that leaves the cache before table_expire() has reported its expiry. Must not
 * call the table. */
typedef void table_leaves(void *ctx, const struct key *key);
void table_watch_expiring(struct table *t, table_leaves *leaves, void *ctx); /* NULL: nobody */

/* Caches what the tier holds: a record, or NULL for nothing. False, and nothing done, when the key
 * is known; but a whole record does replace its header. One that had expired by the last
 * table_expire() counts as reported. */
bool table_fill(struct table *t, const struct key *key, const struct record *record);
/* The same for a read that waits for it. */
bool table_fill_read(struct table *t, const struct key *key, const struct record *record);

/* Whether records of so many bytes can be filled without that others have to leave. */
bool table_cache_room(const struct table *t, uint64_t bytes);
uint64_t table_cache_excess(const struct table *t); /* what the next steps have yet to evict */

/* Forgets the key whatever it is; a frozen record is still flushed. */
void table_remove(struct table *t, const struct key *key, struct table_before *ret_before);

/* --- generations --- */

/* The active generation becomes frozen, O(1). NULL when there is nothing in it. */
struct table_frozen *table_freeze(struct table *t);

/* On any one thread, while the owner goes on: sorts by (partition, keyspace, key). */
void table_frozen_sort(struct table_frozen *f);
uint64_t table_frozen_count(const struct table_frozen *f);      /* after sorting */
uint64_t table_frozen_sort_bytes(const struct table_frozen *f); /* memory that sorting took */
void table_frozen_row(const struct table_frozen *f, uint64_t i, struct key *ret_key,
                      struct record *ret_record); /* key.hash is not set */

/* Its flush is visible in the tier: records still current become clean. The oldest first; `f` is
 * gone. The work is done in steps. */
void table_frozen_release(struct table *t, struct table_frozen *f);

/* --- upkeep --- */

/* Bounded work: eviction, compaction of garbage, releases. `rows`: how many records may be looked
 * at, more when the last calls made more work than that. True when there is more to do. */
bool table_step(struct table *t, unsigned rows);

/* For quiet times: the next steps also compact some chunks that have little garbage, and then give
 * free chunks back to the system. */
void table_shrink(struct table *t);

/* A piece of the memory that records fill next, shown once; NULL: none yet. pages_ready() on
 * another thread spares the owner the wait for it. */
void *table_memory_coming(struct table *t, size_t *ret_bytes);

/* The records that are unflushed now keep their bytes until the pin ends: their memory is not
 * reused or freed, and none is overwritten in place. Cached and later records cost no memory. */
void table_pin(struct table *t);
void table_unpin(struct table *t);
/* The block of the key's record, if it has one and `value` lies in it; else NULL. With a reference
 * to it, the value keeps its bytes whatever happens to the key or the table. */
struct shared_bytes *table_value_block(struct table *t, const struct key *key, struct slice value);

enum table_verdict {
    TABLE_KEEP,
    TABLE_FORGET, /* as table_remove() */
    TABLE_STRIP,  /* keep it without its value (active and clean records; else as TABLE_KEEP) */
    TABLE_LATER,  /* table_expire() shows it again soon; else as TABLE_KEEP */
};
/* Must not call the table. */
typedef enum table_verdict table_judge(void *ctx, const struct key *key,
                                       const struct record *record, bool clean);

/* Reports records that expired, each once, some time after they did: the more are to come in the
 * same megabyte, the later. Looks at about `rows` records. */
void table_expire(struct table *t, uint64_t now_ms, unsigned rows, table_judge *judge, void *ctx);
/* About how late that may be, where the budget of rows lets it. */
#define TABLE_EXPIRE_WITHIN_MS 60000 /* at first */
void table_expire_within(struct table *t, uint32_t ms);

/* Shows all records (no absent markers) a few at a time; *cursor starts at 0. What is there from
 * begin to end is shown at least once. False at the end. */
bool table_walk(struct table *t, uint64_t *cursor, unsigned rows, table_judge *judge, void *ctx);

/* Forgets all of the partitions that gone() names, absent markers too, a few at a time as
 * table_walk() does. */
typedef bool table_gone(void *ctx, uint16_t partition);
bool table_forget_partitions(struct table *t, uint64_t *cursor, unsigned rows, table_gone *gone,
                             void *ctx);

/* A random record, no tombstone, that accept() takes. ST_AGAIN when a bounded search found none. */
typedef bool table_accept(void *ctx, const struct key *key, const struct record *record);
int table_random(struct table *t, uint64_t random, table_accept *accept, void *ctx,
                 struct key *ret_key);

/* Evicts tombstones, absent markers and records reported as expired from the cache, a few at a time
 * as table_walk() does. Those that is_void() accepts are not added to options.evicted. */
bool table_shed(struct table *t, uint64_t *cursor, unsigned rows, table_accept *is_void, void *ctx);

/* --- in order --- */

/* Asks for an ordered index over active and frozen records; table_ordered_step() builds it until it
 * returns true, then it is kept up. Dropped with table_ordered_drop(). */
void table_ordered_want(struct table *t);
/* While there is none: the next index leaves out the keyspaces below `first`, so their puts do not
 * pay for it and they cannot be scanned. `also` exempts those of keys whose id % 64 is a bit in it.
 */
void table_ordered_from(struct table *t, uint32_t first, uint64_t also);
bool table_ordered_step(struct table *t, unsigned rows);
bool table_ordered_ready(const struct table *t);
void table_ordered_drop(struct table *t);

/* Unflushed records (tombstones too, the newest of each key) of one partition and keyspace in order
 * of key bytes. The table may change between two calls: the scan goes on behind the last key. Needs
 * table_ordered_ready() at each call. */
struct table_scan {
    struct table *table;
    uint16_t partition;
    uint32_t keyspace;
    bool reverse;
    bool behind;   /* `at` is the last key returned, not where to start */
    bool from_end; /* reverse, and nothing was returned yet */
    struct buffer at;
    void *cursors; /* positions, while nothing changed */
};
/* Forward: from the first key >= start (NULL: the first). Reverse: from the last key < start (NULL:
 * the last). */
void table_scan_init(struct table_scan *s, struct table *t, uint16_t partition, uint32_t keyspace,
                     const struct slice *start, bool reverse);
int table_scan_next(struct table_scan *s, struct key *ret_key, struct record *ret_record);
void table_scan_done(struct table_scan *s);

struct table_stats {
    uint64_t records;                                 /* in the index, absent markers too */
    uint64_t active_bytes, frozen_bytes, clean_bytes; /* memory of their chunks */
    uint64_t active_dead_bytes;                       /* garbage among the active */
    uint64_t index_bytes, ordered_bytes, spare_bytes; /* spare: chunks kept for reuse */
    uint64_t ghost_bytes;
    uint64_t hits, misses; /* of table_read() */
    uint64_t evictions, promotions, ghost_hits;
    uint64_t split_buckets_max; /* most buckets split in one operation */
};
void table_stats(const struct table *t, struct table_stats *ret_stats);
uint64_t table_active_bytes(const struct table *t); /* what the next freeze would flush */
