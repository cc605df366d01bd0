/* The storage callbacks that a command gives its collections, and the status of its run (one
 * execution of the handler). All collections of one run share one struct tree_rows.
 *
 * The first failure stays in `status`. The operation that failed returns false or 0, and from then
 * on results are undefined and no collection can be saved. So a handler need not check each step:
 * its caller checks `status` once, and drops the reply unless it is 0.
 *
 *   ST_COLD     a node is not in memory. Later operations still run, so that one run asks get()
 *               for all cold nodes that it can identify. After any other failure they return at
 *               once.
 *   ST_CORRUPT  a head or node is missing or malformed
 *   ST_VERSION  a head has an unknown type or format
 *   ST_INVALID  a head has another type than the one asked for
 *   ST_RANGE    an element is longer than ELEMENT_BYTES_MAX
 *   others      from get() or check()
 *
 * A loop whose end depends on an operation's effect must also end on a failure. */
#pragma once

#include "types/head.h"

#define TREE_ROWS_CHECK_NODES 256

struct nodes;
struct tree_rows;

/* `owner` is the argument of collection_open(). It identifies a row's keyspace and partition. */
struct tree_rows_ops {
    /* Returns 0, ST_NOTFOUND, ST_COLD or another error. The value must stay valid until the next
     * put(), remove() or adopt(). */
    int (*get)(struct tree_rows *rows, const void *owner, struct slice key,
               struct slice *ret_value);
    /* Whether a leaf of a list has the value, for tree_sift(). Returns 0 if it may, ST_NOTFOUND, or
     * ST_COLD if a later run will know. A run asks about one list and one value only. */
    int (*sift)(struct tree_rows *rows, const struct nodes *list, struct slice key,
                struct slice value);
    /* Only collection_save() calls these three. They copy what they keep. The key that is removed
     * may be cold. adopt() announces a new object, before its first node is put. */
    void (*put)(struct tree_rows *rows, const void *owner, struct slice key, struct slice value);
    void (*remove)(struct tree_rows *rows, const void *owner, struct slice key);
    void (*adopt)(struct tree_rows *rows, const void *owner, const uint8_t *object);
    /* Called after every TREE_ROWS_CHECK_NODES nodes; a long node counts as several. Anything but 0
     * stops the run. */
    int (*check)(struct tree_rows *rows);
    /* For object ids and samples. A retry after ST_COLD must get the same sequence, or
     * it would hit different cold nodes. Every other run must get a different one, so that ids are
     * unique. */
    uint64_t (*random)(struct tree_rows *rows);
};

/* These limits are not part of the format: data written with other limits can still be read and
 * edited. */
struct tree_sizes {
    uint32_t node_bytes, zset_node_bytes; /* a node with more bytes of entries splits */
    uint32_t inline_bytes, hash_inline_bytes, hash_inline_fields;
    /* A larger hash, set or sorted set gets leaves of node_bytes / 4. 0: none does. */
    uint64_t large_bytes;
};
#define TREE_SIZES_DEFAULT ((struct tree_sizes){2048, 1024, 4096, 65536, 128, 0})
#define TREE_SIZES_TINY    ((struct tree_sizes){64, 64, 64, 128, 4, 0}) /* for tests */

struct tree_rows {
    const struct tree_rows_ops *ops;
    struct tree_sizes sizes;
    struct tree_ahead *ahead; /* tree_ahead.h; NULL: no read-ahead */
    struct draft_pool *pool;  /* draft_pool.h; NULL: inner nodes are searched linearly */
    uint64_t seed;            /* of the hashes in new trees (element.h) */
    uint64_t now_ms;          /* fields of hashes expire by this time (hash_ttl.h) */
    uint64_t long_bytes; /* a larger collection may not fit in the cache; unused without sift() */
    uint64_t held_bytes_max; /* lowers COLLECTION_LOAD_BYTES_MAX (collection_load.h), unless 0 */

    /* The remaining fields must start as 0. */
    int status;
    const void *failed_owner; /* owner of the collection that failed, for logging */
    uint64_t failed_node;     /* 0: the head, or not known */
    bool stopped;             /* operations return at once */
    uint64_t unsaved_bytes;   /* size of the changed nodes of open collections; for check() */
    uint64_t unsaved_nodes;   /* number of changed or dropped nodes */
    uint64_t unchecked_nodes, indexed_nodes;
};
