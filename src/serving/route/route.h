/* Requests on their way to the leaders of their groups; see route.c. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "route/request.h"

struct front;
struct reach;
struct reply;
struct shown;

#define ROUTE_QUEUE_US 60000000

enum route_outcome {
    ROUTE_DONE,      /* the result is the state machine's, without its header */
    ROUTE_BROKEN,    /* a condition does not hold: not applied */
    ROUTE_REFUSED,   /* not applied; the result is an error reply */
    ROUTE_UNREACHED, /* not applied or served: no leader exists or is reachable */
    ROUTE_UNCERTAIN, /* a write whose outcome is unknown */
    ROUTE_PASSED,    /* not applied, but a later item of its partition may be */
    ROUTE_GONE,      /* not applied: the keyspace was dropped */
    ROUTE_REHOMED,   /* the keyspace has another home: see reroute.h */
};

struct route;
struct route *route_create(struct front *f);
/* Starts an item. The caller appends its command to *ret_bytes, then calls route_added(). */
unsigned route_add(struct route *r, uint16_t partition, bool write, struct buffer **ret_bytes);
void route_added(struct route *r);
/* Returns the request added last, for setting its kind, index or numbered. A LOCAL request stays on
 * this node. A numbered write is resent when its outcome is unknown. The pointer is valid until the
 * next route_add(). */
struct route_request *route_last(struct route *r);
/* Requires the item added last, a read of a quorum keyspace, to see the writes in `shown`. Copies
 * `shown`. */
void route_after(struct route *r, const struct shown *shown);
unsigned route_count(const struct route *r);
uint64_t route_bytes(const struct route *r);
bool route_touches(const struct route *r, uint16_t partition);
/* Whether all items are for the leader of that partition. */
bool route_only(const struct route *r, uint16_t partition);
void route_apart(struct route *r); /* declares that no two items share a partition */
/* Commands are sent unchanged. Every state machine result counts as ROUTE_DONE, and keeps its
 * header. */
void route_raw(struct route *r);
/* An item whose result would take all results beyond `bytes` is refused as too heavy
 * (call/weight.h), although it was carried out. */
void route_limit_results(struct route *r, uint64_t bytes);
/* Treats a nonzero request.index as the id of the only node that the item may go to. */
void route_named(struct route *r);
/* Declares the writes idempotent: one whose outcome is unknown is resent. */
void route_repeats(struct route *r);
/* Ends a write with ROUTE_UNCERTAIN as soon as its node is unresponsive. For callers that can
 * recover from that. */
void route_impatient(struct route *r);
/* Declares that the items queue in a lane at the leader (lane.h), or count keys. While the lane
 * makes progress or the count runs, the route waits for up to ROUTE_QUEUE_US. */
void route_queues(struct route *r);
/* Declares that the only item is a wait (serve_wait.h). While that is in flight, only the slow tick
 * visits the route. */
void route_sleeps(struct route *r);
/* Marks the route as forwarded by a node that can't reach the leaders. It is not forwarded through
 * a further node, and times out at due_us. */
void route_passes(struct route *r, uint64_t due_us);
/* Its reads at this node's leaders are no use of their keys (call/key_use.h). */
void route_no_touch(struct route *r);
/* Names the client that its writes are from, as in struct caller. */
void route_set_writer(struct route *r, uint64_t writer);
/* Moves the route's deadline to due_us, if that is earlier. */
void route_hurries(struct route *r, uint64_t due_us);
/* Sends the items. Returns true if all have ended already; otherwise calls `done` later. */
bool route_go(struct route *r, void (*done)(void *owner), void *owner);

/* Lets the route be over before all items have ended: when results have come that should be handed
 * over first, or when the node's budget had no room for a read's result. `overdraws`: it has. */
void route_may_pause(struct route *r, bool overdraws);
/* An answer that queues behind long ones on its link is awaited beyond the timeout. */
void route_patient(struct route *r);
bool route_is_paused(const struct route *r);
bool route_has_ended(const struct route *r, unsigned item, unsigned count);
/* Frees the results of a paused route's first items. Returns the size of those that it dropped. */
uint64_t route_release(struct route *r, unsigned taken);
/* Like route_go(), with a new deadline. Short of memory, it sends only the first `needed` items. */
bool route_resume(struct route *r, unsigned needed);

enum route_outcome route_outcome(const struct route *r, unsigned item);
struct slice route_result(const struct route *r, unsigned item);
struct slice route_command(const struct route *r, unsigned item);
uint16_t route_partition(const struct route *r, unsigned item);
void route_free(struct route *r); /* allowed in flight; sent items may still be applied */
void route_tick(struct reach *r, uint64_t now_us);
void route_free_all(struct reach *r); /* includes the routes kept for reuse */

/* Appends the error reply for an outcome other than ROUTE_DONE and ROUTE_BROKEN. */
void route_item_error(const struct route *r, unsigned item, struct reply *reply);
