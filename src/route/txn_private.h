/* Inside of txn*.c:
 *
 *   txn_driver.c  the lifetime of a transaction, and the loop that runs its steps
 *   txn.c         its course: locks, commands, intents, the decision
 *   txn_steps.c   what its partitions are asked in each step, and what they answer */
#pragma once

#include "base/buffer.h"
#include "node/env.h"
#include "route/route.h"
#include "route/txn.h"
#include "route/txn_overlay.h"

struct txn_part { /* a partition */
    uint16_t partition;
    unsigned first, count; /* of the overlay's rows */
    unsigned item;         /* of the route at hand */
    bool sent;             /* it may have locks */
    bool asked;            /* by the route at hand */
};

struct txn {
    struct list_node link; /* reach.txns */
    struct front *front;
    struct buffer bytes, result, parts; /* parts: struct txn_part */
    struct txn_overlay overlay;
    struct caller *caller;  /* of scripts */
    struct buffer requests; /* struct txn_request, if it is shared */
    struct machine_txn id;
    uint64_t time; /* a stamp: the commands' */
    uint64_t late; /* a stamp: of a partition for which one of this node's clock was too old */
    uint64_t due_us;
    unsigned tries;
    unsigned misses;    /* runs that missed rows */
    unsigned home;      /* of the parts */
    unsigned conflicts; /* tries that met a lock, */
    uint16_t contended; /* the last of them in this partition */
    bool blind;
    bool in_order;  /* this try locks one partition after the other, and waits at each */
    bool broken;    /* a condition did not hold: only this is still to be kept, at home */
    bool uncertain; /* a COMMIT may have been applied */
    bool apart, contends;
    uint64_t yields; /* txn_set_yields(): the database's bit, until the first run is over */
    struct route *route;
    struct env_timer timer;
    void (*then)(struct txn *t);
    bool ready, driving, settled;
    enum txn_outcome outcome;
    void (*done)(void *owner);
    void *owner; /* NULL, orphan: it was freed */
    bool starting, orphan;
};

static inline struct txn_part *txn_part_of(const struct txn *t, unsigned i)
{
    return &((struct txn_part *)(void *)t->parts.data)[i];
}

static inline unsigned txn_part_count(const struct txn *t)
{
    return (unsigned)(t->parts.len / sizeof(struct txn_part));
}

static inline const struct txn_request *txn_requests(const struct txn *t)
{
    return (const struct txn_request *)(const void *)t->requests.data;
}

void txn_start(struct txn *t); /* the first step of each try */

/* By the rows of the overlay; home too. */
void txn_parts_make(struct txn *t);
/* After a run: all partitions so far are locked, and home stays. Those of new rows are added.
 * Returns whether a partition that is locked already has a key that lacks its lock. */
bool txn_parts_extend(struct txn *t);
bool txn_part_has(const struct txn *t, const struct txn_part *part,
                  bool (*is)(const struct txn_row *row));
bool txn_row_lacks_lock(const struct txn_row *row); /* or the record that comes with it */
bool txn_row_lacks_node(const struct txn_row *row);

/* A step is one route: it begins, each partition is added, and it is sent. */
void txn_step_begin(struct txn *t);
/* false: it is longer than it may be. */
bool txn_step_add(struct txn *t, struct txn_part *part, enum machine_op op, uint8_t flags);
void txn_step_send(struct txn *t, void (*then)(struct txn *t));
/* What the partition said; MACHINE_BAD also when it did not. *ret_result: what follows. */
enum machine_outcome txn_answer_of(const struct txn *t, const struct txn_part *part,
                                   struct slice *ret_result);
/* The first of those asked that did not say MACHINE_DONE, the worst of them. */
struct txn_part *txn_first_failed(const struct txn *t);
/* The records that came with the locks, and the result of MACHINE_NODES. false: malformed. */
bool txn_take_records(struct txn *t, const struct txn_part *part, struct slice result);
bool txn_take_nodes(struct txn *t, const struct txn_part *part, struct slice result);
