/* The cold tier on RocksDB: how it is opened, and what it offers beyond store/tier.h. */
#pragma once

#include "store/tier.h"

struct tier_rocks_options {
    const char *path;     /* created when missing and `create` is set; its parent must exist */
    uint64_t cache_bytes; /* block cache */
    int background_threads;
    unsigned files_max; /* open at a time, but for those in use at the moment; 0: any number */
    bool create;
    uint64_t keep_free_bytes; /* a bulk that leaves less on the disk fails: ST_NOSPACE */
    bool compact_later;       /* no compaction until tier_rocks_compact() */
    struct tier_policy policy;
};

/* In the background, rows older than that move to the last level, and what they delete or overwrite
 * leaves the disk. Once rows that expire were put, files of that age are also rewritten without
 * what policy lets go. 0: neither. To be called now and then, from any thread; it may write to the
 * disk. */
int tier_rocks_rewrite(struct tier *t, uint64_t older_than_s);

#define TIER_ROCKS_PURGE_ANY  1
#define TIER_ROCKS_PURGE_NONE 101 /* but for blob files that are due by their age */
#define TIER_ROCKS_PURGE_STOP 102 /* not even those */
/* In the background, files are rewritten of which policy lets at least `percent` go, by an
 * estimate. Files that a checkpoint shares are left alone. To be called often, from one thread,
 * with the percentage that holds from now on; it does not block. now_ms never goes back. */
void tier_rocks_purge(struct tier *t, unsigned percent, uint64_t now_ms);

/* Begins the compactions that compact_later held back. Again as often as one likes, from any
 * thread; it may write to the disk. */
int tier_rocks_compact(struct tier *t);

/* Room on the disk; from any thread. A compaction takes no more than compact_bytes before it gives
 * back what it read. passing_bytes are of files that are being written, or go when nobody reads
 * them any more; it reads the directory. */
uint64_t tier_rocks_compact_bytes(struct tier *t);
uint64_t tier_rocks_passing_bytes(struct tier *t);
uint64_t tier_rocks_live_bytes(struct tier *t); /* of its files, without those that pass */
bool tier_rocks_compacts(struct tier *t);       /* right now */
/* As keep_free_bytes of the options, for bulks to come. */
void tier_rocks_keep_free(struct tier *t, uint64_t bytes);
/* As cache_bytes of the options, from now on; from any thread. */
void tier_rocks_cache_bytes(struct tier *t, uint64_t bytes);
/* As files_max of the options, from now on. It may write to the disk; again as often as one likes,
 * from one thread. */
int tier_rocks_files_max(struct tier *t, unsigned files);
/* So many files may wait at level 0 before they are compacted; 0: as many as ever. Fewer take less
 * room, and more writing. */
int tier_rocks_level0_files(struct tier *t, unsigned files);
/* Files above the last level are compacted into the next one, in the background. Again until there
 * are none: then nothing is left of what was deleted or overwritten. now_ms never goes back.
 * Compactions that find no room are tried for some seconds, and then rest for a minute, or until
 * tier_rocks_reclaimed() says that there is room. */
void tier_rocks_reclaim(struct tier *t, uint64_t now_ms);
void tier_rocks_reclaimed(struct tier *t);
/* Whether it takes no writes since one has failed. It goes on by itself when it has a little room.
 */
bool tier_rocks_recovers(struct tier *t);

/* On failure `error` says why, for a person. ST_NOTFOUND: nothing there and `create` not set;
 * ST_LOCKED, ST_CORRUPT, ST_IO. */
int tier_rocks_open(const struct tier_rocks_options *options, char *error, size_t error_bytes,
                    struct tier **ret_tier);
