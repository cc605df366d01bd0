/* A batch of a lane (lane.h). Its requests run in sequence, with one timestamp, on an overlay above
 * a group's rows. One log command then applies their writes.
 *
 * Each request has a savepoint. One that cannot finish leaves nothing in the batch. All requests
 * belong to one incarnation of one keyspace, and run in one turn.
 *
 * The command is MACHINE_ROWS (machine/machine_writes.h), or a MACHINE_EXEC for lane_patches.h and
 * lane_floats.h. Its conditions are the stamps of all keys that the requests named. So replicas
 * check these stamps and the keys' locks, and run no script or collection handler.
 *
 * A numbered request is checked as if the batch's earlier requests were applied. */
#pragma once

#include "command/reserve.h"
#include "machine/machine_txn.h"
#include "route/lane/lane_patches.h"
#include "route/lane/lane_request.h"
#include "route/run_limits.h"

#define LANE_BATCH_BYTES (1u << 20) /* a batch closes at this size of writes or of replies */
#define LANE_BATCH_US    10000      /* a batch closes after running this long */

enum lane_outcome {
    LANE_RAN,
    LANE_LOCKED,   /* a key is locked by `holder` */
    LANE_COLD,     /* the rows in `cold` are on disk only */
    LANE_LATE,     /* the log's time must advance: a row has expired, or the leader is new */
    LANE_NEW,      /* the group does not know the incarnation yet */
    LANE_STALE,    /* the incarnation is closed */
    LANE_LISTS,    /* a script lists keys, and has to wait for that (lane_keys.h) */
    LANE_NO_ROOM,  /* the request adds data, and the disk is full */
    LANE_REFUSED,  /* internal: the request is undone, and `refusal` is its result */
    LANE_AS_ENTRY, /* in an empty batch: the writes are large, and replicas can run the commands
                    * themselves. In another: the request must begin a new batch */
    LANE_LEAVES,   /* the request needs another partition, keyspace or node, or is too large */
};

struct lane_batch {
    struct front *front;
    struct group *group; /* valid only in the turn of lane_batch_begin() */
    uint64_t now_ms, begin_us;
    enum reserve_need allowed; /* the kind of writes that free disk space permits */
    bool drained;              /* set by the lane: no other write of the keyspace is in flight */
    struct serve_item *item;   /* set by the lane: of the request that runs */
    unsigned db;
    uint32_t keyspace, incarnation;
    uint16_t home;
    struct overlay *writes;
    struct lane_patches patches; /* among the writes */
    struct overlay *stamps;      /* a record for each row that was named; stamp 0: it is absent */
    unsigned rows;               /* number of rows in `stamps` */
    struct overlay *sessions;    /* pending session rows of numbered requests */
    struct buffer requests;      /* the numbered requests, encoded for the command */
    bool history;                /* the keyspace has HISTORY */
    struct buffer changes;       /* with HISTORY: each request's changes, for the command */
    struct buffer entry, sums;   /* the command, if it is made by lane_floats.h, and its sums */
    size_t reply_bytes;
    bool logged;            /* it needs an entry even if it writes nothing */
    enum reserve_need need; /* the highest need of any request */
    struct notices notices; /* to be sent when the writes are applied */

    /* These fields describe the last request, if it did not finish. */
    struct machine_txn holder;
    struct cold_keys cold;
    unsigned reached; /* keys and tree nodes that it used before it stopped */
    char refusal[REFUSAL_EXEC_BYTES];
};

/* `b` must be zeroed or a previously used batch. */
void lane_batch_begin(struct lane_batch *b, struct front *f, struct group *g,
                      enum reserve_need allowed);
void lane_batch_free(struct lane_batch *b);
/* With LANE_RAN the request's result (machine/machine.h) is appended. */
enum lane_outcome lane_batch_run(struct lane_batch *b, const struct lane_request *q,
                                 struct prng random, struct reruns *reruns, struct buffer *result);
bool lane_batch_closed(const struct lane_batch *b);
bool lane_batch_needs_entry(const struct lane_batch *b);
void lane_batch_command(const struct lane_batch *b, struct buffer *out);
/* Replaces lane_batch_command() after a request got LANE_AS_ENTRY in an empty batch: encodes the
 * request's own commands. An EXEC gets the condition that its keys are unchanged. Returns false if
 * that condition can't be added; the entry is then safe only while no other write is in flight. */
bool lane_batch_entry(struct lane_batch *b, const struct lane_request *q, struct buffer *out);
