/* A partition's rows replaced by those of a stream (store/engine_export.h), at once or not at all.
 *
 * The stream's rows go into one bulk under the next generation of ownership; the last step adds the
 * watermark and finishes it. Before that nobody sees anything of it, a crash leaves nothing; from
 * then on the old rows are out of reach. Then the partition's rows in memory are forgotten, and a
 * frozen generation that still holds some no longer writes them or their watermark. No flush runs
 * while the bulk is finished. done() comes when all of it is over.
 *
 * engine_install_clear() does the same to many partitions at once, whose new rows are none: what a
 * bulk costs, and the walk through memory, is paid once for all of them. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"
#include "store/engine.h"

struct engine_install;

struct engine_install_options {
    uint16_t partition; /* not of engine_install_clear() */
    bool keep_rows;     /* a flaw that tests plant: rows in memory stay */
    /* Of engine_install_clear(): the index at which the partition goes on; NULL: 0. What the log
     * has of it up to there is not replayed any more. */
    uint64_t (*index)(void *ctx, uint16_t partition);
    /* Likewise: what is kept as the partition's actor, until something is put. NULL: 0. */
    uint64_t (*actor)(void *ctx, uint16_t partition);
    /* May be NULL. Asked of the stream's rows on a worker: engine_install_has_field_ttls(). */
    bool (*has_field_ttls)(uint32_t keyspace, struct slice key, const struct record *record);
    /* On the owner's thread, never from inside a call: what was asked is done. */
    void (*done)(struct engine_install *x, int st);
    void *ctx;
};

struct engine_install *engine_install_create(struct engine *e,
                                             const struct engine_install_options *options);
/* The stream's next bytes; copied. One call at a time. ST_CORRUPT: they can't be what follows;
 * ST_VERSION. */
void engine_install_feed(struct engine_install *x, struct slice data);
/* The stream must be complete, else ST_CORRUPT, and at this index. `meta` is stored with the rows:
 * engine_install_meta(). */
void engine_install_finish(struct engine_install *x, uint64_t index, struct slice meta);
/* Both for partitions that are to be empty: ascending, copied. done() comes once; after a failure
 * all of them are as before. */
struct engine_install *engine_install_clear(struct engine *e, const uint16_t *partitions,
                                            size_t count,
                                            const struct engine_install_options *options);
bool engine_install_has_field_ttls(const struct engine_install *x); /* so far; not while busy */
bool engine_install_busy(const struct engine_install *x);
bool engine_installing(const struct engine *e); /* some installation is finishing its bulk */
void *engine_install_ctx(const struct engine_install *x);
/* What is not finished is gone. Not while busy, but for the end of the engine: then not while work
 * is under way. */
void engine_install_free(struct engine_install *x);

/* What the last installation of the partition stored; blocks: for a start. ST_NOTFOUND. */
int engine_install_meta(struct engine *e, uint16_t partition, struct buffer *out);
