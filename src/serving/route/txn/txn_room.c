/* The rows that transactions hold at their coordinator, within the node's budget (node/budget.h).
 *
 * Their size is known only once the keys are locked, and a transaction must not wait for memory
 * while it has locks. So above the budget's ceiling it gives up its attempt, and starts the next
 * one when rows of that size fit. The oldest one of a shard that has rows always goes on.
 *
 * That is rare, because sessions reserve what recent transactions have needed before they begin. */
#include "command/front_state.h"
#include "route/nodes/census_memo.h"
#include "route/reach.h"
#include "route/txn/txn_private.h"

#define ROW_COPIES         4 /* as read and as written, and in an entry and its frame */
#define EXPECTED_BYTES_MIN (1u << 20)
#define FADE_PART          8

static struct budget *budget_of(const struct txn *t)
{
    return &t->front->node->large.budget;
}

uint64_t txn_expected_bytes(const struct front *f)
{
    return f->reach->txn_bytes > EXPECTED_BYTES_MIN ? f->reach->txn_bytes : EXPECTED_BYTES_MIN;
}

void txn_expect_less(struct front *f)
{
    f->reach->txn_bytes -= f->reach->txn_bytes / FADE_PART;
}

static bool follows_holder(const struct txn *t)
{
    list_foreach (node, &t->front->reach->txns) {
        const struct txn *other = list_entry(node, struct txn, link);
        if (other == t || (other->counted_bytes != 0 && !other->settled))
            return other != t;
    }
    return false;
}

bool txn_room_keep(struct txn *t)
{
    struct reach *r = t->front->reach;
    uint64_t bytes = ROW_COPIES * (t->overlay.key_bytes + t->overlay.node_bytes) +
                     TXN_KEY_BYTES * txn_overlay_count(&t->overlay) +
                     census_memo_bytes(t->overlay.census);
    if (likely(bytes <= budget_of(t)->small_bytes) || bytes <= t->wanted_bytes)
        return true;
    t->wanted_bytes = bytes;
    r->txn_bytes = bytes > r->txn_bytes ? bytes : r->txn_bytes;
    budget_count(budget_of(t), BUDGET_HELD, &t->counted_bytes, bytes);
    if (large_is_below_ceiling(&t->front->node->large, 0) || !follows_holder(t))
        return true;
    budget_count(budget_of(t), BUDGET_HELD, &t->counted_bytes, 0);
    metrics_add(&t->front->node->metrics[t->front->shard->id].request_memory_waits, 1);
    return false;
}

bool txn_room_take(struct txn *t)
{
    if (likely(t->counted_bytes == t->wanted_bytes))
        return true;
    if (!large_is_below_ceiling(&t->front->node->large, t->wanted_bytes) && follows_holder(t))
        return false;
    budget_count(budget_of(t), BUDGET_HELD, &t->counted_bytes, t->wanted_bytes);
    return true;
}

void txn_room_end(struct txn *t)
{
    struct reach *r = t->front->reach;
    txn_expect_less(t->front);
    r->txn_bytes = t->wanted_bytes > r->txn_bytes ? t->wanted_bytes : r->txn_bytes;
    budget_count(budget_of(t), BUDGET_HELD, &t->counted_bytes, 0);
}
