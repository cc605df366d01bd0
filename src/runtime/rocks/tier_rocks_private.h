/* Inside the tier on RocksDB; included by tier_rocks*.c only.
 *
 *   tier_rocks.c        points, iterators, checkpoints, room, figures
 *   tier_rocks_blobs.c  large values in blob files
 *   tier_rocks_bulk.c   files of rows and of deleted ranges, written and ingested
 *   tier_rocks_open.c   options, what compactions let go, opening and closing
 *   tier_rocks_purge.c  rewrites files of which much may be forgotten
 *   tier_rocks_write.c  what has RocksDB write its log or manifest, so that it survives a failure
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include <rocksdb/c.h>

#include "base/check.h"
#include "rocks/rocks_blobs.h"
#include "store/tier.h"

#define LEVEL0_COMPACT_FILES 8
#define LONG_ROWS_INGESTS    128
#define EXPIRING_NAME        "rows expire" /* a meta row: some ever did */

static const uint8_t ROCKS_META_PREFIX[2] = {0xff, 0xff};

struct rocks_purge {
    atomic_uint best_percent; /* tier_rocks_purgeable_percent() */
    _Atomic unsigned percent; /* as tier_rocks_purge() was told last */
    _Atomic bool ended;       /* the thread is to be joined */
    bool runs;
    pthread_t thread;
    uint64_t files; /* that the last pass looked at */
    uint64_t next_ms;
    bool ages;        /* the pass also empties blob files that are due by their age */
    uint64_t aged_ms; /* when such a pass began last */
    uint64_t held_by; /* the oldest snapshot when a victim could not be emptied; 0: none */
    _Atomic uint64_t dropped_bytes; /* in dropped ranges, since thorough passes last began */
    atomic_uint thorough_passes;    /* so many more use the low threshold */
};

struct rocks_blobs {
    _Atomic bool opened;              /* `db` is set: compactions begin before that */
    _Atomic uint64_t rewrite_after_s; /* as tier_rocks_rewrite() was told last */
    _Atomic uint64_t failures;        /* of background work, when a compaction began last */
    pthread_mutex_t lock;             /* of the rest, which is a cache for sizes() */
    struct buffer runs;               /* struct rocks_run of all tables, sorted */
    uint64_t permille, of_bytes;
    time_t read_s;
};

/* The blob files that a compaction would move values out of now, the best one first. */
struct rocks_victims {
    size_t candidates;             /* also those that have to wait for a later round */
    struct rocks_blob_file *files; /* for free() */
    size_t count;
    uint64_t newest; /* the highest number */
    /* These also count files that wait for their turn: */
    uint64_t bytes, garbage_bytes; /* of those that no checkpoint shares */
    bool aged;                     /* one is due by tier_rocks_rewrite() */
};

struct tier_rocks {
    struct tier base;
    rocksdb_t *db;
    rocksdb_options_t *options;     /* of the database */
    rocksdb_options_t *sst_options; /* of the files written for ingest */
    rocksdb_envoptions_t *env_options;
    rocksdb_cache_t *cache;
    rocksdb_env_t *env;
    rocksdb_logger_t *logger;
    rocksdb_readoptions_t *read;
    rocksdb_writeoptions_t *write_synced, *write_unlogged;
    rocksdb_ingestexternalfileoptions_t *ingest;
    struct tier_policy policy;
    char *path, *bulk_dir;
    pthread_mutex_t turn; /* tier_rocks_write.c */
    _Atomic uint64_t keep_free_bytes;
    _Atomic uint64_t next_file;
    _Atomic unsigned level0_files;
    atomic_bool level0_setting;     /* a thread is changing that */
    struct {                        /* see long_rows_wait() in tier_rocks_bulk.c */
        _Atomic uint64_t bytes_max; /* 0: no limit */
        _Atomic uint64_t ingests;
        _Atomic uint64_t bytes[LONG_ROWS_INGESTS]; /* the longest row of each recent one; a ring */
        atomic_uint waiters;
    } long_rows;
    _Atomic uint64_t gets; /* since the last ingest */
    _Atomic bool compact_later;
    _Atomic bool changed;         /* since the last reclaim */
    unsigned files_max;           /* as RocksDB was told; 0: any number */
    uint64_t try_ms, rest_ms;     /* on a full disk compactions are tried until, and from then on */
    _Atomic bool filled;          /* rows may be there */
    _Atomic uint64_t opened_rows; /* were there when it was opened; 0: unknown by now */
    _Atomic bool expiring;        /* EXPIRING_NAME is there */
    atomic_flag keep_storing;     /* a thread stores TIER_KEEP_NAME */
    struct rocks_purge purge;
    struct rocks_blobs blobs;
    _Atomic uint64_t permille, permille_bytes; /* raw_permille(), of so many bytes in files */
};

static inline struct tier_rocks *rocks_of(struct tier *t)
{
    return container_of(t, struct tier_rocks, base);
}

extern const struct tier_ops rocks_ops;

/* Turns RocksDB's error string into a status and frees it; 0 when there is none. */
int rocks_status(struct tier_rocks *r, char *error);
uint64_t rocks_property(struct tier_rocks *r, const char *name); /* 0: unknown */
uint64_t rocks_level0_files(struct tier_rocks *r);
/* Sums over all files, by the names that RocksDB prints them with; 0 where there are none. */
void rocks_files_sums(struct tier_rocks *r, const char *const *names, unsigned count,
                      uint64_t *ret_sums);
void rocks_meta_key(struct buffer *out, struct slice name);
/* What the compaction filter says of a row; `rocks` is the tier. */
bool rocks_may_forget(void *rocks, const char *key, size_t key_len, const char *value,
                      size_t value_len);
void rocks_purge_wait(struct tier_rocks *r); /* for the end of a pass */
/* Call it before the ranges are dropped, while their size is known. */
void rocks_purge_note_drop(struct tier_rocks *r, const struct tier_range *ranges, size_t count);
void rocks_cache_clear_if_stale(struct tier_rocks *r);

/* Turns on blob files and the compaction filter. */
void rocks_blobs_configure(struct tier_rocks *r, rocksdb_options_t *options);
/* ST_CORRUPT: a blob file is missing or cut off. RocksDB checks that for tables only. */
int rocks_blobs_open(struct tier_rocks *r, char *error, size_t error_bytes);
bool rocks_blobs_has(struct tier_rocks *r, uint64_t number);
/* A keyspace of a partition counts for the range that has its start. */
void rocks_blobs_add_sizes(struct tier_rocks *r, const struct tier_range *ranges, size_t count,
                           uint64_t *bytes);
struct rocks_victims rocks_victims_pick(struct tier_rocks *r);

/* These and rocks_put_meta() fail with ST_NOSPACE or ST_SCARCE while RocksDB recovers from that. */
int rocks_ingest(struct tier_rocks *r, const char *const *files, size_t count);
int rocks_set_option(struct tier_rocks *r, const char *name, const char *value);
int rocks_flush_meta(struct tier_rocks *r);

/* At the opening: takes sequence number 1, so that no snapshot has number 0. */
int rocks_sequence_begin(struct tier_rocks *r);
void rocks_close_db(struct tier_rocks *r);

/* Of tier_ops, for the files beside the one they are in. */
int rocks_put_meta(struct tier *t, struct slice name, struct slice value);
int rocks_get_meta(struct tier *t, struct slice name, struct buffer *out);
int rocks_bulk(struct tier *t, struct tier_bulk **ret_bulk);
int rocks_bulk_add(struct tier_bulk *bulk, struct slice row, struct slice value);
int rocks_bulk_finish(struct tier_bulk *bulk);
void rocks_bulk_abort(struct tier_bulk *bulk);
int rocks_drop_ranges(struct tier *t, const struct tier_range *ranges, size_t count);
void rocks_tidy(struct tier *t, const struct tier_range *range);
void rocks_close(struct tier *t);
