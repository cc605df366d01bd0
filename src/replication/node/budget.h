/* The node's budget for requests and replies in flight: a quarter of its memory.
 *
 * Sessions, routes and batches add amounts above small_bytes, so short requests touch no shared
 * counter. The budget only counts. Its users check it before they allocate, and wait:
 *
 *   user                       waits while                         see
 *   a long request or reply    it does not fit in what is free     command/session_budget.h
 *   a leader's long result     served results fill a quarter       route/serve/serve_room.c
 *   any command on keys        loaded rows fill a quarter          both
 *
 * Served results and loaded rows drain without any client, and one session may always overdraw.
 * Raft and unlocking never wait. So nothing deadlocks.
 *
 * Memory that may wait for a client takes at most half of what is spare. So however many slow
 * clients there are, a request that is much shorter than theirs finds room.
 *
 * Any thread may call these functions. All fields are atomics. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/check.h"

#define BUDGET_SMALL_BYTES     (32u << 10)
#define BUDGET_SMALL_BYTES_MIN (2u << 10)
#define BUDGET_LONG_WAIT_S     5    /* status reports a longer wait */
#define BUDGET_POLL_US         1000 /* a waiter looks again after this time */

enum budget_use {
    BUDGET_HELD,     /* requests, and replies on their way to clients */
    BUDGET_SERVED,   /* results of batches that have not left their leader */
    BUDGET_LOADED,   /* rows from disk that the cache has no room for, or has not judged yet */
    BUDGET_RESERVED, /* expected replies; they only delay new requests */
    BUDGET_UNREAD,   /* overdrafts and stalled replies that wait for clients; they delay nobody */
    BUDGET_USES,
};

struct budget {
    uint64_t sum_bytes;           /* of all uses */
    uint64_t tight_bytes;         /* up to this sum, nobody waits */
    _Atomic uint64_t small_bytes; /* see budget_fit_clients(); lower in simulations */
    uint64_t limit_bytes;
    uint64_t bytes[BUDGET_USES];
    uint64_t long_wait_us; /* when a session was last seen in a long wait; 0: never */
};

void budget_init(struct budget *b); /* without a limit */
void budget_resize(struct budget *b, uint64_t memory_bytes);
/* Sets small_bytes, so that what all clients hold uncounted stays a part of the budget. */
void budget_fit_clients(struct budget *b, unsigned clients);
void budget_add(struct budget *b, enum budget_use use, int64_t bytes);

/* Counts `bytes` in place of *counted, which starts as 0. Its owner ends with bytes == 0. */
static inline void budget_count(struct budget *b, enum budget_use use, uint64_t *counted,
                                uint64_t bytes)
{
    bytes = bytes > b->small_bytes ? bytes : 0;
    if (likely(bytes == *counted))
        return;
    budget_add(b, use, (int64_t)(bytes - *counted));
    *counted = bytes;
}

/* false implies that none of the next three functions returns true. */
static inline bool budget_is_tight(const struct budget *b)
{
    return __atomic_load_n(&b->sum_bytes, __ATOMIC_RELAXED) >
           __atomic_load_n(&b->tight_bytes, __ATOMIC_RELAXED);
}
bool budget_is_full(const struct budget *b);
bool budget_is_promised(const struct budget *b); /* it is full once the reserved bytes come */
bool budget_fills_quarter(const struct budget *b, enum budget_use use);

uint64_t budget_limit(const struct budget *b);
uint64_t budget_used(const struct budget *b);   /* held, served and loaded */
uint64_t budget_memory(const struct budget *b); /* held, served and unread: the cache yields it */
/* What is neither held nor served, less `taken` bytes. */
uint64_t budget_free(const struct budget *b, uint64_t taken);
/* The part of that for uploads and replies. Long ones leave the budget's last eighth. */
uint64_t budget_spare(const struct budget *b, uint64_t taken);
uint64_t budget_room(const struct budget *b); /* the longest reply that may be made now */
/* Near the ceiling (node/large.h), a longer reply needs the overdraft. */
uint64_t budget_reply_bytes(const struct budget *b);
/* The results with which a batch goes back to its sender: less as the budget fills. */
uint64_t budget_share(const struct budget *b);
