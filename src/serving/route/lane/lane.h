/* The lane: where a partition's leader runs scripts and writes of collections, alone or in an EXEC.
 * There is one for each partition and keyspace, while requests wait for it.
 *
 *   serve ─▶ queue ─▶ batch ─▶ one command in the group's log ─▶ replies
 *              ▲        │
 *              └────────┴─ set aside: for a lock, a row on disk, the log's time, a script's text,
 *                       │             or the slot for large entries
 *                       └▶ lane_txn.h: it needs another partition, keyspace or node
 *
 * The lane runs its queue as one batch (lane_batch.h), proposes its writes on condition that the
 * rows it used are unchanged, and answers when they are applied. One batch is under way at a time.
 * So clients that want the same key share one replication round, and no key is locked.
 *
 * A serve_batch holds requests of one connection. If one needs the lane, the plain commands for its
 * partition enter it too. Only the first unfinished one is in the queue; a batch also runs those
 * after it. A connection whose requests did not all fit goes to the end of the queue.
 *
 * Guarantees
 * - A connection's requests take effect in their order. They wait for one that is set aside, while
 *   those of other connections go on.
 * - A batch takes effect on the rows that it saw, or not at all. If another write got in between,
 *   the batch is broken and runs again, before the keyspace's next plain writes and locks.
 * - A lane that waits for room in the log also goes before those writes and locks.
 * - A request that waited for a lock runs before the leader proposes a new lock in the keyspace,
 *   once for each holder.
 * - A request that had to run again LANE_TRIES_MAX times leaves the lane and locks its keys. One
 *   that lists keys goes back to its sender instead.
 * - A request on strings that an entry may hold is logged as a command if its writes are large. If
 *   it needs the lane it is a batch by itself, so the replicas can't refuse what the lane accepted.
 * - No request is run after its deadline (serve.h), or once its reruns have used script-time-max.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "base/prng.h"
#include "route/run_limits.h"

struct key;
struct lane_keys;
struct lane_request;
struct reach;
struct serve_batch;
struct serve_item;

#define LANE_TRIES_MAX 4

struct lane_item {         /* embedded in a serve_item */
    struct list_node link; /* in a list of a lane or a lane_txn */
    struct prng random;    /* every run starts from this generator state */
    struct reruns reruns;
    struct lane_keys *keys; /* NULL unless its script lists keys (lane_keys.h) */
    unsigned tries;
    unsigned rows;     /* the most rows that a run reached before a cold one */
    unsigned position; /* its index among the requests of its transaction */
    bool enters;       /* it goes through the lane */
    bool needed;       /* it has the flag MACHINE_LANE */
    bool script;       /* it contains a script */
    bool met_lock;     /* it was blocked by serve_item.holder */
    bool went_first;   /* it had priority since the holder was last seen with locks */
    bool sought;       /* a search for its script's text was started */
    bool fetched;      /* lane_strings.c has fetched its keys */
    bool needs_slot;   /* it runs only with the slot for large entries, and first in its batch */
    bool alone;        /* it needs a transaction of its own */
};

/* Marks the items that enter the lane, in a batch where some need it. Marks none if all of those
 * may skip it (lane_strings.h). */
void lane_mark(struct serve_batch *b);
void lane_mark_item(struct serve_item *i); /* of a partition whose lane the connection uses */
/* Whether the last batch of the key's lane, which may be in flight, puts a collection there. */
bool lane_writes_collection(const struct reach *r, const struct key *key);
/* Queues the item. It must be its connection's first unfinished one, and this shard must lead its
 * group. */
void lane_enter(struct serve_item *i);
uint64_t lane_due_us(const struct serve_item *i); /* the item is not run from then on */
/* Returns false if the item's deadline has passed, its connection's replies fill one answer, or
 * this shard does not yet have the sender's version of the keyspace, users or libraries. */
bool lane_may_run(const struct serve_item *i, const struct lane_request *q);
/* The connection's next request for the same partition, if that may run now; else NULL. */
struct serve_item *lane_follower(const struct serve_item *i, struct lane_request *ret_request);
/* Whether a plain write or a LOCK has to wait for a lane; serve_unblock() ends that. */
bool lane_goes_first(const struct serve_item *i);
/* Whether a batch may wait past its deadline, because the lane of one of its partitions is making
 * progress. */
bool lane_keeps(const struct serve_batch *b, uint64_t now_us);
/* Ends queued items with SERVE_MOVED if this shard no longer leads their group. */
void lane_tick(struct reach *r);
void lane_free_all(struct reach *r);
