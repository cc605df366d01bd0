/* Iterates over one partition's rows in the frozen generations that are not flushed yet. Yields the
 * newest row of each key, in the tier's order and format. An image merges these rows with a
 * snapshot of the tier (engine_image.c). It is harmless if the snapshot already contains one of the
 * generations, because the rows are identical.
 *
 * Open it on the engine's thread; any single thread may then read. engine_flush.c waits for the
 * read to finish before it frees a flushed generation. */
#pragma once

#include "store/engine_private.h"

struct engine_unflushed {         /* a zeroed struct has no rows */
    struct flush_dropped dropped; /* keyspaces to skip; this struct owns the id array */
    struct unflushed_run {
        const struct engine_generation *g;
        struct flush_watermark watermark; /* the partition's watermark in `g` */
        uint64_t next;                    /* index of the current row in `g` */
        bool there;                       /* `row` and `op` are valid */
        struct buffer row;                /* the current row's full tier key */
        struct record_op op;
    } runs[ENGINE_FROZEN_MAX]; /* the newest first */
    unsigned count;
};

/* Opens the generations up to `sequence`, whose rows must be sorted. Replaces whatever `u` had
 * open. */
void engine_unflushed_open(struct engine_unflushed *u, const struct engine *e, uint16_t partition,
                           uint64_t sequence);
void engine_unflushed_done(struct engine_unflushed *u);
/* Seeks to the first row >= `row`, which is a full key or a prefix. */
void engine_unflushed_seek(struct engine_unflushed *u, struct slice row);
/* Gets the current row; the outputs are valid until engine_unflushed_next(). Returns false at the
 * end. */
bool engine_unflushed_row(const struct engine_unflushed *u, struct slice *ret_row,
                          struct record_op *ret_op);
void engine_unflushed_next(struct engine_unflushed *u);
