/* A place: where a handler reads and writes, if not in its shard's table. That is the rows of a
 * replicated partition, or the write buffer of a script, a transaction or a lane. */
#pragma once

#include "call/call.h"
#include "call/refusal.h"

/* Maps each `db` index to its keyspace, as seen by the node that encodes the request. */
struct machine_spaces {
    uint32_t keyspace[NODE_SPACES], incarnation[NODE_SPACES]; /* keyspace 0: `db` is unused */
    uint64_t ttl_ms[NODE_SPACES];
    uint16_t home[NODE_SPACES];
    /* The keyspace's layer in the partition map (ring/slot.h); it never changes. It is not encoded
     * in the request: the sender routes by it, and the receiving replica is already in that
     * layer. */
    uint8_t layer[NODE_SPACES];
};

struct call_place_ops {
    int (*read)(struct call *c, const struct key *key, struct record *ret_record);
    /* Reads a tree node of a collection whose head was read. ST_NOTFOUND means damage, so a node
     * that is not loaded must give ST_COLD; the caller adds it to c->cold. NULL if the place does
     * not support collections. */
    int (*read_node)(struct call *c, const struct key *key, struct record *ret_record);
    /* Whether the place's write buffer has a version of this row. NULL if it has no such buffer. */
    bool (*buffers)(struct call *c, const struct key *key);
    /* Stores a record from record_make(). put() and delete() also receive tree nodes, which may not
     * have been read. */
    void (*put)(struct call *c, const struct key *key, const struct record *record);
    void (*delete)(struct call *c, const struct key *key);
    /* Edits a string. `base` is record_make() of what read() gave. NULL: it is put whole. */
    void (*edit)(struct call *c, const struct key *key, const struct record *base,
                 const struct edit *edit);
    /* As edit_read(), where read() gave a header for c->reads_parts. NULL if it never does. */
    void (*read_part)(struct call *c, const struct key *key, uint64_t offset, size_t len,
                      uint8_t *to);
    struct key (*key)(struct call *c, unsigned db, struct slice bytes);
    /* Called by call_refuse(). NULL if the place cannot undo writes. */
    void (*refuse)(struct call *c, enum refusal_kind kind, const char *text);
};

struct call_place {
    const struct call_place_ops *ops;
    struct group *group;
    struct group_apply *apply; /* NULL for a read outside a log entry */
    uint64_t value_bytes_max, bulk_bytes_max;
    const struct machine_spaces *spaces; /* NULL: use the node's keyspace map */
    struct buffer *scratch;
    struct notices *notices;           /* collects the calls' events; NULL: events are off */
    struct machine_siblings *siblings; /* machine_quorum.h; NULL outside quorum keyspaces */
    const struct history *history;     /* the history of the entry's keyspace, or NULL */
    /* Random numbers for collections. The place resets the state for each run of a request, so that
     * a rerun visits the same tree nodes. For a write the state comes from prng_split(), because it
     * generates object ids. NULL: each run gets different numbers. */
    struct prng *random;
    struct tree_ahead *ahead; /* types/tree_ahead.h; NULL: no read-ahead */
    unsigned tier_reads;      /* for engine_look_bounded() */
    uint64_t spent_ns;        /* time used by scripts and long commands, which share one limit */
    uint64_t asked_ms;        /* of a read: when it first found the log's time behind; 0: never */
    bool counts_errors;       /* count errors in INFO, since replies go straight to a client */
    bool scouts;   /* the rows are guesses (txn_overlay_scout()): log and count nothing */
    bool no_touch; /* its reads are no use of a key: key_use.h */
    bool local;
    bool late; /* a row has expired by the clock but not by the log: MACHINE_LATE */
    bool odd;  /* the handler used a key that prepare() did not see */
};
