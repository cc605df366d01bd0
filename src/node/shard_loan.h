/* Loans: on a standalone node a shard runs commands on the keys of other shards, without a message
 * and without waking or stopping their threads.
 *
 * Each shard's keys have a latch. Its own thread has it while it works on them, and lends it while
 * it sleeps, sends or syncs. A borrower uses the lender's engine, watches and script texts as its
 * own, and logs the writes in its own batch. It keeps its loans to the end of its turn, so that a
 * turn is still one write to the log, or until another thread waits for one (shard_share()).
 *
 * Invariants
 * - A latch is given up only when all writes to its keys are in the log. So log order is execution
 *   order, and a reply that shows a write can wait for its sync.
 * - The clocks go with the latch: neither time nor stamps run backwards for a key.
 * - A thread waits for latches in ascending order, and for SHARD_LOAN_WAIT_US at most. Without a
 *   limit it waits only for its own, while it has no other.
 * - A borrower does not touch the lender's sessions, timers or committed_turn.
 *
 * All functions are called on the thread of `s`, between commands. They may move s->now_ms on. */
#pragma once

#include "node/shard.h"

#define SHARD_LOAN_WAIT_US 2000

static inline bool shard_may_borrow(const struct shard *s)
{
    return s->env->ops->latch != NULL;
}

/* Borrows another shard if that takes no waiting. true: it is in s->loans. */
bool shard_borrow_new(struct shard *s, unsigned lender);
static inline bool shard_borrow(struct shard *s, unsigned lender)
{
    return (s->loans >> lender & 1) || shard_borrow_new(s, lender);
}

/* Borrows all these other shards, and returns 0. While it waits, others may use its own keys. If a
 * shard stays busy, returns its bit, and has no loans. */
uint64_t shard_borrow_all(struct shard *s, uint64_t lenders);

/* Ends all loans. */
void shard_return(struct shard *s);

/* Lets threads go first that wait for the shard's keys, or for those that it has borrowed. */
void shard_share(struct shard *s);

/* In between, others may borrow the shard, and its thread must not touch its keys or clocks. */
void shard_lend_begin(struct shard *s);
void shard_lend_end(struct shard *s);
