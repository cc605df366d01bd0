/* Blocking commands, at their client's shard, on a standalone node and in a cluster.
 *
 *     try ──▶ a reply ──▶ the command is over
 *      ▲ └──▶ nothing ──▶ wait for the keys (waits.h) ──▶ timeout: nil
 *      └───────────────────────┘ a key has news
 *
 * A try is an ordinary run of the command's handler, which never blocks. The command stays at the
 * head of its session's batch and is executed again for each step. So each try passes the checks of
 * rights and of CLIENT PAUSE, and counts as a call. Waiting is in no log and in no timing.
 *
 * The first try names all keys. Only a pop on several partitions of a cluster tries them one at a
 * time, in the order given. A later try names one key that has news.
 *
 * Guarantees
 * - A try under way is awaited and answered, also past the timeout, CLIENT UNBLOCK and a stop of
 *   the node. So nil never hides a pop.
 * - No try begins after the node has begun to stop, and none but the first after the client's
 *   socket has ended. The connection is closed, and its later commands are dropped.
 * - In a cluster a try that writes is numbered (blocking_numbers.h), so a failover loses no pop. */
#pragma once

#include "command/admit.h"
#include "command/blocking/waits.h"

#define BLOCKING_KEYS_MAX 4096

/* A wait on its way to the shard of its keys, which are of one partition. */
struct wait_call {
    unsigned db;
    uint64_t client;   /* its session's id */
    uint64_t limit_us; /* the client needs it no longer than this */
    /* Perhaps inside send(), and perhaps without any news. w NULL: it has failed. */
    void (*done)(struct wait_call *call, const struct wait *w);
    void *transport; /* what the transport keeps of it */
};

struct wait_transport { /* relay/wait_shards.c, relay/wait_leaders.c */
    void (*send)(struct front *f, struct wait_call *call, struct wait *w); /* takes w */
    void (*cancel)(struct wait_call *call);                                /* done will not run */
    uint32_t (*keyspace)(const struct front *f, unsigned db); /* the incarnation that it names */
    uint64_t (*log_now_ms)(struct front *f); /* for numbered tries; NULL: they have no numbers */
    void (*free)(struct front *f);           /* what is still under way; standalone only */
};

#define UNBLOCKED_TEXT "UNBLOCKED client unblocked via CLIENT UNBLOCK"

/* Why a blocked command ends without an element. A later one overrides an earlier one. */
enum blocking_end { BLOCKING_GOES_ON, BLOCKING_TIMEOUT, BLOCKING_ERROR, BLOCKING_CLOSE };

/* For a call inside REQ, AT or RECEIPT. true: it may block, and an error was replied. */
bool blocking_refused(struct call *c, const char *carrier);

/* --- for dispatch.c and gather.c --- */

/* For an admitted command with CMD_BLOCKING outside MULTI. After VERDICT_RUN s->block is set,
 * unless the arguments ask for no blocking or are malformed. */
enum verdict blocking_begin(struct session *s, struct call *c);
bool blocking_execute(struct session *s, struct call *c);         /* true: the command is over */
void blocking_replied(struct session *s, struct reply_mark mark); /* by a try, behind the mark */
void blocking_free(struct session *s); /* it was refused, or its client is gone */

/* --- events --- */

/* CLIENT UNBLOCK, with the session's shard held. false: it is not blocked. */
bool blocking_unblock(struct session *s, enum blocking_end end);
bool blocking_is_blocked(const struct session *s);
void blocking_tick(struct session *s); /* each second */
void blocking_turn_end(struct front *f);
void blocking_drain(struct front *f);
void blocking_front_free(struct front *f);
