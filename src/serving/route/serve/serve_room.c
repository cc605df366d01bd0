/* Whether a read at its leader may make its result now (node/budget.h).
 *
 * A batch with its share of results goes back, and its other reads are SERVE_BUSY. A read waits
 * only for what drains by itself: loaded rows, other batches' results, and the link to its sender.
 * It does not wait while it holds results back, so batches never wait for each other. Nor does a
 * transaction that has locks wait for other batches. */
#include "route/serve/serve_private.h"

#define LINK_PART      8 /* of the budget */
#define LINK_BYTES_MAX (UINT64_C(64) << 20)

static const struct machine_txn nobody;

static struct budget *budget_of(const struct serve_batch *b)
{
    return &b->front->node->large.budget;
}

static bool holds_results(const struct serve_batch *b)
{
    return b->counted_bytes != 0;
}

/* Another node pauses only above its own small_bytes, which may exceed this node's. */
static uint64_t share_of(const struct serve_batch *b)
{
    uint64_t share = budget_share(budget_of(b));
    return b->asker != 0 && share < BUDGET_SMALL_BYTES ? BUDGET_SMALL_BYTES : share;
}

bool serve_has_share(const struct serve_batch *b)
{
    return unlikely(holds_results(b)) && (b->results.len > share_of(b) ||
                                          (b->asker == 0 && b->results.len > b->front->part_bytes));
}

static bool link_is_full(const struct serve_batch *b)
{
    uint64_t bytes = budget_limit(budget_of(b)) / LINK_PART;
    return b->asker != 0 && env_backlog(b->front->shard->env, b->asker).bytes >
                                (bytes < LINK_BYTES_MAX ? bytes : LINK_BYTES_MAX);
}

static bool has_to_wait(const struct serve_item *i)
{
    const struct serve_batch *b = i->batch;
    if (unlikely(b->front->reach->answered_long) && link_is_full(b))
        return true;
    if (likely(!budget_is_tight(budget_of(b))))
        return false;
    return (i->is_long && budget_fills_quarter(budget_of(b), BUDGET_SERVED)) ||
           (i->rounds == 0 && budget_fills_quarter(budget_of(b), BUDGET_LOADED));
}

bool serve_lacks_room(struct serve_item *i)
{
    struct serve_batch *b = i->batch;
    if (likely(!serve_has_share(b) && !has_to_wait(i)))
        return false;
    bool delays = __atomic_load_n(&b->delays_results, __ATOMIC_RELAXED);
    if (!holds_results(b) && !delays) {
        metrics_add(&b->front->node->metrics[b->front->shard->id].request_memory_waits,
                    i->blocked_us == 0);
        serve_block(i, &nobody); /* the next tick checks again */
        i->lacks = link_is_full(b) ? SERVE_LACKS_LINK : SERVE_LACKS_MEMORY;
        return true;
    }
    if (i == b->items && holds_results(b)) /* its sender can pass on no reply without this one */
        return false;
    serve_end(i, SERVE_BUSY);
    return true;
}

bool serve_drops_result(struct serve_item *i, size_t at)
{
    struct serve_batch *b = i->batch;
    if (likely(b->results.len - at <= budget_of(b)->small_bytes) || i->request.command.len < 2 ||
        holds_results(b) || i->request.command.data[1] == MACHINE_NODES ||
        !budget_fills_quarter(budget_of(b), BUDGET_SERVED))
        return false;
    struct buffer kept = {0};
    buffer_append(&kept, b->results.data, at);
    buffer_free(&b->results);
    b->results = kept;
    i->is_long = true;
    serve_block(i, &nobody);
    i->lacks = SERVE_LACKS_MEMORY;
    return true;
}
