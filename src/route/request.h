/* A request: a command for one partition, on its way from the shard whose client asked to the one
 * that leads the partition's group, and what came of it.
 *
 *   route_send.c  at the client's shard: finds the leader, and sends it again if need be
 *   rpc.c         carries it to another node, where rpc_serve.c takes it
 *   serve.c       at the leader's shard
 *
 * route.c and serve.c embed the struct in what else they know of the request. Each has its own
 * copy, as they are on different threads, and the client may give up while the leader is still at
 * it. The command's bytes are copied between nodes only. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"

struct shown;

enum serve_kind {
    SERVE_PLAIN,
    SERVE_LOCAL,       /* a read of this replica's rows, whoever leads; behind the machine's result:
                        * u64 microseconds that it may be behind, ~0: not known */
    SERVE_RECEIPT,     /* a write; behind the machine's result: u64 index | u64 stamp | u16 holders
                        * | u16 members (group_holders) */
    SERVE_COORDINATES, /* of no partition: whether the transaction that the step is of is still
                        * coordinated by the shard `partition`: u8 */
};

/* With the number of holders: they have it in their logs, which may not be on disk yet. */
#define SERVE_RECEIPT_UNSYNCED 0x8000u

enum serve_outcome {
    SERVE_DONE,      /* the machine's result */
    SERVE_MOVED,     /* not led here; `leader` may be */
    SERVE_BUSY,      /* not now */
    SERVE_REFUSED,   /* the result is an error reply */
    SERVE_UNCERTAIN, /* may be applied or not; of reads: not served */
};

struct route_request {
    struct slice command;  /* bytes of machine/machine.h; they stay until it is answered */
    uint64_t index;        /* LOCAL: the replica has to have applied that, */
    uint64_t index_due_us; /* ... and refuses from then on */
    /* LOCAL, in a quorum keyspace: when what the other owners said of themselves is older, they are
     * asked again first; 0: never. */
    uint64_t news_us;
    /* In a quorum keyspace: what its client was shown before; NULL: nothing. */
    const struct shown *after;
    uint16_t partition;
    uint8_t kind; /* enum serve_kind */
    bool write;
    bool numbered; /* carried out once, however often it is sent */
    uint8_t level; /* enum cluster_level: how many replicas have to answer, in MODE QUORUM */

    uint8_t outcome;              /* enum serve_outcome; in route.c enum route_outcome */
    uint64_t leader;              /* a node that may lead the group; 0: not known */
    size_t result_at, result_len; /* in the results of who has the request */
};
