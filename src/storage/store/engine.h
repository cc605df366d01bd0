/* The engine: what one shard stores. Table, read cache and cold tier behind one interface, with two
 * faces: durable (over a tier) and memory only (tier == NULL).
 *
 * The engine is a core: one thread owns it, it has no clock, thread or socket; blocking work goes
 * to the work_queue it was given. The commit log is not in here: the shard appends to the log what
 * it puts here and tells the engine the log position at each turn's end, and the engine says up to
 * which position the log is no longer needed (engine_flushed_lsn).
 *
 * Invariants
 * - engine_get() never blocks and never returns a stale record: it is the newest put, or the tier's
 * row when no newer put exists, or ST_COLD when the tier must be asked first.
 * - What engine_get() returned stays valid until the next put to that key or the next
 * engine_turn(). Nothing is evicted between two engine_turn()s: keys made resident stay so for the
 * whole turn.
 * - A read or fetch with key.header_only keeps only the header of a long string in memory. To every
 * other read that key is still cold.
 * - A put to a key cancels the cache fill of every fetch of that key that was begun before it.
 * - A frozen generation leaves the table only after its bulk is visible in the tier.
 * - Records of an index <= engine_partition(p)->flushed_index are in the tier. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/edit.h"
#include "base/list.h"
#include "base/work.h"
#include "store/key.h"
#include "store/record.h"
#include "store/tier.h"

struct engine;

struct engine_options {
    struct tier *tier; /* shared by all shards, outlives the engine; NULL: memory only */
    struct work_queue *work;
    uint16_t shard; /* owns partitions p with p % shards == shard */
    uint16_t shards;
    uint16_t partitions;  /* that may be; those behind the last one in use cost nothing */
    uint64_t table_bytes; /* unflushed records: frozen at half of it, writers slowed towards all */
    uint64_t cache_bytes; /* clean records */
    uint64_t log_bytes;   /* freeze too when this much log was written since the last freeze */
    uint64_t ordered_idle_ms; /* an ordered index unused for so long is dropped */
    uint64_t hash_seed;
};

/* State of one partition, kept with the data and flushed with it. The shard advances index and
 * counter for each write it makes. */
struct engine_partition {
    uint64_t index; /* last position in the partition's history that was put */
    uint64_t actor; /* the dot's actor for the next write, and its last counter */
    uint64_t counter;
    uint64_t stamp; /* of a replicated partition: time of the last entry put; else 0 */
    uint64_t flushed_index;
    /* Of a replicated partition: no command above flushed_index has an earlier stamp; 0: there is
     * none. Its group sets it, a flush raises it. Not stored. */
    uint64_t unflushed_stamp;
    uint64_t last_write_turn; /* the shard's, for gating reads behind a sync; not stored */
    uint32_t generation;      /* of ownership: prefix of all its rows */
    bool unknown;             /* engine_partition_lost(); not stored */
    /* It was cleared, but a crash or a full disk has left its former rows in the tier. They are out
     * of reach, and go with the next clearing or installation. Not stored. */
    bool undropped;
    /* Whether a row has expired is judged by this time, and not by the clock; 0: by the clock. Of
     * replicated partitions, where all replicas must come to the same. Not stored. */
    uint64_t judge_ms;
};

int engine_create(const struct engine_options *options, struct engine **ret_engine);
/* Drops everything in memory. No work may be under way: see engine_idle(). NULL is allowed. */
void engine_free(struct engine *e);

struct engine_partition *engine_partition(struct engine *e, uint16_t partition);
/* At a start: damage hides which rows the partition has, and up to which index. Returns false if
 * the tier does not heal. Else the partition is marked as damaged and is `unknown` until its rows
 * are replaced (store/engine_install.h). Meanwhile nobody may read or put them, and none is
 * flushed. */
bool engine_partition_lost(struct engine *e, uint16_t partition);
/* Ids below ROW_KEYSPACE_NODES are one half, the others another. Within each, new ids are higher.
 */
#define ENGINE_HALVES 2
/* The highest keyspace of a half that the tier had rows of when the engine was made; -1: none. */
int64_t engine_keyspace_highest(const struct engine *e, unsigned half);

/* A replica of a quorum keyspace needs its deletes: one that it forgets comes back from another
 * replica. From now on tombstones and expired records of the partition stay as they were put, value
 * and versions included. They may vanish from the tier only when their stamp, and the time at which
 * they expire, are at or below purge_stamp. 0: none may; TIER_PURGE_ALL: as in other partitions.
 *
 * To be said before the partition's first put, also in a replay. What was flushed stays so over a
 * start, with purge_stamp 0 until another is said. Over a tier only. */
void engine_keep_deleted(struct engine *e, uint16_t partition, uint64_t purge_stamp);
bool engine_keeps_deleted(const struct engine *e, uint16_t partition); /* whether any stay */

/* --- points --- */

/* Two rounds of prefetch for a batch of keys: first the index line, then the record's. */
void engine_prefetch(struct engine *e, uint64_t hash);
void engine_prefetch_record(struct engine *e, uint64_t hash);

/* ST_OK (also for tombstones and expired records: judge with record_live), ST_NOTFOUND (known to be
 * absent), ST_COLD (call engine_fetch and come again). Inline reads of what the tier
 * or the system has in memory happen here. */
int engine_get(struct engine *e, const struct key *key, struct record *ret_record);
/* The same for who does not read the record for a command, or does so later: it is no hit or miss.
 */
int engine_look(struct engine *e, const struct key *key, struct record *ret_record);
/* The same from memory alone: ST_COLD also where engine_get() would ask the tier. */
int engine_peek(struct engine *e, const struct key *key, struct record *ret_record);
/* engine_look() for a command that may read very many rows. *tier_reads counts its inline reads.
 * After ENGINE_INLINE_READS_MAX of them, the rest is ST_COLD and left to the fetch threads. */
#define ENGINE_INLINE_READS_MAX 256
int engine_look_bounded(struct engine *e, const struct key *key, unsigned *tier_reads,
                        struct record *ret_record);
uint64_t engine_inline_reads(const struct engine *e); /* since its start */
/* How much one request may fetch in case it needs it: a share of the cache. */
uint64_t engine_ahead_bytes_max(const struct engine *e);

/* The key's record if a splice in the log may build on it; else ST_NOTFOUND. It may if it was put
 * since the last freeze. So may a limited number of older tree nodes: a replay reads each from
 * disk. */
int engine_peek_base(struct engine *e, const struct key *key, struct record *ret_record);
/* The length of the key's value if it was put since the last freeze; else 0. */
uint64_t engine_active_bytes(struct engine *e, const struct key *key);
/* As table_value_block(). */
struct shared_bytes *engine_value_block(struct engine *e, const struct key *key,
                                        struct slice value);
/* As engine_look(), but it waits for the disk instead of answering ST_COLD: only for a replay. The
 * record is valid until the next read. */
int engine_load(struct engine *e, const struct key *key, struct record *ret_record);

/* A waiter for keys to become resident. `done` runs on the owner's thread, never inside
 * engine_fetch; st is 0 or why the tier could not be read. Fetches of one key share one read. */
struct engine_wait {
    void (*done)(struct engine_wait *wait, int st);
    struct list_node link;
};
void engine_fetch(struct engine *e, const struct key *key, struct engine_wait *wait);
void engine_fetch_cancel(struct engine *e, struct engine_wait *wait);

/* The record under the key from now on; copied. Replay passes old operations too: those with an
 * index
 * <= flushed_index are skipped by the caller. */
void engine_put(struct engine *e, const struct key *key, const struct record *record);
/* A put of an edited string, in place where table_edit() can. record->value is the key's present
 * value, and afterwards its new one. */
void engine_edit(struct engine *e, const struct key *key, struct record *record,
                 const struct edit *edit);

/* Who wants to hear of records whose time is over: of each once, when upkeep finds it in memory or
 * a put takes its place, and of none that is on disk only. Must not call the engine. */
struct engine_expiry {
    /* put_stamp: of the record that takes its place, whose time may still be to come; 0: upkeep. */
    void (*over)(struct engine_expiry *x, const struct key *key, uint64_t expire_ms,
                 uint64_t put_stamp);
    /* By the clock it is over, but not by its partition's judge_ms. true: that moves on soon. */
    bool (*late)(struct engine_expiry *x, const struct key *key, uint64_t expire_ms);
    /* A record that has yet to expire leaves the cache, so `over` may never come. May be NULL. */
    void (*leaves)(struct engine_expiry *x, const struct key *key);
};
void engine_expiry_watch(struct engine *e, struct engine_expiry *x); /* NULL: nobody */

/* Told of each typed record in memory that is replaced, deleted or found expired; not of those that
 * are on disk only. `next` takes its place, or is NULL. Must not call the engine. */
struct engine_heads {
    void (*replaced)(struct engine_heads *h, const struct key *key, struct slice head,
                     const struct record *next);
    uint64_t
        garbage_bytes; /* the watcher's: about so much of tree nodes is waiting to be deleted */
    bool memory_short; /* the engine's: it is above its limit (engine_limit.h) */
};
void engine_heads_watch(struct engine *e, struct engine_heads *h); /* NULL: nobody */

/* All puts of the partition's history up to index were made: rows and index are flushed together.
 */
void engine_partition_moved(struct engine *e, uint16_t partition, uint64_t index, uint64_t stamp);

/* --- many --- */

struct engine_row {
    struct slice key;
    struct slice value;
    uint64_t expire_ms; /* 0: none */
    uint8_t type;       /* record_type() */
};

/* The weight of a typed record; 0: it is neither counted nor evicted. Runs on any thread. */
typedef uint64_t engine_head_weight(struct slice key, struct slice value);

/* A scan of live rows in order of key bytes: of one partition, or merged over all this shard's
 * partitions. It sees one point in time between engine_scan() and done: that of engine_scan(), or
 * of a later turn when an ordered index had to be built first. Asynchronous where the tier has
 * rows. */
struct engine_scan {
    /* set by the caller; slices are copied */
    uint32_t keyspace;
    int partition; /* or -1: all of the shard, merged by key */
    struct slice start, end;
    bool has_start, has_end, start_exclusive; /* [start, end); no bound where has_ is false */
    bool reverse, keys_only;
    bool strings_only; /* typed records are passed over */
    /* Not asked for by a client: an ordered index made for it soon goes. One that is made for a
     * keyspace of nodes has only such rows, so it costs other puts nothing. */
    bool upkeep;
    uint64_t limit_rows;  /* > 0 */
    uint64_t limit_bytes; /* ST_LIMIT if the rows, or their merge, need more; one row always fits */
    uint64_t now_ms;
    engine_head_weight *weigh_head; /* NULL, or see store/engine_page.h */
    /* NULL, or asked at the point in time that is seen: what is live is judged by what it returns,
     * instead of by now_ms or the engine's own time, whichever is later. */
    uint64_t (*judge_ms)(struct engine_scan *scan);
    void (*done)(struct engine_scan *scan, int st);
    /* results: valid until engine_scan_free */
    struct engine_row *rows;
    uint64_t row_count;
    bool more; /* stopped at limit_rows */
    void *impl;
};
void engine_scan(struct engine *e, struct engine_scan *scan); /* done may run before it returns */
void engine_scan_free(struct engine_scan *scan);              /* also cancels one under way */

/* Exact number of live keys. done may run before it returns; counting in the background where blind
 * writes over cold rows left the number unknown. */
struct engine_count {
    uint32_t keyspace;
    uint64_t now_ms;
    void (*done)(struct engine_count *count, int st);
    uint64_t keys, keys_expiring;
    void *impl;
};
void engine_count(struct engine *e, struct engine_count *count);
void engine_count_cancel(struct engine *e, struct engine_count *count); /* done will not run */
/* The same number when it is known without work, else ST_AGAIN. */
int engine_count_known(struct engine *e, uint32_t keyspace, uint64_t *ret_keys,
                       uint64_t *ret_expiring);
/* For INFO, where it is not known: an estimate, and a count in the background that mends it, unless
 * there was one lately. */
void engine_count_estimate(struct engine *e, uint32_t keyspace, uint64_t *ret_keys,
                           uint64_t *ret_expiring);
void engine_count_soon(struct engine *e, uint32_t keyspace);
/* The sum of the expiry times of those that either function above says to expire. */
double engine_expiries_ms(struct engine *e, uint32_t keyspace);
void engine_counts_stop(struct engine *e); /* those under way end with ST_CLOSED */

/* A random live key's bytes (copied to *out). ST_NOTFOUND when there is none; ST_COLD: fetch
 * pending, use engine_scan from a random partition instead. */
int engine_random(struct engine *e, uint32_t keyspace, uint64_t random, uint64_t now_ms,
                  struct buffer *out);

/* The keyspace's incarnation is dropped: its records leave memory in steps and the tier in
 * background. */
void engine_drop_keyspace(struct engine *e, uint32_t keyspace);
/* As often as with true, then with false: meanwhile records of keyspaces that are dropped stay
 * where they are, for images that were made before. (The tier's compaction asks tier_policy.) */
void engine_keep_dropped(struct engine *e, bool keep);

/* After a start, once all was replayed: what the tier has comes back into memory in the background,
 * as far as the cache has room for it. */
void engine_warm(struct engine *e);

/* --- time and flushing --- */

/* Has memory made ready in the background that is needed soon. Turns do it; a replay, which has
 * none, calls it between records. */
void engine_memory_ahead(struct engine *e);

/* At each turn's end and at least every 100 ms: bounded steps of eviction, expiry, index building,
 * freezing. lsn: all puts so far are in the log below it. Returns true when it wants to be called
 * again soon. */
bool engine_turn(struct engine *e, uint64_t lsn, uint64_t now_ms);

/* Freezes what is unflushed now; done when it is in the tier. What failed for want of space is
 * tried again at once. */
void engine_flush(struct engine *e, uint64_t lsn);
bool engine_flushed(const struct engine *e); /* nothing unflushed */
/* How often the table was frozen since the engine was made. Records put before a freeze may leave
 * memory in a later turn; then only the tier has them. The number grows in engine_turn() and
 * engine_flush() only: a freeze for an image counts from the next turn on. */
uint64_t engine_freezes(const struct engine *e);
bool engine_idle(const struct engine *e); /* no background work under way */

uint64_t engine_flushed_lsn(
    const struct engine *e); /* the log below it is not needed by this shard */

/* How hard writers should be slowed: 0 not at all, 1..999 per mille of the way from the soft limit
 * to the hard one, 1000: no write may be executed now. */
unsigned engine_pressure(const struct engine *e);
/* Of records that are not in the tier yet. */
uint64_t engine_unflushed_bytes(const struct engine *e);
uint64_t engine_table_bytes(const struct engine *e);     /* options.table_bytes */
void engine_log_bytes(struct engine *e, uint64_t bytes); /* options.log_bytes from now on */
int engine_flush_error(
    const struct engine *e); /* why the last flush failed (ST_NOSPACE ...), else 0 */
uint64_t engine_flush_failures(const struct engine *e); /* how many did */

struct engine_stats {
    uint64_t records, table_bytes, frozen_bytes, cache_bytes, index_bytes, ordered_bytes;
    uint64_t hits, misses, tier_reads_inline, tier_reads_background, evictions, fills_cancelled;
    uint64_t flushes, flushed_records, flushed_bytes, flush_us_total, expired;
    uint64_t limited_bytes;           /* without a tier: what counts towards engine_limit() */
    uint64_t warmed_records, warming; /* by engine_warm(); 1 while it goes on */
};
void engine_stats(const struct engine *e, struct engine_stats *ret_stats);
