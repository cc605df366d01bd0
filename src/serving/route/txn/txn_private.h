/* Internals shared by txn*.c:
 *
 *   txn_driver.c  the lifetime of a transaction, and the loop that runs its steps
 *   txn_start.c   begins an attempt
 *   txn_lock.c    locks and reads rows, and runs the commands
 *   txn_commit.c  intents and the decision
 *   txn.c         ends an attempt: outcomes, errors and retries
 *   txn_lists.c   collects the names for KEYS and SCAN of scripts
 *   txn_yield.c   hands a script over to a lane
 *   txn_peek.c    reads in two rounds, without locks
 *   txn_room.c    counts the rows in the node's budget
 *   txn_steps.c   encodes each step's requests to the partitions, and decodes their answers */
#pragma once

#include "base/buffer.h"
#include "node/env.h"
#include "route/route.h"
#include "route/txn/txn.h"
#include "route/txn/txn_clock.h"
#include "route/txn/txn_overlay.h"

#define TXN_PAUSE_US_MAX         40000 /* before another try */
#define TXN_SHARED_CONFLICTS_MAX 3     /* tries that meet locks; then it locks in order, too */
#define TXN_NO_STAMPS_TEXT       "TRYAGAIN the node's clock reservation is not renewed yet"
#define TXN_LATE_TEXT                                                                        \
    "TRYAGAIN the transaction, or long commands before it, ran for all of cluster-timeout: " \
    "nothing was carried out; give its keys one {hash tag}, or use a keyspace with PARTITIONS 1"

struct txn_part { /* a participating partition */
    uint16_t partition;
    unsigned first, count; /* its range of the overlay's rows */
    unsigned unread;  /* the first of them that is an unknown tree node; else the range's end */
    bool lacks_locks; /* one of its keys is not locked, or its record is missing */
    uint64_t version; /* from the first round of txn_peek.c */
    uint32_t puts;    /* likewise */
    unsigned item;    /* its index in the current route */
    bool sent;        /* the transaction may hold locks there */
    bool asked;       /* the current route has a request for it */
};

struct txn {
    struct list_node link; /* in reach.txns */
    struct front *front;
    struct buffer bytes, result, parts; /* parts: struct txn_part */
    struct txn_overlay overlay;
    struct caller *caller;  /* the user whose rights apply to scripts */
    struct buffer requests; /* struct txn_request, if it is shared */
    struct machine_txn id;
    uint64_t time; /* the stamp at which the commands run */
    struct txn_clock clock;
    uint64_t late; /* the stamp of a partition that rejected this node's stamp as too old */
    uint64_t begin_us, due_us;
    uint64_t last_us;       /* due_us never moves beyond this */
    uint64_t commit_due_us; /* no leader starts its COMMIT from then on */
    uint64_t tentative_us;  /* when a tentative transaction gives up; else 0 */
    unsigned tries;
    unsigned misses;    /* runs that missed rows */
    unsigned peeks;     /* failed attempts without locks */
    unsigned home;      /* index in `parts` */
    unsigned conflicts; /* attempts that hit a lock */
    uint16_t contended; /* the partition of the last conflict */
    bool blind;
    bool in_order;  /* this attempt locks the partitions one by one, and waits at each */
    bool broken;    /* a condition failed; it only remains to record that at home */
    bool uncertain; /* a COMMIT may have been applied */
    bool recalled;  /* its number was looked up where earlier layouts kept it (recall.h) */
    bool patient;   /* its owner has set no deadline, so waits for memory count against none */
    bool reads;     /* see txn_set_tentative() */
    bool missed;    /* it has failed for a partition that did not answer */
    bool apart, contends, rehomed;
    uint64_t yields;        /* txn_set_yields(): the database's bit, while it may yield */
    uint64_t yield_due_us;  /* the deadline of the request that would replace it */
    uint64_t wanted_bytes;  /* the most memory that an attempt has needed */
    uint64_t counted_bytes; /* in the budget: wanted_bytes, or 0 while it waits for that */
    struct route *route;
    struct txn_lists *lists; /* while they are being collected */
    unsigned rests;          /* that it has waited for: eval_wake_us() */
    struct env_timer timer;
    void (*then)(struct txn *t);
    bool ready, driving, settled;
    enum txn_outcome outcome;
    void (*done)(void *owner);
    void *owner; /* the argument of `done`; unused once txn_free() has set `orphan` */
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

void txn_set_deadlines(struct txn *t); /* counted from now */
bool txn_peek(struct txn *t);          /* begins an attempt without locks, or returns false */

/* Sends the new questions of its scripts to the other nodes. It keeps its locks meanwhile. */
void txn_step_census(struct txn *t, void (*then)(struct txn *t));

/* --- txn_lists.c --- */

/* Returns false if no script waits for a list. Otherwise the attempt has ended. */
bool txn_lists_collect(struct txn *t);
void txn_lists_free(struct txn *t);

/* --- txn_start.c --- */

uint64_t txn_stamp_make(struct txn *t);
void txn_start(struct txn *t); /* the first step of each attempt */

/* --- txn_lock.c --- */

bool txn_puts_off(struct txn *t, void (*then)(struct txn *t));
void txn_lock_first(struct txn *t);

/* --- txn_commit.c --- */

void txn_commit(struct txn *t);
void txn_intend(struct txn *t);
void txn_read_release(struct txn *t);

/* --- txn_yield.c --- */

bool txn_yields_at_start(struct txn *t);
bool txn_fetches_too_long(const struct txn *t);
bool txn_try_yield(struct txn *t);

/* --- txn.c --- */

void txn_settle(struct txn *t, enum txn_outcome outcome);
void txn_settle_done(struct txn *t);
bool txn_is_overdue(const struct txn *t);
void txn_release(struct txn *t);
void txn_fail_text(struct txn *t, const char *text);
void txn_refuse(struct txn *t, const char *text);
void txn_refuse_long(struct txn *t);
void txn_fail_unlocked(struct txn *t, uint16_t partition);
void txn_fail_part(struct txn *t, const struct txn_part *part);
void txn_again(struct txn *t);
void txn_await_room(struct txn *t);
/* Call when rows have come. true: the attempt has ended for lack of memory. */
bool txn_gives_way(struct txn *t);
void txn_fail_or_again(struct txn *t, const struct txn_part *part);
void txn_refused_again(struct txn *t, const struct txn_part *home, enum machine_outcome outcome,
                       struct slice result);
void txn_refuse_limit(struct txn *t, const char *text);

/* --- txn_room.c --- */

bool txn_room_take(struct txn *t); /* before an attempt. false: it has to wait */
bool txn_room_keep(struct txn *t); /* when rows have come. false: the attempt has to end */
void txn_room_end(struct txn *t);

/* --- txn_steps.c --- */

/* Builds `parts` from the overlay's rows, and chooses the home. */
void txn_parts_make(struct txn *t);
/* After a run, adds the partitions of new rows. All earlier partitions must be locked. The home
 * does not change. Returns true if an earlier partition has a key that still needs its lock. */
bool txn_parts_extend(struct txn *t);

static inline bool txn_part_lacks_nodes(const struct txn_part *part)
{
    return part->unread < part->first + part->count;
}

/* A step is one route: call this, then txn_step_add() for each partition, then txn_step_send(). */
void txn_step_begin(struct txn *t);
/* Returns false if the request would exceed txn_part_bytes_max(). MACHINE_PEEK has no limit. */
bool txn_step_add(struct txn *t, struct txn_part *part, enum machine_op op, uint8_t flags);
/* Begins a step that asks each partition which may have been its home before a keyspace spread.
 * Returns false if there is none. */
bool txn_step_recall(struct txn *t);
void txn_step_send(struct txn *t, void (*then)(struct txn *t));
/* Returns the partition's outcome, or MACHINE_BAD if it gave none. *ret_result gets the rest of the
 * result. */
enum machine_outcome txn_answer_of(const struct txn *t, const struct txn_part *part,
                                   struct slice *ret_result);
bool txn_part_missed(const struct txn *t, const struct txn_part *part); /* asked, but in vain */
/* Returns the first asked partition with MACHINE_BROKEN or MACHINE_BAD, otherwise the first without
 * MACHINE_DONE, or NULL. For a numbered request MACHINE_STALE goes first: a copy of it may have
 * broken its watches in a newer layout, at another home. */
struct txn_part *txn_first_failed(const struct txn *t);
/* These decode the records that came with the locks, and the result of MACHINE_NODES. They return
 * false if it is malformed. */
bool txn_take_records(struct txn *t, struct txn_part *part, struct slice result);
bool txn_take_nodes(struct txn *t, struct txn_part *part, struct slice result);
