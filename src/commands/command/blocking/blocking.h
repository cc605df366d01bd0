/* Blocking commands, at their client's shard, on a standalone node and in a cluster.
 *
 *     try ──▶ a reply ──▶ the command is over
 *      ▲ └──▶ nothing ──▶ wait for the keys (waits.h) ──▶ timeout: nil
 *      └───────────────────────┘ a key is ready
 *
 * A try is an ordinary run of the command's handler, which never blocks. The command stays at the
 * head of its session's batch and is executed again for each step. So each try passes the checks of
 * rights and of CLIENT PAUSE, and counts as a call. Waiting is neither logged nor timed.
 *
 * The first try names all keys. Only a pop on several partitions of a cluster tries them one at a
 * time, in the order given. A later try names one key that is ready.
 *
 * Guarantees
 * - A running try is awaited and answered, even after the timeout, CLIENT UNBLOCK or a stop of
 *   the node. So nil never hides a pop.
 * - No try begins after the node has begun to stop, and none but the first after the client's
 *   socket has ended. The connection is closed, and its later commands are dropped.
 * - In a cluster a try that writes is numbered (blocking_numbers.h), so a failover loses no pop. */
#pragma once

#include "command/admit.h"
#include "command/blocking/waits.h"

#define BLOCKING_KEYS_MAX 4096

/* A wait that is sent to the shard of its keys. All the keys are in one partition. */
struct wait_call {
    unsigned db;
    uint64_t client;   /* the session's id */
    uint64_t limit_us; /* time left until the client's timeout */
    /* May run inside send(), and may report no ready key. `w` is NULL if the wait failed. */
    void (*done)(struct wait_call *call, const struct wait *w);
    void *transport; /* private to the transport */
};

struct wait_transport { /* relay/wait_shards.c, relay/wait_leaders.c */
    void (*send)(struct front *f, struct wait_call *call, struct wait *w); /* then owns w */
    void (*cancel)(struct wait_call *call);                                /* done will not run */
    uint32_t (*keyspace)(const struct front *f, unsigned db); /* the incarnation to wait on */
    uint64_t (*log_now_ms)(struct front *f); /* for numbered tries; NULL: tries are unnumbered */
    void (*free)(struct front *f);           /* frees waits in flight; standalone only */
};

#define UNBLOCKED_TEXT "UNBLOCKED client unblocked via CLIENT UNBLOCK"

/* Why a blocked command ends without an element. A higher value overrides a lower one. */
enum blocking_end { BLOCKING_GOES_ON, BLOCKING_TIMEOUT, BLOCKING_ERROR, BLOCKING_CLOSE };

/* For a call inside REQ, AT or RECEIPT. If it could block, replies with an error and returns
 * true. */
bool blocking_refused(struct call *c, const char *carrier);

/* --- for dispatch.c and gather.c --- */

/* For an admitted command with CMD_BLOCKING outside MULTI. After VERDICT_RUN s->block is set,
 * unless the arguments ask for no blocking or are malformed. */
enum verdict blocking_begin(struct session *s, struct call *c);
bool blocking_execute(struct session *s, struct call *c); /* true: the command is over */
/* Handles the reply of a try, which starts at `mark`. */
void blocking_replied(struct session *s, struct reply_mark mark);
void blocking_free(struct session *s); /* when the command is refused, or the client is gone */

/* --- events --- */

/* CLIENT UNBLOCK. The session's shard must be held. Returns false if the session is not blocked. */
bool blocking_unblock(struct session *s, enum blocking_end end);
bool blocking_is_blocked(const struct session *s);
/* Whether its command has no timeout. Such a command repeats a try whose error begins with one of
 * these texts, as that has only waited for memory or a link. */
bool blocking_is_endless(const struct session *s);
#define BLOCKING_NO_ROOM_TEXT     "TRYAGAIN the command waited for "
#define BLOCKING_NO_TXN_ROOM_TEXT "TRYAGAIN other transactions held this node's memory "
void blocking_tick(struct session *s); /* each second */
void blocking_turn_end(struct front *f);
void blocking_drain(struct front *f);
void blocking_front_free(struct front *f);
