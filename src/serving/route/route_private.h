/* Route internals; included only by route*.c, push_order.c, reroute.c and recall.c. */
#pragma once

#include <stdlib.h>

#include "route/reach.h"
#include "route/route.h"
#include "route/route_shown.h"
#include "route/rpc.h"
#include "route/serve/serve.h"

#define RETRY_US 10000   /* retry delay when there is no new leader hint */
#define FEW      8       /* up to this many items need no allocation in a round */
#define WORD_US  1000000 /* grace after the deadline, for the target to report unstarted items */

enum item_state { ITEM_WAITS, ITEM_SENT, ITEM_ENDED };

struct route_part;

struct route_after { /* writes that an item must see: its session's, or the set sent */
    struct route_after *next;
    struct shown shown;
};

struct route_item {
    struct route_request request; /* request.leader: the hint from the node asked last */
    size_t at;                    /* where its command begins in route.bytes */
    uint64_t due_us;              /* the earliest time for a retry */
    struct route_part *part;
    struct route_part *first;  /* an earlier attempt, which a silent node may still answer */
    const struct shown *after; /* writes that its session has seen elsewhere */
    uint16_t tries;
    uint8_t passed_by; /* bitmask of the owners that declined it (SHOWN_PASS) */
    bool gathered;     /* selected for the current round */
    bool pass;         /* this round's target is to forward it to the leader */
    bool waited;       /* it waited behind other commands at the leader, and did not start */
    bool unsure;       /* it was sent, and may have been carried out */
    bool needs_first;  /* only the answer to `first` has its reply */
    bool awaited;      /* a write that later pushes wait for (push_order.h) */
    bool follows;      /* a push that may have to wait for an `awaited` write */
    bool depends;      /* like `follows`, but it stays set once the push is sent */
    bool barrier;      /* it keeps its order with the items of all partitions (reroute.h) */
    bool held;         /* it has waited because of a barrier */
    bool recalls;      /* the former home is asked about it first (recall.h) */
    bool deferred;     /* it waits for route_resume(), and does not time out */
    bool ended_before; /* it ended before the route was sent, so it overtook no item */
    uint8_t lacked;    /* enum serve_lack: why it `waited` */
    uint8_t state;
};

struct route_part { /* the items in flight to one node or local shard */
    struct list_node link;
    struct route *route;
    uint64_t node;  /* the target node */
    unsigned shard; /* the target shard, if the node is this one */
    bool pass;
    bool drops;            /* a result of it was dropped (route_pause.c) */
    uint64_t result_bytes; /* of its answers so far */
    struct rpc *rpc;
    struct rpc_owner owner;
    struct serve_batch batch;
    unsigned count;
    unsigned *items; /* points to `few`, or is allocated */
    unsigned few[FEW];
    struct serve_item serve[];
};

struct route {
    struct list_node link; /* in reach.routes */
    struct reach *reach;
    struct buffer items; /* struct route_item */
    struct buffer bytes, results;
    struct list_head parts;
    struct route_after *afters; /* other shards may read these until all parts return */
    void (*done)(void *owner);
    void *owner;
    uint64_t due_us;            /* the deadline */
    uint64_t last_us;           /* the extended deadline, for targets that are responsive */
    uint64_t hurry_us;          /* set by route_hurries(), or 0 */
    uint64_t writer;            /* set by route_set_writer(), or 0 */
    uint64_t counted_bytes;     /* in the node's budget */
    uint64_t dropped_bytes;     /* of results, since it was last resumed */
    uint64_t results_bytes_max; /* route_limit_results(); 0: no limit */
    unsigned held_back;         /* so many last items are not sent before the next pause */
    bool may_pause, overdraws;  /* route_may_pause() */
    bool pausing;               /* it sends nothing more, and pauses once nothing is in flight */
    unsigned left;              /* items that have not ended; valid from route_go() on */
    bool apart, raw, stepping, gone; /* gone: freed, but other shards still have parts */
    bool over;                       /* it has ended or paused, and the owner was notified */
    bool repeats;                    /* its writes may be applied twice */
    bool impatient;                  /* see route_impatient() */
    bool patient;                    /* see route_patient() */
    bool named;                      /* some items name the node that they are for */
    bool queues;                     /* its items wait in a lane at the leader */
    bool sleeps;                     /* see route_sleeps() */
    bool no_touch;                   /* see route_no_touch() */
    bool passed;                     /* forwarded by a node that can't reach the leaders */
    bool rehomed;                    /* unapplied items now end with ROUTE_REHOMED */
    bool met_stale;                  /* an item has got MACHINE_STALE */
    bool reorder;                    /* order must be checked, as after the first round */
};

static inline struct route_item *route_item_of(const struct route *r, unsigned i)
{
    return &((struct route_item *)r->items.data)[i];
}

static inline unsigned route_item_count(const struct route *r)
{
    return (unsigned)(r->items.len / sizeof(struct route_item));
}

static inline void route_item_end(struct route *r, struct route_item *i, enum route_outcome outcome)
{
    bool never = outcome == ROUTE_UNREACHED || outcome == ROUTE_PASSED || outcome == ROUTE_GONE;
    i->state = ITEM_ENDED;
    i->request.outcome = (uint8_t)(i->unsure && never ? ROUTE_UNCERTAIN : outcome);
    i->part = NULL;
    r->left--;
}

static inline void route_count_memory(struct route *r)
{
    budget_count(&r->reach->front->node->large.budget, BUDGET_HELD, &r->counted_bytes,
                 r->bytes.len + r->results.len);
}

static inline void route_part_free(struct route_part *part)
{
    budget_count(&part->route->reach->front->node->large.budget, BUDGET_SERVED,
                 &part->batch.counted_bytes, 0);
    list_remove(&part->link);
    buffer_free(&part->batch.results);
    if (part->items != part->few)
        free(part->items);
    free(part);
}

/* route.c */
void route_destroy(struct route *r);
void route_parts_drop(struct route *r);
const struct shown *route_after_keep(struct route *r, const struct shown *shown);

/* route_send.c: sends the waiting items, and notifies the owner once all have ended. */
void route_step_over(struct route *r);
bool route_begin(struct route *r);   /* the same without notifying; true: it is over */
void route_set_due(struct route *r); /* restarts the timeout */
void route_item_refuse(struct route *r, struct route_item *i, const char *reply);

/* route_pause.c: whether the item waits to be sent again, instead of taking this answer. */
bool route_defers(struct route *r, struct route_part *part, struct route_item *i,
                  enum serve_outcome outcome, size_t bytes);
bool route_pauses(struct route *r); /* call only if it is pausing, or holds items back */

/* route_answer.c: handles the answer to the nth item of a part. */
void route_item_back(struct route *r, struct route_part *part, unsigned n,
                     enum serve_outcome outcome, uint64_t leader, struct slice result);
/* Handles a result of the state machine. */
void route_item_done(struct route *r, struct route_item *i, uint64_t asked, struct slice result);
