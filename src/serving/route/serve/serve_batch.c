/* Moves a batch of requests to the shard that serves them, starts them in order, and returns the
 * batch to its sender. */
#include "base/planted.h"
#include "command/front_state.h"
#include "node/timing.h"
#include "route/excuse.h"
#include "route/lane/lane_request.h"
#include "route/serve/serve_private.h"
#include "route/serve/serve_quorum.h"

/* --- returning to the sender --- */

static void at_home(struct env_task *task, struct shard *on)
{
    struct serve_batch *b = container_of(task, struct serve_batch, task);
    b->done(b);
}

static void over(struct serve_batch *b)
{
    struct env *env = b->front->shard->env;
    list_remove(&b->link);
    if (b->home == b->shard) {
        b->done(b);
        return;
    }
    b->task.run = at_home;
    env->ops->post(env, b->home, &b->task, true);
}

/* --- order --- */

static bool was_stale(const struct serve_item *i)
{
    const struct route_request *q = &i->request;
    return q->outcome == SERVE_DONE && q->result_len == 1 && q->kind != SERVE_COORDINATES &&
           i->batch->results.data[q->result_at] == MACHINE_STALE;
}

/* Whether the item may start. If an earlier item of its partition was MOVED or BUSY, ends it with
 * that outcome. The same holds for MACHINE_STALE, as a seal may have been lifted since. */
static bool item_ready(struct serve_batch *b, unsigned at)
{
    struct serve_item *i = &b->items[at];
    const struct serve_item *ended = NULL;
    for (unsigned n = 0; n < at && !b->apart; n++) {
        const struct serve_item *before = &b->items[n];
        if (before->request.partition != i->request.partition)
            continue;
        if (before->state != ITEM_ENDED) {
            if (PLANTED(home_write_overtakes) && i->request.write && !serve_in_lane(i))
                continue;
            if (!(before->state == ITEM_PROPOSED && i->request.write) || serve_in_lane(i))
                return false; /* only writes may overlap, as the log keeps their order */
        } else if (before->request.outcome == SERVE_MOVED ||
                   before->request.outcome == SERVE_BUSY) {
            i->request.leader = before->request.leader;
            i->lacks = before->lacks;
            if (i->lacks != SERVE_LACKS_NOTHING) {
                i->request.result_at = before->request.result_at;
                i->request.result_len = before->request.result_len;
            }
            serve_end(i, before->request.outcome);
            return false;
        } else {
            ended = before;
        }
    }
    if (ended != NULL && unlikely(was_stale(ended)) && !PLANTED(reroute_unseal_overtakes)) {
        serve_answer(i, MACHINE_STALE, slice_make(NULL, 0));
        return false;
    }
    return true;
}

static void begin_all(struct serve_batch *b)
{
    for (unsigned n = 0; n < b->count; n++)
        if (b->items[n].state == ITEM_WAITS && item_ready(b, n))
            serve_begin(&b->items[n]);
}

/* Call after an item has ended. Starts the next items, or completes the batch. */
void serve_advance(struct serve_batch *b)
{
    if (b->running)
        return;
    b->running = true;
    if (b->left > 0)
        begin_all(b);
    b->running = false;
    if (b->left == 0)
        over(b);
}

/* Returns true if all items have already ended. */
static bool begin(struct serve_batch *b, struct front *f)
{
    b->front = f;
    b->left = b->count;
    b->lanes = false;
    b->promised_bytes = 0;
    for (unsigned n = 0; n < b->count; n++) {
        struct serve_item *i = &b->items[n];
        i->batch = b;
        i->state = ITEM_WAITS;
        i->scan = NULL;
        i->quorum = NULL;
        i->heard = NULL;
        i->still = NULL;
        i->wait = NULL;
        i->changes = NULL;
        i->scan_ms = i->seed = 0;
        i->request.leader = 0;
        i->rows = (struct cold_rows){0};
        i->blocked_us = 0;
        i->locks = i->frees = i->tells = i->tries_locks = i->scans = i->is_long = false;
        i->drains = 0;
        i->lacks = SERVE_LACKS_NOTHING;
        list_node_init(&i->blocked);
        list_node_init(&i->proposal.link);
        list_node_init(&i->read.link);
        b->lanes |= lane_request_needed(i->request.command);
    }
    if (unlikely(b->lanes))
        lane_mark(b);
    list_push_back(&f->reach->batches, &b->link);
    b->running = true;
    begin_all(b);
    b->running = false;
    if (b->left == 0) {
        list_remove(&b->link);
        return true;
    }
    reach_busy(f->reach);
    return false;
}

static void arrived(struct env_task *task, struct shard *on)
{
    struct serve_batch *b = container_of(task, struct serve_batch, task);
    struct front *f = b->front = b->group->fronts[on->id];
    if (!reach_look(f)) { /* this shard has no cluster view yet */
        for (unsigned i = 0; i < b->count; i++)
            b->items[i].request.outcome = SERVE_BUSY;
        over(b);
    } else if (begin(b, f)) {
        over(b);
    }
}

bool serve_send(struct serve_batch *b, struct front *f)
{
    list_node_init(&b->link);
    b->group = f->group;
    b->home = f->shard->id;
    if (b->shard == b->home)
        return begin(b, f);
    b->task.run = arrived;
    f->shard->env->ops->post(f->shard->env, b->shard, &b->task, true);
    return false;
}

/* --- cancellation and timeouts --- */

/* Stops the items in order, so that those after an unstarted item get its outcome. */
static void stop(struct serve_batch *b)
{
    for (unsigned n = 0; n < b->count; n++) {
        if (b->items[n].state == ITEM_WAITS && !item_ready(b, n))
            continue;
        if (b->items[n].state != ITEM_ENDED)
            serve_stop(&b->items[n]);
    }
}

void serve_cancel(struct serve_batch *b)
{
    if (!list_linked(&b->link))
        return; /* not started, or already finished */
    list_remove(&b->link);
    stop(b);
}

/* A script stays queued while its lane moves (lane_keeps()), so it may begin after b->due_us. */
static uint64_t begun_by_us(const struct serve_item *i)
{
    const struct serve_batch *b = i->batch;
    if (i->state == ITEM_SHARES)
        return lane_due_us(i);
    if (i->state != ITEM_RUNS || PLANTED(busy_queued_unawaited))
        return b->due_us;
    uint64_t kept_us = serve_part(i)->lane_moved_us + timing_command_us(b->front->node);
    kept_us = kept_us < lane_due_us(i) ? kept_us : lane_due_us(i);
    return kept_us > b->due_us ? kept_us : b->due_us;
}

/* Whether an item that has begun is delayed by a busy replica. The others check the deadline again
 * before they write, except in quorum keyspaces. */
static bool is_excused(const struct serve_batch *b)
{
    bool excused = false;
    for (const struct serve_item *i = b->items; i < b->items + b->count; i++) {
        if (i->state != ITEM_ENDED && serve_is_quorum(i))
            return false;
        bool begun = i->state == ITEM_PROPOSED || i->state == ITEM_READS || i->state == ITEM_RUNS ||
                     i->state == ITEM_SHARES;
        if (begun && !excused)
            excused = excuse_partition(b->front->reach, i->request.partition, begun_by_us(i),
                                       EXCUSE_COMMIT_US);
    }
    return excused;
}

/* Whether the batch is still counting keys. On a bad disk a scan may never end. */
static bool is_counting(const struct serve_batch *b, uint64_t now_us)
{
    bool scans = false;
    if (now_us >= b->last_us || node_disk_short(b->front->node) || node_disk_failed(b->front->node))
        return false;
    for (const struct serve_item *i = b->items; i < b->items + b->count; i++) {
        if (i->request.write)
            return false;
        /* A count that meets an expired key advances the group's time, and starts again. */
        bool restarts = i->state == ITEM_TICKS && i->scan_ms != 0;
        scans |=
            (i->state == ITEM_SCANS || restarts) && i->request.command.data[1] == MACHINE_COUNT;
    }
    return scans;
}

void serve_abandon(struct serve_batch *b)
{
    __atomic_store_n(&b->unwanted, true, __ATOMIC_RELAXED);
}

static bool is_unwanted(const struct serve_batch *b)
{
    bool unwanted = __atomic_load_n(&b->unwanted, __ATOMIC_RELAXED);
    for (unsigned n = 0; unwanted && n < b->count; n++)
        unwanted = !b->items[n].request.write;
    return unwanted;
}

void serve_due(struct front *f, uint64_t now_us)
{
    struct list_head *all = &f->reach->batches;
    list_foreach_safe (node, spare, all) {
        struct serve_batch *b = list_entry(node, struct serve_batch, link);
        if (!is_unwanted(b) && (b->due_us > now_us || (b->lanes && lane_keeps(b, now_us)) ||
                                is_excused(b) || is_counting(b, now_us)))
            continue;
        stop(b);
        over(b);
        spare = all->root.next; /* restart: other batches may have ended too */
    }
}
