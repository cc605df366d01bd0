/* The rows of one partition as they are at one index of its history. Either digested piece by
 * piece: what replicas compare to find rows that one of them lost or has otherwise
 * (group/group_scrub.c). Or walked through, page by page: what a replica reads to find records that
 * another one lacks.
 *
 * The table is frozen behind the index that the partition has when the image is made. Once that
 * generation is visible, and before a later one is, the image holds the tier's snapshot: so two
 * replicas with images of one index must have the same rows, however much is written meanwhile.
 *
 * An image for a walk need not wait for that (options.unflushed): it then consists of a snapshot of
 * the tier, and of the frozen rows above it, which stay in memory until they are flushed
 * (engine_flush.c). To wait would cost more than all else: each node flushes the rows of all its
 * partitions, while an image is of one.
 *
 * Digests name rows as the tier orders them: u32 keyspace (big endian) | key bytes. What replicas
 * let go at times of their own is not in a digest: tombstones, and rows that have expired by the
 * time that is asked for. A walk shows these too, as far as the tier has not forgotten them
 * (engine_keep_deleted).
 *
 * No row is brought into a cache by this, and an image itself holds no more than a page. A
 * partition without a put since the last freeze needs no other one: images that are made in a row
 * share it. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "store/engine.h"

struct engine_image;

struct engine_image_options {
    uint16_t partition;
    /* On the owner's thread, never from inside a call: engine_image_status() is another one. */
    void (*moved)(void *ctx);
    void *ctx;
    /* Which records a walk brings; NULL: all. And how one is written into the page, or left out by
     * writing nothing; NULL: by record_op_encode(). Both are called on another thread, and maybe
     * for a moment longer than the image lives. When that is over, walk_end() runs on the owner's
     * thread, unless it is NULL. */
    bool (*wants)(const void *walk_ctx, const struct record *record);
    int (*put)(void *walk_ctx, struct buffer *out, const struct record_op *op);
    void *walk_ctx;
    void (*walk_end)(void *walk_ctx);
    /* The next page comes soon: the tier's files stay open between two of them, and on the disk
     * whatever compactions do. Else each page has to find its place in all of them again. */
    bool in_one_go;
    /* Stands as soon as the frozen rows are sorted. Not for digests. */
    bool unflushed;
};

/* lsn as engine_flush() has it. Owned by the caller. ST_AGAIN: too much waits to be flushed;
 * nothing was made, and walk_end() will not run. */
int engine_image_create(struct engine *e, const struct engine_image_options *options, uint64_t lsn,
                        struct engine_image **ret_image);
/* Also while a read is under way: its result is dropped. NULL is allowed. */
void engine_image_free(struct engine_image *image);
/* Whether the partition has an image. Clearing the partition would make that useless. */
bool engine_has_image(struct engine *e, uint16_t partition);

/* 0: it stands, and what was read last is there. ST_AGAIN: a flush or a read is under way. Else the
 * image is of no use: ST_CORRUPT when a row can't be read, ST_CLOSED when the partition's rows were
 * replaced before they were flushed. */
int engine_image_status(const struct engine_image *image);

struct engine_digest {
    uint64_t rows, bytes, hash;
    struct slice end; /* it is of [from, end); the image's, until the next read */
};

struct engine_digest_ask {
    struct slice from, to; /* [from, to); copied */
    uint64_t expired_ms;   /* who expires then or before is left out */
    uint64_t bytes_max;    /* it ends behind the row that brings as many */
    uint64_t looked_max;   /* rows, those left out too; 0: any number */
};
void engine_image_read(struct engine_image *image, const struct engine_digest_ask *ask);
const struct engine_digest *engine_image_digest(const struct engine_image *image);

struct engine_page {
    struct slice rows; /* one behind the other as put() writes them, by itself record_op_encode()
                          with index 0; the image's, until the next read */
    uint64_t count;
    uint64_t looked_bytes; /* of all rows that were read for it */
    bool last;
};

/* The walk begins anew, and is of the partition's own rows: those of the keyspaces [first, end),
 * which are ROW_KEYSPACE_OWN_FIRST or above. */
void engine_image_own(struct engine_image *image, uint32_t first, uint32_t end);
/* The walk begins anew, as it does without a word. */
void engine_image_again(struct engine_image *image);
/* The same at this name, if a row has it, or at the next one. */
void engine_image_from(struct engine_image *image, struct slice name);

/* So that engine_image_since() can be asked: the names of all keys that are put from now on are
 * noted, in an eighth of the table's memory. When there are more, the oldest go. since: nobody will
 * ask about an earlier image than that; names from before it go. */
void engine_note_changed(struct engine *e, bool note, uint64_t since);
/* What engine_image_since() wants to know of the earlier image. */
uint64_t engine_image_sequence(const struct engine_image *image);
/* The walk begins anew, and brings only what clients' keyspaces have otherwise than an earlier
 * image of the partition, in the same generation: a key that is there no more comes as a tombstone.
 * Some may be the same after all. ST_NOTFOUND: not all of it is known; the walk stays as it was.
 * ST_AGAIN: that is known once all is flushed, which begins now; moved() says when to ask again. */
int engine_image_since(struct engine_image *image, uint64_t sequence);

/* Reads the next page of the walk: all records of clients' keyspaces, and those of what lost there
 * (ROW_KEYSPACE_LOST), in the order of keyspace and key. It ends before the row that would make it
 * longer than bytes_max, unless that is its only one, and behind the one that brings the bytes read
 * to looked_max: so it may be empty and not the last.
 */
void engine_image_next(struct engine_image *image, uint64_t bytes_max, uint64_t looked_max);
const struct engine_page *engine_image_page(const struct engine_image *image);
/* The memory that the page's rows are in becomes the caller's. *ret_rows is empty before. */
void engine_image_take_rows(struct engine_image *image, struct buffer *ret_rows);
