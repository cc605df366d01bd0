/* A place: where a handler reads and writes, if not in its shard's table. That is the rows of a
 * replicated partition, or the write buffer of a script, a transaction or a lane. */
#pragma once

#include "call/call.h"
#include "call/refusal.h"

/* What a db means to who makes the bytes. */
struct machine_spaces {
    uint32_t keyspace[NODE_SPACES], incarnation[NODE_SPACES]; /* keyspace 0: there is none */
    uint64_t ttl_ms[NODE_SPACES];
    uint16_t home[NODE_SPACES];
    /* Of the map, the same for a keyspace's whole life: where its partitions are (ring/slot.h). Not
     * in the bytes: who makes them sends them there, and who applies them is there. */
    uint8_t layer[NODE_SPACES];
};

struct call_place_ops {
    int (*read)(struct call *c, const struct key *key, struct record *ret_record);
    /* A node of a collection whose head was read. ST_NOTFOUND means damage, so a node that is not
     * at hand is ST_COLD; the caller adds it to c->cold. NULL: the place has no collections. */
    int (*read_node)(struct call *c, const struct key *key, struct record *ret_record);
    /* Of what record_make() made. This and delete() also get nodes, which may not have been read.
     */
    void (*put)(struct call *c, const struct key *key, const struct record *record);
    void (*delete)(struct call *c, const struct key *key);
    struct key (*key)(struct call *c, unsigned db, struct slice bytes);
    /* Of call_refuse(). NULL: the place undoes nothing. */
    void (*refuse)(struct call *c, enum refusal_kind kind, const char *text);
};

struct call_place {
    const struct call_place_ops *ops;
    struct group *group;
    struct group_apply *apply; /* NULL: a read of live rows */
    uint64_t value_bytes_max, bulk_bytes_max;
    const struct machine_spaces *spaces; /* NULL: the node's */
    struct buffer *scratch;
    struct notices *notices;           /* of its calls; NULL: nobody wants events */
    struct machine_siblings *siblings; /* machine_quorum.h; NULL outside quorum keyspaces */
    const struct history *history;     /* of an entry's keyspace; NULL: it has none */
    /* For collections. A place sets it to the same state for each run of a request, so that a rerun
     * meets the same nodes; for a write that state comes from prng_split(), as object ids are made
     * of it. NULL: each run gets other numbers. */
    struct prng *random;
    unsigned tier_reads; /* for engine_look_bounded() */
    uint64_t spent_ns;   /* by long runs on collections so far; they share one limit */
    bool counts_errors;  /* in INFO: its replies go straight to a client */
    bool local;
    bool late; /* MACHINE_LATE */
    bool odd;  /* a key that prepare() knew nothing of */
};
