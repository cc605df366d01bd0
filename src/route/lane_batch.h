/* A batch of a lane (lane.h): requests that run one after the other on an overlay above the rows of
 * a group, at one time, and the command that makes their writes take effect.
 *
 * Each request has a savepoint. One that cannot finish leaves nothing in the batch. All requests
 * are of one incarnation of one keyspace, and run in one turn.
 *
 * The command is MACHINE_ROWS (machine/machine_writes.h), or, until WIRE_FEATURE_TYPES is on, a
 * MACHINE_EXEC of SET and DEL. Its conditions are the stamps of all keys that the requests named,
 * so the replicas check those and their locks, and run neither a script nor a collection's handler.
 *
 * A numbered request is judged as if those before it in the batch were applied. */
#pragma once

#include "command/reserve.h"
#include "machine/machine_txn.h"
#include "route/lane_request.h"
#include "route/run_limits.h"

#define LANE_BATCH_BYTES (1u << 20) /* of writes, or of replies: then the batch closes */
#define LANE_BATCH_US    10000      /* the same for its time */

enum lane_outcome {
    LANE_RAN,
    LANE_LOCKED,   /* by `holder` */
    LANE_COLD,     /* the rows in `cold` are on disk only */
    LANE_LATE,     /* the log has to reach the present: a row has expired, or the leader is new */
    LANE_NEW,      /* the group has not heard of the incarnation */
    LANE_STALE,    /* the incarnation is closed */
    LANE_NO_ROOM,  /* it adds data, and the disk is full */
    LANE_NO_TYPES, /* it needs WIRE_FEATURE_TYPES, which is not on */
    LANE_NO_ETCD,  /* the same for WIRE_FEATURE_ETCD */
    LANE_REFUSED,  /* only within a run: it is undone, and `refusal` is its result */
    LANE_AS_ENTRY, /* it writes much, and the replicas can run its commands themselves */
    LANE_LEAVES,   /* it needs another partition or keyspace, or is too large for the command */
};

struct lane_batch {
    struct front *front;
    struct group *group; /* only in the turn of lane_batch_begin() */
    uint64_t now_ms, begin_us;
    enum reserve_need allowed; /* by the free space of the disks */
    bool types, etcd;          /* these features are on */
    unsigned db;
    uint32_t keyspace, incarnation;
    uint16_t home;
    struct overlay *writes;
    struct overlay *stamps;   /* a record for each row that was named; stamp 0: it is absent */
    unsigned rows;            /* in `stamps` */
    struct overlay *sessions; /* rows of numbered requests, as they will be */
    struct buffer requests;   /* those requests, for the command */
    bool history;             /* the keyspace has one: */
    struct buffer changes;    /* ... what each request has changed, for the command */
    size_t reply_bytes;
    bool logged;            /* it needs an entry even if it writes nothing */
    enum reserve_need need; /* the most of its requests */
    struct notices notices; /* to be sent when the writes are applied */

    /* Of the last request, if it did not finish. */
    struct machine_txn holder;
    struct cold_keys cold;
    unsigned reached; /* keys and nodes that it had used before */
    char refusal[REFUSAL_EXEC_BYTES];
};

/* The batch is zeroed, or was used before. */
void lane_batch_begin(struct lane_batch *b, struct front *f, struct group *g,
                      enum reserve_need allowed);
void lane_batch_free(struct lane_batch *b);
/* With LANE_RAN the request's result (machine/machine.h) is appended. */
enum lane_outcome lane_batch_run(struct lane_batch *b, const struct lane_request *q,
                                 struct prng random, struct buffer *result);
bool lane_batch_closed(const struct lane_batch *b);
bool lane_batch_needs_entry(const struct lane_batch *b);
void lane_batch_command(const struct lane_batch *b, struct buffer *out);
/* Instead of that, for a request that an empty batch has just answered with LANE_AS_ENTRY: its own
 * commands. An EXEC gets the condition that its keys are as it saw them. false: it can't get that,
 * so the entry is safe only while no other write is under way. */
bool lane_batch_entry(struct lane_batch *b, const struct lane_request *q, struct buffer *out);
