/* The questions of a transaction's scripts about other nodes' subscribers (census.h), and their
 * answers. A script can't wait. So its question is noted here, and the script runs again once the
 * nodes have answered. Each question is asked once, however often the script runs.
 *
 * Not guaranteed: that an answer is still true when the transaction commits. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/slice.h"

struct census_memo;
struct census_query;
struct front;

/* Creates *memo if it is NULL. Returns 0 with `u32 length | answer` for each node that gave one, or
 *   ST_AGAIN  the question has no answer yet; call census_memo_ask()
 *   ST_LIMIT  the question is too long, or the memo is full
 * `looks`: a new question is not noted. */
int census_memo_get(struct census_memo **memo, struct front *f, const struct census_query *query,
                    bool looks, struct slice *ret_answers);
bool census_memo_waits(const struct census_memo *memo); /* it has new questions. NULL has none */
/* Sends the new questions. Returns true if all have ended already; otherwise calls `done` later. */
bool census_memo_ask(struct census_memo *memo, void (*done)(void *owner), void *owner);
uint64_t census_memo_bytes(const struct census_memo *memo); /* 0 for NULL */
void census_memo_free(struct census_memo *memo);            /* `done` is not called any more */
