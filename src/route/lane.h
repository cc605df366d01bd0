/* The lane: where a partition's leader runs scripts and writes of collections, alone or in an EXEC.
 * There is one for each partition and keyspace, while requests wait for it.
 *
 *   serve ─▶ queue ─▶ batch ─▶ one command in the group's log ─▶ replies
 *              ▲        │
 *              └────────┴─ set aside: for a lock, a row on disk, the log's time, a script's text
 *                       │             or the feature of collections (types_switch.h)
 *                       └▶ lane_txn.h: it needs another partition or keyspace
 *
 * The lane runs what waits as one batch (lane_batch.h), proposes its writes on condition that the
 * rows it used are unchanged, and answers when they are applied. One batch is under way at a time.
 * So clients that want the same key share a round to the majority, and no key is locked.
 *
 * A serve_batch holds requests of one connection. If one needs the lane, the plain commands for its
 * partition enter it too. Only the first unfinished one is in the queue; a batch takes those behind
 * it along. A connection whose requests did not all fit goes to the end of the queue.
 *
 * Guarantees
 * - A connection's requests take effect in their order. They wait for one that is set aside, while
 *   those of other connections go on.
 * - A batch takes effect on the rows that it saw, or not at all. If another write got in between,
 *   the batch is broken and runs again, before the keyspace's next plain writes and locks.
 * - A request that waited for a lock runs before the leader proposes a new lock in the keyspace,
 *   once for each holder.
 * - A request that had to run again LANE_TRIES_MAX times leaves the lane and locks its keys.
 * - A request on strings that older builds would log is logged as it is, if it writes much. If it
 *   needs the lane it is a batch by itself, so the replicas meet no refusal that the lane did not.
 * - No request is run once it is due (serve.h). */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "base/prng.h"

struct lane_request;
struct reach;
struct serve_batch;
struct serve_item;

#define LANE_TRIES_MAX 4

struct lane_item {         /* in a serve_item */
    struct list_node link; /* of a lane, or of its transactions */
    struct prng random;    /* each run of it begins with these numbers */
    unsigned tries;
    unsigned rows;     /* the most that it reached before it met one on disk */
    unsigned position; /* among the requests of its transaction */
    bool enters;       /* else it is served as if there were no lane */
    bool needed;       /* it can't be served without */
    bool script;       /* it has one */
    bool met_lock;     /* of serve_item.holder */
    bool went_first;   /* since that holder was last seen to hold locks */
    bool sought;       /* its text */
    bool alone;        /* it shares no transaction */
};

/* Marks the items that enter the lane, in a batch where some need it. */
void lane_mark(struct serve_batch *b);
/* The item is the first unfinished one of its connection, and its group is led here. */
void lane_enter(struct serve_item *i);
/* false: the item is due, its connection has enough replies for one answer, or this shard has not
 * yet heard of its keyspace or of the rights that its sender knows. */
bool lane_may_run(const struct serve_item *i, const struct lane_request *q);
/* The connection's next request for the same partition, if that may run now; else NULL. */
struct serve_item *lane_follower(const struct serve_item *i, struct lane_request *ret_request);
/* Whether a plain write or a LOCK has to wait for a lane; serve_unblock() ends that. */
bool lane_goes_first(const struct serve_item *i);
/* Whether a batch that is due goes on waiting: a lane of its partition makes progress. */
bool lane_keeps(const struct serve_batch *b, uint64_t now_us);
/* At each tick: what waits for a group that is no longer led here is SERVE_MOVED. */
void lane_tick(struct reach *r);
void lane_free_all(struct reach *r);
