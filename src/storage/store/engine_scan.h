/* A scan under way; shared by engine_scan.c (the owner's thread) and engine_cold.c (the worker's).
 *
 * At the start the unflushed rows of the range are collected as views (hot), dead ones too because
 * they hide rows of the tier, until limit_rows + 1 live or dead_max dead ones are there: more can't
 * be needed. The table is pinned so that the views keep their bytes. With the tier snapshot of the
 * same moment, the worker merges both into the result. */
#pragma once

#include <stdatomic.h>

#include "store/engine_private.h"

struct scan_hot {
    struct engine_row row;
    uint64_t stamp;
    bool live; /* and asked for */
};

struct scan_block {
    struct scan_block *next;
    uint8_t bytes[];
};

struct scan_part { /* of those that have rows in the tier */
    uint16_t partition;
    uint32_t generation;
    bool keeps; /* dead rows stay: engine_keep_deleted() */
};

struct scan_impl {
    struct engine *e;
    struct engine_scan *scan; /* NULL once cancelled */
    struct list_node link;    /* in e->scans_waiting or e->scans_pinning */
    uint64_t pin_mark;
    struct engine_scan ask; /* what was asked; the slices point into `bounds` */
    struct buffer bounds;
    uint64_t dead_max; /* of engine_scan_page(); 0: none */
    struct scan_hot *hot;
    size_t hot_count, hot_cap;
    struct scan_part *parts; /* ascending */
    size_t parts_count;
    struct tier_snapshot *snapshot;
    struct work work;
    bool running;
    atomic_bool cancelled;
    int st;
    /* the result */
    struct engine_row *rows;
    uint64_t count, cap, bytes;
    uint64_t dead, cold_dead; /* rows that a page has passed; those of the tier */
    bool more;
    struct scan_block *blocks; /* bytes of the rows */
    uint8_t *at;               /* free room in the first block */
    size_t room;
};

#define SCAN_ONCE_ROWS 10000u /* scans of more rows don't fill the tier's cache */

/* Dead rows that a scan goes past are cleared away when that costs less than this for each: bytes
 * of others to be written anew. */
#define SCAN_DEAD_BYTES 16384u
#define SCAN_DEAD_ROWS  4096u /* fewer are nobody's concern */

static inline bool scan_dead_many(uint64_t dead, uint64_t live, uint64_t bytes)
{
    return dead >= SCAN_DEAD_ROWS && dead > live && dead >= bytes / SCAN_DEAD_BYTES;
}

/* Adds a copy of a live row. ST_OK; ST_LIMIT: limit_bytes is used up; ST_NOTFOUND: there were
 * limit_rows already, scan is at its end with `more`. */
int scan_add(struct scan_impl *s, const struct engine_row *found);

/* Merges hot rows and those of the tier into the result; any thread. */
int scan_cold(struct scan_impl *s);
/* The same with dead_max. */
int scan_page(struct scan_impl *s);
/* Whether a scan that read so many dead rows is to request a compaction now. It has seen one of
 * `shares` equal parts of the tier. A true result delays the next one. */
bool scan_tidy_due(const struct scan_impl *s, uint64_t dead, unsigned shares);
