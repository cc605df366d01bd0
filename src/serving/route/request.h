/* A request: a command for one partition, and its outcome. It travels from the client's shard to
 * the shard that leads the partition's group.
 *
 *   route_send.c  at the client's shard: finds the leader, and retries if necessary
 *   rpc.c         carries it to another node, where rpc_serve.c receives it
 *   serve.c       at the leader's shard
 *
 * route.c and serve.c each embed their own copy of the struct, because they run on different
 * threads, and the client may give up while the leader is still working. The command's bytes are
 * copied only between nodes. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/slice.h"

struct shown;

enum serve_kind {
    SERVE_PLAIN,
    /* A read of this replica, leader or not. The machine's result is followed by u64 staleness
     * bound in microseconds, ~0 if unknown. */
    SERVE_LOCAL,
    /* A write. The machine's result is followed by
     * u64 index | u64 stamp | u16 holders | u16 members (group_holders). */
    SERVE_RECEIPT,
    /* Asks whether a shard still coordinates the step's transaction. `partition` holds the shard's
     * number. The result is a u8. */
    SERVE_COORDINATES,
};

/* A flag in a receipt's holder count: the holders have logged the write, but maybe not synced
 * it. */
#define SERVE_RECEIPT_UNSYNCED 0x8000u

enum serve_outcome {
    SERVE_DONE,      /* the result comes from the state machine */
    SERVE_MOVED,     /* this node does not lead; `leader` is a hint */
    SERVE_BUSY,      /* not executed; retry later */
    SERVE_REFUSED,   /* the result is an error reply */
    SERVE_UNCERTAIN, /* a write may or may not be applied; a read was not served */
};

/* What a request was waiting for when its time ended: the one byte of a SERVE_BUSY's result. */
enum serve_lack { SERVE_LACKS_NOTHING, SERVE_LACKS_MEMORY, SERVE_LACKS_LINK };

struct route_request {
    struct slice command;  /* encoded as in machine/machine.h; valid until the answer */
    uint64_t index;        /* LOCAL: the log index that the replica must have applied */
    uint64_t index_due_us; /* LOCAL: when to stop waiting for `index`, and refuse */
    /* LOCAL, in a quorum keyspace: if the other owners' progress reports are older than this, they
     * are refreshed first. 0: never. */
    uint64_t news_us;
    /* In a quorum keyspace: the writes that the client has already seen, or NULL. */
    const struct shown *after;
    uint16_t partition;
    uint8_t kind; /* enum serve_kind */
    bool write;
    bool numbered; /* carried out once, however often it is sent */
    uint8_t level; /* enum cluster_level: how many replicas have to answer, in MODE QUORUM */

    uint8_t outcome;              /* enum serve_outcome; in route.c enum route_outcome */
    uint64_t leader;              /* a node that may lead the group; 0: not known */
    size_t result_at, result_len; /* a range in the `results` of the route or batch */
};
