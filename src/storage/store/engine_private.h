/* Inside the engine; included by engine*.c only (and by tests that plant flaws).
 *
 *   engine.c        reads and writes of single keys, turns
 *   engine_open.c   creation, and what is read from the tier then
 *   engine_expire.c records whose TTL is over
 *   engine_random.c a random key
 *   engine_stats.c  write pressure, statistics
 *   engine_fetch.c  keys made resident in the background
 *   engine_flush.c  frozen generations on their way into the tier
 *   engine_drop.c   keyspaces on their way out
 *   engine_reclaim.c  disk space after many deletes
 *   engine_shed.c   memory after many deletes and expiries
 *   engine_count.c  how many keys are live
 *   engine_tally.c  how many of them a partition has, and their weight
 *   engine_limit.c  limits of memory, and eviction
 *   engine_memory.c the table's next memory, and what it gives back
 *   engine_warm.c   rows of the tier come back into memory after a start
 *   engine_scan.c   rows in order: collecting the table's, handing over, results
 *   engine_cold.c   the part of a scan that reads the tier, on another thread
 *   engine_page.c   that part of a scan with a limit of dead rows
 *   engine_export.c, engine_install.c  a partition's rows as a stream, and back
 *   engine_image.c  a partition's rows at one index, digested
 *   engine_unflushed.c  those of them that wait for their flush
 *   engine_changed.c  which keys were put lately
 *   engine_filter.c  by which flush a key came to the tier last */
#pragma once

#include <stdatomic.h>

#include "base/check.h"
#include "base/map.h"
#include "store/engine.h"
#include "store/flush.h"
#include "store/hash_filter.h"
#include "store/table.h"

#define ENGINE_FROZEN_MAX        2
#define ENGINE_STEP_ROWS         256  /* of table upkeep a turn */
#define ENGINE_EXPIRE_ROWS_MS    64   /* looked at for expiry, for each millisecond that passed */
#define ENGINE_EXPIRY_WATCHED_MS 100  /* so late about, when somebody waits to hear of it */
#define ENGINE_EXPIRE_MS_MAX     100  /* ... of at most so many */
#define ENGINE_WALK_ROWS         1000 /* a turn, while a keyspace is dropped */
#define ENGINE_ORDER_ROWS        1000 /* a turn, while the ordered index is built */
#define ENGINE_COUNT_STEP_ROWS   (1u << 20) /* counted before another count has its turn */
/* Between two counts that engine_count_soon() asks for, and as a multiple of what the last took. */
#define ENGINE_COUNT_PAUSE_MS_MIN 10000
#define ENGINE_COUNT_PAUSE_TIMES  20
#define ENGINE_COUNT_NODES_MS     600000 /* added to that pause for tree nodes */
#define LOADS_STEP_BITS           16
#define ENGINE_FETCHES_MAX        128   /* reads handed over at once; others wait their turn */
#define ENGINE_HEADER_FROM_BYTES  1024  /* a shorter string is cached whole for any read */
#define ENGINE_OLD_BASES_MAX      65536 /* of all shards, between two freezes */
#define ENGINE_FLUSH_WAIT_MS      60000 /* at most, for what was frozen for images only */
#define ENGINE_RETRY_MS_MIN       100
#define ENGINE_RETRY_MS_MAX       5000
#define ENGINE_SCRATCH_BYTES      (1u << 20) /* a bigger buffer is not kept */
#define ENGINE_NEVER_MS           UINT64_MAX
#define ENGINE_SOFT_NUMERATOR     3 /* writers are slowed from 3/4 of table_bytes on */
#define ENGINE_SOFT_DENOMINATOR   4

/* Flaws that tests plant to see that they would notice them. */
enum engine_flaw {
    ENGINE_FLAW_FILL_UNCHECKED = 1,  /* a fetch fills although the key was written meanwhile */
    ENGINE_FLAW_LATE_WATERMARK = 2,  /* watermarks are taken when the flush begins */
    ENGINE_FLAW_EARLY_LSN = 4,       /* the log is given free before the bulk is visible */
    ENGINE_FLAW_LATE_SNAPSHOT = 8,   /* a scan reads the tier as it is when the worker gets there */
    ENGINE_FLAW_COUNT_BLIND = 16,    /* overwriting an unknown record counts as a new key */
    ENGINE_FLAW_WARM_OUTDATED = 32,  /* after a start, rows fill that were read before a flush */
    ENGINE_FLAW_EVICTED_ABSENT = 64, /* a key that left memory is taken to be absent */
    ENGINE_FLAW_WARM_EARLY = 128, /* a partition counts as read before its last rows have filled */
};

struct engine_part {
    struct engine_partition pub;
    uint64_t frozen_index; /* covered by the newest frozen generation */
    unsigned images;       /* engine_has_image() */
    bool tier_rows;        /* the tier may have rows of it */
    bool unread;           /* ... from before the start, which the warm-up has not all seen */
    bool unread_events;    /* the warm-up passed over some in the keyspaces of nodes */
    bool dirty;            /* puts since the last freeze */
    bool forgetting;       /* rows in memory are of its past, and go step by step */
};

/* Live keys counted by changes. A record counts while it is not known to have expired: with an
 * expiry at or before as_of_ms it never did. */
struct engine_tally {
    int64_t live, expiring;
    int64_t bytes;      /* of their keys and values */
    __int128 expire_ms; /* the sum of those that expire */
    uint64_t as_of_ms;
    bool unknown; /* a key was written whose former state is in the tier only */
};

struct engine_recount;
struct engine_part_tally;

struct engine_keyspace {
    struct list_node link;
    uint32_t id;
    struct engine_tally tally;
    uint64_t cold_rows; /* about so many keys are not in the tally, until they are counted */
    int64_t filled, filled_expiring,
        filled_bytes; /* came from the tier: see engine_counts_warm() */
    __int128 filled_expire_ms;
    /* Soonest expiry among rows in the tier: they expire unseen, so from then on the tally is not
     * to be trusted. */
    uint64_t cold_expire_ms;
    struct engine_recount *recount;   /* under way, else NULL */
    bool recount_wanted;              /* by engine_count_soon() */
    uint64_t recount_from_ms;         /* which counts no sooner than this */
    uint64_t recount_took_ms;         /* the duration of the last count */
    uint64_t moved_ms;                /* when a partition last came or went uncounted; 0: none */
    bool recounted;                   /* at least once, or about to be */
    struct list_head counts;          /* struct count_wait, for the next recount */
    struct engine_part_tally **parts; /* by partition; NULL: it was never counted */
    struct engine_weights *weights;   /* NULL unless engine_weigh() */
    unsigned parts_count;
    bool asked;              /* by engine_count(), at least once */
    bool resolves;           /* `recount` reads only rows that were overwritten unread */
    struct buffer blind;     /* the sized row keys of those that the tally takes for new keys */
    uint64_t blind_sequence; /* e->sequence when they were put */
};

/* Which keyspaces of one half of the ids may have rows in the tier; -1: none. */
struct engine_half {
    int64_t highest;       /* that the tier had rows of when the engine was made */
    int64_t tiered;        /* no higher one has a row in the tier or on its way there */
    int64_t counted_after; /* keyspaces above had no row when the engine was made */
};

struct engine_changed; /* engine_changed.c */
struct engine_filter;  /* engine_filter.c */

struct engine_generation {
    struct engine *e;
    struct list_node link;      /* in e->frozen, oldest first */
    struct table_frozen *table; /* NULL: nothing but watermarks */
    uint64_t sequence, lsn, bytes, frozen_ms, begin_ms;
    uint64_t begin_lsn;  /* its rows are in the log from there on */
    uint64_t sort_bytes; /* of the order of its rows, once it is sorted */
    struct flush flush;
    struct work work;
    bool running;
    bool landed;                    /* in the tier; running until nobody reads it in memory */
    bool sorting, sorted;           /* ahead of the flush, for images; sorted: known to be */
    bool noted;                     /* the names of its keys are wanted */
    struct engine_changed *changed; /* these, once it is flushed */
    struct engine_filter *filter;   /* likewise; NULL: no partition keeps its deletes */
    uint64_t retry_ms, retry_at_ms;
};

struct engine_drop {
    struct list_node link;
    uint32_t keyspace;
    bool logged;          /* the log has it: what makes it durable syncs the log first */
    bool walking, walked; /* the table was searched from begin to end since the drop */
    bool tier_busy, tier_done;
    uint64_t sequence; /* of the newest frozen generation when walked */
};

struct engine_reclaim {
    enum { RECLAIM_COUNTS, RECLAIM_FLUSHES, RECLAIM_TIDIES } state;
    uint64_t rows;                    /* freed since it last flushed */
    uint64_t passed_hot, passed_cold; /* engine_reclaim_passed() */
    uint64_t checked_rows;            /* `rows` at the last check */
    uint64_t due_ms;                  /* of the next check */
    uint64_t lsn;                     /* that it waits for */
    unsigned repeats;                 /* compactions that it will still ask for */
    uint64_t repeat_ms;               /* when the next of them is due */
    uint64_t least_bytes;             /* the tier's smallest size since the flush */
    struct work work;
};

struct engine_shed {
    bool running;
    uint64_t deaths;        /* deletes and expiries since the last run began */
    uint64_t kept_bytes;    /* of values that expired since then, and had to stay */
    uint64_t checked_bytes; /* kept_bytes at the last check */
    uint64_t records;       /* the fewest in the table since the last run ended */
    uint64_t due_ms;        /* of the next check */
    uint64_t lsn;           /* the run waits until this is flushed */
    uint64_t cursor;
};

struct engine_memory { /* of the table, being made ready */
    struct work work;
    struct engine *engine;
    void *at; /* NULL: none */
    size_t bytes;
    uint64_t period_ms, period_load; /* when the current period began, and the load until then */
};

struct engine_limit {
    uint64_t full_bytes; /* without a tier: no write is executed while the table has so much */
    bool refuses;        /* ... it is refused then, instead of waiting */
    bool strict;         /* engine_resize() */
    struct engine_evictions *watcher; /* NULL: engine_limit() does not apply */
    uint64_t bytes, ceiling_bytes;    /* of table_usage(): the limit, and where writers wait */
    unsigned yield_skips;             /* turns that may go by without sizing the cache */
    uint64_t lent_bytes;              /* engine_cache_lend() */
    uint64_t yielded_bytes;           /* engine_cache_yield() */
    uint64_t recalled_until_ms;       /* engine_cache_recall() */
    uint64_t longest_bytes;           /* engine_take_longest() */
    bool pooled;                      /* engine_pool() */
    uint64_t extra_bytes;             /* engine_pool_extend() */
    uint64_t table_bytes;             /* options.table_bytes, plus what the table may borrow */
    uint64_t unflushed_bytes;         /* at the last turn */
};

struct engine_loads { /* engine_watch_loads() */
    void (*changed)(void *ctx, int64_t bytes);
    void *ctx;
    uint64_t bytes, told_bytes;
};

struct engine {
    struct engine_options options;
    struct engine_loads loads;
    struct tier *tier;
    struct table *table;
    uint64_t weighed;          /* engine_may_weigh() */
    struct engine_part *parts; /* by partition; only the shard's are used */
    unsigned used;             /* those from here on have no rows and no history */
    uint64_t lsn, now_ms, expire_ms;
    struct engine_expiry *expiry; /* NULL: nobody wants to hear of it */
    struct engine_heads *heads;   /* likewise */
    uint64_t scanned_bytes;       /* a counter: the results of scans */
    int works;                    /* under way */
    uint64_t count_step_rows;     /* ENGINE_COUNT_STEP_ROWS; less in tests */
    bool stopping;                /* counts and warm-up end; atomic: work looks at it */
    unsigned flaws;
    struct engine_memory memory;
    struct engine_reclaim reclaim;
    struct engine_shed shed;
    struct engine_limit limit;

    /* generations */
    struct list_head frozen;
    unsigned frozen_count;
    uint64_t frozen_bytes, sequence, flushed_sequence;
    uint64_t sort_bytes; /* of all frozen generations */
    uint64_t freezes;    /* `sequence` as the outside knows it */
    unsigned old_bases;  /* engine_peek_base(): since the last freeze */
    uint64_t wanted;     /* somebody waits for the flushes up to that sequence */
    uint64_t freeze_lsn, flushed_lsn, turn_lsn;
    bool wrote, flush_wanted;
    int flush_error;
    uint64_t flush_failures;
    uint64_t tier_rows_estimate;

    /* names of changed keys */
    struct list_head changed;
    uint64_t changed_bytes, changed_after; /* generations behind that one have lists */
    bool notes_changed;

    /* filters of keys, by generation */
    struct list_head filters;
    unsigned filters_count;
    uint64_t filters_bytes, filtered_after; /* later generations have one, if they need it */

    /* A key that the tier has is whole in the table, in this filter, or among the unread rows of
     * its partition. Any other key is absent. Dropped keyspaces aside, a key is added here when it
     * is evicted, installed, left out by the warm-up, or cached as a header. A dead row that is
     * equivalent to no row may be in none of the three (engine_shed.c). */
    struct hash_filter cold_keys;

    /* fetches */
    struct map *fetches; /* by keyspace and key: those that may fill */
    struct list_head fetches_waiting;
    unsigned fetches_running;
    size_t fetches_open, fetches_ahead;
    uint64_t ahead_from_ms;    /* nothing is read ahead before this time */
    bool met_long_row;         /* atomic: read threads skip the fetches ahead that are queued */
    uint64_t load_bytes_max;   /* engine_limit_loads(); 0: no limit */
    uint64_t *all_loaded;      /* all shards' loads.told_bytes; NULL: not counted. Atomic */
    uint64_t all_loaded_bytes; /* that sum, in the first shard's engine */
    uint64_t fetched_bytes;    /* read by fetches, until there is room for it. Atomic */
    uint64_t taken_bytes;      /* of those, what is in the cache */
    struct list_head fetches_put_off; /* by a read thread, for fetched_bytes; they go first */
    uint64_t cold_hash; /* of the key whose read was answered by ST_COLD last; 0: none */

    /* sieves */
    struct list_head sieves;
    uint64_t sieve_bytes; /* 0: there is none */
    uint64_t sieve_tickets;

    /* keyspaces */
    struct engine_half halves[ENGINE_HALVES];
    int64_t
        keyspace_lowest; /* in the tier at the start, in one partition: keys are spread over all */
    struct list_head keyspaces;
    struct engine_keyspace *keyspace_last; /* of the last put or noted use, or NULL */
    bool counts_asked;        /* some keyspace has a count that is wanted, or under way */
    struct engine_warm *warm; /* after a start; else NULL */
    bool filled_uncounted;    /* from the tier, into memory, when that was NULL */
    struct list_head drops;
    uint64_t drop_cursor;
    bool drop_walking;
    unsigned drops_kept;    /* above 0: they wait, engine_keep_dropped() */
    uint64_t drop_retry_ms; /* found no room; not tried again before */

    /* scans */
    struct list_head scans_waiting;
    struct list_head scans_pinning; /* the oldest first */
    struct list_head installs;      /* struct engine_install, from their last step on */
    bool installing;                /* a bulk of theirs is being finished: no flush runs */
    struct list_head images;        /* struct engine_image, until what they are of is flushed */
    unsigned image_reads;           /* under way, of frozen rows */
    uint64_t images_flushed;        /* flushed_sequence when they heard of a flush last */
    uint64_t tidy_ms;               /* atomic: no scan has dead rows cleared away before this */
    uint64_t ordered_until_ms;      /* the ordered index stays */
    bool ordered_wanted;
    uint32_t ordered_first; /* this and the next: table_ordered_from() */
    uint64_t ordered_also;
    uint64_t ordered_also_until_ms; /* it stays for those keyspaces */

    struct buffer scratch, value;
    struct engine_stats counted;
};

static inline struct engine_part *engine_part(struct engine *e, uint16_t partition)
{
    return &e->parts[partition];
}

/* The partition is about to be written, or looked at by who may write it. */
static inline struct engine_part *engine_part_use(struct engine *e, uint16_t partition)
{
    if (unlikely(partition >= e->used))
        e->used = partition + 1u;
    return &e->parts[partition];
}

/* A quick engine_weighs(), which is also true for some other keyspaces. */
static inline bool engine_may_weigh(const struct engine *e, uint32_t keyspace)
{
    return unlikely(e->weighed != 0) && (e->weighed >> keyspace % 64 & 1);
}

static inline bool engine_unflushed(const struct engine *e)
{
    return e->frozen_count > 0 || table_active_bytes(e->table) > 0;
}

static inline unsigned engine_half_of(uint32_t keyspace)
{
    return keyspace / ROW_KEYSPACE_NODES;
}

/* From now on the tier may have rows of the keyspace. */
static inline void engine_keyspace_tiered(struct engine *e, uint32_t id)
{
    struct engine_half *half = &e->halves[engine_half_of(id)];
    if (id < ROW_KEYSPACE_OWN_FIRST && id > half->tiered)
        half->tiered = id;
}

/* Whether the tier may have rows of the keyspace in the partition: else all there are is in memory.
 */
static inline bool engine_tiered(const struct engine *e, const struct engine_part *part,
                                 uint32_t keyspace)
{
    return part->tier_rows && (keyspace <= e->halves[engine_half_of(keyspace)].tiered ||
                               keyspace >= ROW_KEYSPACE_OWN_FIRST);
}

/* Makes a header of a long string from the tier. Returns false if the record must stay whole. */
static inline bool engine_cut_to_header(struct record *record)
{
    if ((record->flags & ~RECORD_EXPIRES) != 0 || record->value.len < ENGINE_HEADER_FROM_BYTES)
        return false;
    record->value.data = NULL;
    return true;
}

void engine_loads_set(struct engine *e, uint64_t bytes);
void engine_loads_turn(struct engine *e);
void engine_submit(struct engine *e, struct work *work);
/* What the tier has under the key, NULL: nothing, unless the table knows more. For who reads it. */
void engine_fill(struct engine *e, const struct key *key, const struct record *record);
/* The table has that record from the tier by now. */
void engine_filled(struct engine *e, const struct key *key, const struct record *record);

/* Expiry. */
void engine_expire_turn(struct engine *e);
table_judge engine_expired; /* ctx: the engine */

/* Limits. */
void engine_memory_turn(struct engine *e);
bool engine_limit_turn(struct engine *e); /* true: again soon */

/* Fetches. */
void engine_fetches_init(struct engine *e);
void engine_fetches_done(struct engine *e);
void engine_fetches_cancel(struct engine *e, const struct key *key);
void engine_fetches_cancel_keyspace(struct engine *e, uint32_t keyspace);
void engine_fetches_cancel_partition(struct engine *e, uint16_t partition);

/* Sieves. */
void engine_sieves_turn(struct engine *e);
void engine_sieves_done(struct engine *e);
void engine_sieves_put(struct engine *e, const struct key *key);
void engine_sieves_forget(struct engine *e, uint16_t partition); /* its rows were replaced */

/* Flushes. */
void engine_flushes_turn(struct engine *e);
void engine_flushes_start(struct engine *e);
bool engine_freeze(struct engine *e); /* false: no room for one more, or nothing to freeze */
void engine_flushes_done(struct engine *e);
struct engine_generation *engine_newest(struct engine *e); /* NULL: none */
void engine_flushes_hurry(struct engine *e);               /* all that is frozen is wanted soon */
/* Whether all generations up to that sequence can be read in memory; engine_images_visible() will
 * say when. */
bool engine_flushes_sorted(struct engine *e, uint64_t sequence);
/* A flush has ended but for those who read the generation in memory: no new ones. */
bool engine_flushes_landed(const struct engine *e);
void engine_flushes_read(struct engine *e); /* nobody does any more */

/* Drops. */
void engine_drops_turn(struct engine *e);
void engine_shed_turn(struct engine *e);
void engine_reclaim_turn(struct engine *e);
/* A page of weights has passed so many dead rows in the table and in the tier. */
void engine_reclaim_passed(struct engine *e, uint64_t hot, uint64_t cold, uint64_t live);
/* Accounts for the put or delete of a tree node. `tally` is that of its keyspace. */
void engine_reclaim_note(struct engine *e, const struct engine_tally *tally,
                         const struct table_before *before, const struct record *after);
void engine_drops_start(struct engine *e); /* the tier's part; while no flush runs */
bool engine_drops_has(const struct engine *e, uint32_t keyspace);
struct flush_dropped engine_drops_set(const struct engine *e);
void engine_drops_done(struct engine *e);

/* Counts. */
struct engine_keyspace *engine_keyspace(struct engine *e, uint32_t id); /* made when missing */
struct engine_keyspace *engine_keyspace_find(const struct engine *e, uint32_t id);
/* At a put over an unknown row. true: the key is noted, and is to be tallied as a new one. */
bool engine_keyspace_blind(struct engine *e, struct engine_keyspace *k, const struct key *key);
void engine_keyspace_change(struct engine_keyspace *k, size_t key_bytes,
                            const struct table_before *before, const struct record *after);
void engine_keyspace_expired(struct engine *e, const struct key *key, const struct record *record,
                             bool clean);
void engine_keyspace_drop(struct engine *e, uint32_t id);
void engine_counts_visible(struct engine *e, struct engine_generation *g);
/* A flush failed: who waits for it, or for one behind it, hears so. */
void engine_counts_failed(struct engine *e, int st);
void engine_counts_turn(struct engine *e);
void engine_counts_unknown(struct engine *e); /* rows changed unseen */
void engine_counts_done(struct engine *e);
void engine_keyspace_filled(struct engine *e, const struct key *key, const struct record *record);
/* The warm-up that began then is over; whole: all live keys are in memory. */
void engine_counts_warm(struct engine *e, uint64_t begin_ms, bool whole);

/* The warm-up. */
bool engine_warm_turn(struct engine *e);         /* true: again soon */
void engine_warm_outdated(struct engine *e);     /* what it has read must not fill any more */
bool engine_warm_counts(const struct engine *e); /* its end will make counts known */
void engine_warm_inexact(struct engine *e);      /* ... it will not */
bool engine_warming(const struct engine *e);
void engine_warm_done(struct engine *e);

/* Names of changed keys. */
void engine_changed_collect(struct engine_generation *g); /* flushed; on the flush's thread */
void engine_changed_visible(struct engine *e, struct engine_generation *g);
void engine_changed_free(struct engine_changed *c); /* NULL is allowed */
void engine_changed_done(struct engine *e);
/* Appends u32 length | u32 keyspace (big endian) | key for each put to the partition in generations
 * behind `after`, up to `up_to`, which are flushed. false: not all of them are known. */
bool engine_changed_names(const struct engine *e, uint16_t partition, uint64_t after,
                          uint64_t up_to, struct buffer *out);
/* Where each of these names is, keyspace and key; malloc'd, never NULL. */
struct slice *engine_changed_split(struct slice names, size_t *ret_count);
/* Ascending, and each once. Returns how many are left. On any thread. */
size_t engine_changed_sort(struct slice *names, size_t count);

/* Filters of keys. */
void engine_filter_collect(struct engine_generation *g); /* flushed; on the flush's thread */
void engine_filter_visible(struct engine *e, struct engine_generation *g);
void engine_filter_free(struct engine_filter *f); /* NULL is allowed */
void engine_filters_done(struct engine *e);

/* Images. */
void engine_images_visible(struct engine *e); /* a generation is, and no later one; or is sorted */

/* Installations. */
bool engine_installs_turn(struct engine *e);  /* true: again soon */
void engine_installs_start(struct engine *e); /* the one that waits for the end of a flush */

/* Scans. */
void engine_scans_turn(struct engine *e);
void engine_scans_done(struct engine *e);

void engine_tally_put(struct engine_part_tally *p, struct slice key,
                      const struct table_before *before,
                      const struct record *after); /* p may be NULL */
/* Before that, if the put replaces a typed record. */
void engine_tally_replaced(struct engine *e, const struct key *key, struct slice head);
void engine_tallies_free(struct engine_keyspace *k);
