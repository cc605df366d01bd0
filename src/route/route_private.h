/* Inside a route; included by route.c, route_send.c, route_answer.c and push_order.c only. */
#pragma once

#include <stdlib.h>

#include "route/reach.h"
#include "route/route.h"
#include "route/route_shown.h"
#include "route/rpc.h"
#include "route/serve.h"

#define RETRY_US 10000   /* nothing new is known of who leads */
#define FEW      8       /* items that need no memory of their own in a round */
#define WORD_US  1000000 /* after its time: who is asked says what was never begun */

enum item_state { ITEM_WAITS, ITEM_SENT, ITEM_ENDED };

struct route_part;

struct route_after { /* what an item may not miss: its session's, or as sent */
    struct route_after *next;
    struct shown shown;
};

struct route_item {
    struct route_request request; /* leader: who was named for it by the one asked last */
    size_t at;                    /* where its command begins in route.bytes */
    uint64_t due_us;              /* not sent again before */
    struct route_part *part;
    struct route_part *first;  /* to a silent node, which may still answer; it was sent again */
    const struct shown *after; /* what its session was shown elsewhere */
    uint16_t tries;
    uint8_t passed_by; /* owners that have passed it back (SHOWN_PASS), a bit each */
    bool gathered;     /* for the round at hand */
    bool pass;         /* who is asked in this round does not lead, and passes it on */
    bool waited;       /* the leader had it wait for others' commands, and has not begun it */
    bool unsure;       /* it was sent, and may have been carried out */
    bool needs_first;  /* only the answer to `first` has its reply */
    bool awaited;      /* a write that later pushes wait for (push_order.h) */
    bool follows;      /* a push that may have to wait for one */
    uint8_t state;
};

struct route_part { /* what is under way to one place */
    struct list_node link;
    struct route *route;
    uint64_t node;  /* or */
    unsigned shard; /* of this node */
    bool pass;
    struct rpc *rpc;
    struct rpc_owner owner;
    struct serve_batch batch;
    unsigned count;
    unsigned *items; /* few, or of their own */
    unsigned few[FEW];
    struct serve_item serve[];
};

struct route {
    struct list_node link; /* reach.routes */
    struct reach *reach;
    struct buffer items; /* struct route_item */
    struct buffer bytes, results;
    struct list_head parts;
    struct route_after *afters; /* others may read them until all parts are back */
    void (*done)(void *owner);
    void *owner;
    uint64_t due_us;   /* gives up, */
    uint64_t last_us;  /* ... also on who is heard and has not answered yet */
    uint64_t hurry_us; /* route_hurries(); 0: it does not */
    unsigned left;
    bool apart, raw, stepping, gone; /* gone: freed, but other shards still have parts */
    bool over;                       /* all have ended, and that was told */
    bool repeats;                    /* its writes may be applied twice */
    bool impatient;                  /* route_impatient() */
    bool named;                      /* some items name the node that they are for */
    bool queues;                     /* its items wait in a lane at the leader */
    bool sleeps;                     /* route_sleeps() */
    bool passed;                     /* it came from a node that does not reach the leaders */
    bool reorder;                    /* not the first round: order has to be looked at */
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
    bool never = outcome == ROUTE_UNREACHED || outcome == ROUTE_PASSED || outcome == ROUTE_GONE ||
                 outcome == ROUTE_REHOMED;
    i->state = ITEM_ENDED;
    i->request.outcome = (uint8_t)(i->unsure && never ? ROUTE_UNCERTAIN : outcome);
    i->part = NULL;
    r->left--;
}

static inline void route_part_free(struct route_part *part)
{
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

/* route_send.c: sends what waits, and tells the owner once all items have ended. */
void route_step_over(struct route *r);
void route_set_due(struct route *r);                                              /* from now on */
void route_item_refuse(struct route *r, struct route_item *i, const char *reply); /* it ends */

/* route_answer.c: the answer to the nth item of a part. */
void route_item_back(struct route *r, struct route_part *part, unsigned n,
                     enum serve_outcome outcome, uint64_t leader, struct slice result);
