/* The cold tier on RocksDB: how it is opened, and what it offers beyond store/tier.h. */
#pragma once

#include "store/tier.h"

struct tier_rocks_options {
    const char *path;     /* created when missing and `create` is set; its parent must exist */
    uint64_t cache_bytes; /* block cache */
    int background_threads;
    unsigned files_max; /* limit on open files, except those in active use; 0: unlimited */
    bool create;
    uint64_t keep_free_bytes; /* a bulk load that would leave less free fails: ST_NOSPACE */
    bool compact_later;       /* no compaction until tier_rocks_compact() */
    bool heals, member;       /* rocks/rocks_heal.h; the first value of tier_damage.member */
    struct tier_policy policy;
};

/* Enables background compaction of rows older than `older_than_s` into the last level, which frees
 * the data they delete or overwrite. Once rows with a TTL have been written, files of that age are
 * also rewritten to drop what the policy allows. 0 disables both. Call periodically, from any
 * thread; may write to disk. */
int tier_rocks_rewrite(struct tier *t, uint64_t older_than_s);

#define TIER_ROCKS_PURGE_ANY  1
#define TIER_ROCKS_PURGE_NONE 101 /* purge only blob files that are due because of their age */
#define TIER_ROCKS_PURGE_STOP 102 /* purge nothing at all */
/* Rewrites, in the background, each file of which the policy would drop an estimated `percent` or
 * more. Skips files shared with a checkpoint. Call often, from one thread, with the current
 * threshold; does not block. now_ms must be monotonic. After drops of a tenth of the tier the
 * threshold is at most 10 for ten minutes or more, unless tier_rocks_rewrite() is off. */
void tier_rocks_purge(struct tier *t, unsigned percent, uint64_t now_ms);
/* The largest such share of a file that the last pass found. */
unsigned tier_rocks_purgeable_percent(struct tier *t);

/* Starts the compactions that compact_later deferred, and drives healing, which may pause them.
 * Call often, from one thread; may write to disk. */
int tier_rocks_compact(struct tier *t);

/* Disk usage; thread-safe. compact_bytes is the most space that a compaction needs before it frees
 * its inputs. passing_bytes is the size of transient files: those being written, or to be deleted
 * after their last reader. Computing it reads the directory. */
uint64_t tier_rocks_compact_bytes(struct tier *t);
uint64_t tier_rocks_passing_bytes(struct tier *t);
uint64_t tier_rocks_live_bytes(struct tier *t); /* size of all files except transient ones */
bool tier_rocks_compacts(struct tier *t);       /* whether a compaction is running */
/* Changes options.keep_free_bytes for future bulk loads. */
void tier_rocks_keep_free(struct tier *t, uint64_t bytes);
/* Changes options.cache_bytes; thread-safe. */
void tier_rocks_cache_bytes(struct tier *t, uint64_t bytes);
/* Changes options.files_max. May be called repeatedly, from one thread; may write to disk. */
int tier_rocks_files_max(struct tier *t, unsigned files);
/* Sets how many level-0 files trigger a compaction; with 0 it follows the share of reads, so
 * call it regularly. Fewer files use less space and speed up reads, but cause more writes. */
int tier_rocks_level0_files(struct tier *t, unsigned files);
/* A compaction holds one row of each file at level 0. That level is compacted early, and ingests
 * wait, so that these rows stay within `bytes`. */
void tier_rocks_long_rows_max(struct tier *t, uint64_t bytes);
/* Compacts the files above the last level one level down, in the background. Repeat until none is
 * left to free all deleted or overwritten data. now_ms must be monotonic. Compactions that run out
 * of space are retried for some seconds. They then pause for a minute, or until
 * tier_rocks_reclaimed() reports free space. */
void tier_rocks_reclaim(struct tier *t, uint64_t now_ms);
void tier_rocks_reclaimed(struct tier *t);
/* Whether the tier rejects writes because one has failed. It resumes by itself once some disk space
 * is free. */
bool tier_rocks_recovers(struct tier *t);

/* On failure `error` holds a message. Returns ST_NOTFOUND if there is no database and `create` is
 * not set. Other errors: ST_LOCKED, ST_CORRUPT, ST_IO. */
int tier_rocks_open(const struct tier_rocks_options *options, char *error, size_t error_bytes,
                    struct tier **ret_tier);
