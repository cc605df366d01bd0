/* Loans: on a standalone node a shard runs commands on the keys of other shards, without a message
 * and without waking or stopping their threads.
 *
 * A latch guards each shard's keys. The shard's thread holds it while working, and lends it while
 * it sleeps, sends or syncs. A borrower uses the lender's engine, watches and script texts, and
 * logs the writes in its own batch. It keeps its loans until its turn ends, so that a turn is still
 * one log write, or until another thread waits for one (shard_share()).
 *
 * Invariants
 * - A latch is released only when all writes to its keys are in the log. So log order is execution
 *   order, and a reply that shows a write can wait for its sync.
 * - The clocks pass with the latch: neither time nor stamps run backwards for a key.
 * - A thread waits for latches in ascending order, and for SHARD_LOAN_WAIT_US at most. The only
 *   unbounded wait is for its own latch, while it holds no other.
 * - A borrower does not touch the lender's sessions, timers or committed_turn.
 *
 * All functions are called on the thread of `s`, between commands. They may advance s->now_ms. */
#pragma once

#include "node/shard.h"

#define SHARD_LOAN_WAIT_US 2000

static inline bool shard_may_borrow(const struct shard *s)
{
    return s->env->ops->latch != NULL;
}

/* Tries to borrow `lender` without waiting. Returns true if it is now in s->loans. */
bool shard_borrow_new(struct shard *s, unsigned lender);
static inline bool shard_borrow(struct shard *s, unsigned lender)
{
    return (s->loans >> lender & 1) || shard_borrow_new(s, lender);
}

/* Borrows all shards in the mask `lenders`, and returns 0. While `s` waits, other shards may borrow
 * it. If a lender stays busy, returns its bit and leaves `s` without loans. */
uint64_t shard_borrow_all(struct shard *s, uint64_t lenders);

/* Ends all loans. */
void shard_return(struct shard *s);

/* Yields to threads that wait for this shard's latch, or for one that it has borrowed. */
void shard_share(struct shard *s);

/* Between these calls others may borrow the shard, and its thread must not touch its keys or
 * clocks. */
void shard_lend_begin(struct shard *s);
void shard_lend_end(struct shard *s);
