/* Writes strings and parts (part.h) as a snapshot that Redis and Valkey load (types/rdb_file.h).
 *
 * RDB puts a count before a collection's elements, so they are gathered until the last part: in
 * memory, and beyond a few MiB in a temporary file. A stream's groups stay in memory. */
#pragma once

#include "transfer/part.h"
#include "transfer/temp_file.h"

struct rdb_writer { /* all zero at first, but for the first three */
    unsigned version;
    int (*write)(void *ctx, struct slice bytes, struct failure *failure);
    void *ctx;
    uint64_t database; /* of the next key */
    bool
        has_two_forms; /* set for a word of a stream that not all versions read: types/rdb_pack.h */

    /* Private: */
    struct buffer out;
    uint64_t crc, selected;
    /* Of the current key: */
    struct temp_file spilled;
    struct buffer body; /* follows the spilled bytes */
    uint64_t count;     /* of elements, or of a stream's listpacks */
    uint8_t rdb_type;
    /* Of the current stream: */
    uint64_t length;
    struct stream_id first;
    struct buffer rest; /* its rows behind the entries, each after a byte with its kind */
};

/* `records` are written as they are, after the file's header. */
void rdb_writer_begin(struct rdb_writer *w, struct slice records);
/* A key whose last part never comes is left out. Not for PART_REFUSED. Field TTLs need a version
 * above RDB_VERSION_WRITTEN. */
int rdb_writer_add(struct rdb_writer *w, const struct entry_view *entry, struct failure *failure);
int rdb_writer_end(struct rdb_writer *w, struct failure *failure);
void rdb_writer_done(struct rdb_writer *w);
