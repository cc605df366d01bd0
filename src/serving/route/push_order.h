/* The order of pushes in a pipeline. Commands for different shards or partitions run side by side,
 * yet a worker that pops a job must find the hash that was written before the push.
 *
 * A push (CMD_PUSH) takes effect after its connection's earlier
 * writes. It does not wait for pushes, nor for writes to a key that the pipeline pushes to: else a
 * bulk load would take a commit for each key. shards.c keeps the rule on a standalone node, and
 * this file in a cluster. There a push is refused if a write that it waited for has failed. For
 * pushes behind the write's route, relay_pushes.c does that. */
#pragma once

#include <stdbool.h>

struct route;

#define PUSH_ORDER_TEXT                                                                           \
    "TRYAGAIN an earlier write of this pipeline failed or is uncertain: this command depends on " \
    "it, and was not carried out"

/* Call before the route is sent. awaited: later pushes wait for the item. follows: the item is a
 * push that may have to wait. */
void push_order_set(struct route *r, unsigned item, bool awaited, bool follows);

/* Whether the push may be sent now, or again. Returns false if it must wait, or was refused. */
bool push_order_allows(struct route *r, unsigned item);
/* Refuses the pushes that still wait when the route times out. */
void push_order_give_up(struct route *r);
