/* Sends the requests of a route in rounds: finds the target of each one that waits, keeps the order
 * within a partition, and makes one part for each shard or node. route.c has the rules. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "command/front_state.h"
#include "route/push_order.h"
#include "route/reach.h"
#include "route/route_private.h"
#include "route/route_shown.h"
#include "route/route_target.h"
#include "route/rpc.h"
#include "route/rpc_format.h"
#include "route/serve/serve.h"

/* Limit on one route's results. Above it, reads and scripts are refused, but other writes are
 * not. */
#define RESULT_BYTES_MAX (128u << 20)
#define PASSED_TRIES_MAX 30 /* for a forwarded item; then its sender tries elsewhere */

static const char too_many_results[] =
    "-ERR replies of more than 128 MiB in one pipeline are too many to be gathered in a cluster: "
    "ask for fewer at a time\r\n";

void route_item_refuse(struct route *r, struct route_item *i, const char *reply)
{
    i->request.result_at = r->results.len;
    i->request.result_len = strlen(reply);
    buffer_append(&r->results, reply, i->request.result_len);
    route_item_end(r, i, ROUTE_REFUSED);
}

/* Whether the item was refused, because the results that can't be handed over are too long. */
static bool results_refuse(struct route *r, struct route_item *i)
{
    if (r->results.len > RESULT_BYTES_MAX && (!i->request.write || (r->queues && !i->unsure)))
        route_item_refuse(r, i, too_many_results);
    return i->state == ITEM_ENDED;
}

/* Returns the node to send the item to, or 0 if there is none yet. */
static uint64_t target_of(const struct route *r, struct route_item *i)
{
    uint64_t told = i->request.leader;
    i->request.leader = 0;
    if (i->request.kind == SERVE_LOCAL)
        return r->reach->self;
    if (unlikely(r->named) && i->request.index != 0)
        return i->request.index;
    if (unlikely(i->passed_by != 0)) {
        uint64_t left = route_owner_left(r->reach, i->request.partition, i->passed_by);
        if (left != 0)
            return left;
    }
    uint64_t to = route_target(r->reach, i->request.partition, i->tries, told, &i->pass);
    i->pass = i->pass && !r->passed;
    return to;
}

static void part_collect(struct route_part *part)
{
    const struct serve_batch *b = &part->batch;
    for (unsigned n = 0; n < part->count; n++) {
        const struct route_request *q = &part->serve[n].request;
        route_item_back(part->route, part, n, q->outcome, q->leader,
                        slice_make(b->results.data + q->result_at, q->result_len));
    }
}

static bool step(struct route *r);

/* Puts the route on the list of the normal or the slow tick. */
static void enlist(struct route *r)
{
    bool rests = unlikely(r->sleeps) && !list_empty(&r->parts);
    list_remove(&r->link);
    list_push_back(rests ? &r->reach->sleeping_routes : &r->reach->routes, &r->link);
    reach_busy(r->reach);
}

void route_step_over(struct route *r)
{
    if (r->over || r->stepping)
        return; /* r->over: a late answer that is no longer needed */
    if (!step(r)) {
        if (unlikely(r->sleeps))
            enlist(r);
        return;
    }
    r->over = true;
    r->done(r->owner);
}

static void on_served(struct serve_batch *b)
{
    struct route_part *part = container_of(b, struct route_part, batch);
    struct route *r = part->route;
    if (!r->gone)
        part_collect(part);
    route_part_free(part);
    if (!r->gone)
        route_step_over(r);
    else if (list_empty(&r->parts))
        route_destroy(r);
}

static void on_answered(struct rpc_owner *o, unsigned item, enum serve_outcome outcome,
                        uint64_t leader, struct slice result)
{
    struct route_part *part = container_of(o, struct route_part, owner);
    route_item_back(part->route, part, item, outcome, leader, result);
}

static void on_over(struct rpc_owner *o)
{
    struct route_part *part = container_of(o, struct route_part, owner);
    struct route *r = part->route;
    route_part_free(part);
    route_step_over(r);
}

/* Whether `after` may have taken effect, so that it is too late for the earlier item `i`. Numbered
 * writes that were sent together are repeated together: the partition applies each once. */
static bool has_passed(const struct route_item *after, const struct route_item *i)
{
    if (after->ended_before)
        return false;
    if (after->state == ITEM_ENDED)
        return after->request.outcome == ROUTE_DONE || after->request.outcome == ROUTE_UNCERTAIN;
    return after->unsure && after->request.write && !(i->unsure && i->request.write) &&
           !PLANTED(home_read_repeated_late);
}

/* Whether a forwarded item has failed. The later items of its partition then go back too (serve.h):
 * their sender may try it elsewhere, and only the sender knows which pushes depend on it. */
static bool is_handed_back(const struct route *r, const struct route_item *i)
{
    return unlikely(r->passed) && i->state == ITEM_ENDED && i->request.outcome != ROUTE_DONE &&
           !PLANTED(route_hands_back_one);
}

/* Whether sending the item in this round keeps the order within its partition, and that of
 * barriers. */
static bool in_order(struct route *r, unsigned at)
{
    struct route_item *i = route_item_of(r, at);
    if (PLANTED(keys_retry_out_of_order))
        return true;
    for (unsigned n = 0; n < at && !r->apart; n++) {
        const struct route_item *before = route_item_of(r, n);
        bool beside = before->request.partition == i->request.partition;
        if (beside && is_handed_back(r, before)) {
            route_item_end(r, i, ROUTE_UNREACHED);
            return false;
        }
        if (before->state == ITEM_ENDED)
            continue;
        if (beside && !before->gathered)
            return false; /* must go with or after the earlier item */
        if (!beside && unlikely(before->barrier || i->barrier)) {
            i->held = true;
            return false;
        }
    }
    for (unsigned n = at + 1; n < route_item_count(r) && !r->apart; n++) {
        const struct route_item *after = route_item_of(r, n);
        if (after->request.partition != i->request.partition)
            continue;
        if (after->state == ITEM_SENT)
            return false; /* wait for the later item's outcome */
        if (has_passed(after, i)) {
            route_item_end(r, i, ROUTE_PASSED);
            return false;
        }
    }
    return true;
}

/* Updates the incarnations in the item's command. Returns false if the item has ended instead. */
static bool renew(struct route *r, struct route_item *i)
{
    bool changed;
    if (r->raw)
        return true;
    int st =
        machine_renew(r->bytes.data + i->at, i->request.command.len, &r->reach->spaces, &changed);
    r->rehomed |= st == ST_AGAIN;
    if (unlikely(st < 0 || r->rehomed))
        route_item_end(r, i, r->rehomed ? ROUTE_REHOMED : ROUTE_GONE);
    return i->state != ITEM_ENDED;
}

/* Whether the item may be sent in a round that has to check the order. */
static bool has_turn(struct route *r, unsigned at)
{
    struct route_item *i = route_item_of(r, at);
    if ((i->depends && !push_order_allows(r, at)) || !in_order(r, at) || !renew(r, i))
        return false;
    if (unlikely(i->held) && !i->unsure) { /* it begins only now, so it gets the full timeout */
        r->hurry_us = 0;
        route_set_due(r);
    }
    i->held = false;
    return true;
}

/* Allocates a part for the items that go to the same node or local shard as round[from]. `targets`
 * is parallel to `round`. */
static struct route_part *part_make(struct route *r, const unsigned *round, const uint64_t *targets,
                                    unsigned from, unsigned count)
{
    const struct node *node = r->reach->front->node;
    uint64_t to = targets[from];
    bool local = to == r->reach->self;
    unsigned shard = node_shard_index(node, route_item_of(r, round[from])->request.partition),
             members = 0;
    for (unsigned n = from; n < count; n++)
        members += targets[n] == to &&
                   (!local ||
                    node_shard_index(node, route_item_of(r, round[n])->request.partition) == shard);
    struct route_part *part =
        mem_zalloc(sizeof(*part) + (local ? members : 0) * sizeof(part->serve[0]));
    part->route = r;
    part->node = to;
    part->shard = shard;
    part->items = members <= FEW ? part->few : mem_alloc(members * sizeof(*part->items));
    list_node_init(&part->link);
    list_node_init(&part->batch.link);
    list_push_back(&r->parts, &part->link);
    return part;
}

static void part_take(struct route_part *part, unsigned at)
{
    struct route *r = part->route;
    struct route_item *i = route_item_of(r, at);
    i->state = ITEM_SENT;
    i->part = part;
    i->gathered = i->deferred = false;
    part->pass |= i->pass;
    if (part->node == r->reach->self)
        part->serve[part->count].request = i->request;
    part->items[part->count++] = at;
}

/* The latest start of an item. Leaves the target time to report that it has not started. */
static uint64_t begin_until_us(const struct route *r)
{
    return r->queues ? r->last_us - WORD_US : r->due_us;
}

/* Returns true if the part has already completed and been freed. */
static bool part_send(struct route_part *part)
{
    struct route *r = part->route;
    struct front *f = r->reach->front;
    if (part->node == r->reach->self) {
        part->batch.shard = part->shard;
        part->batch.done = on_served;
        part->batch.due_us = r->due_us;
        part->batch.last_us = begin_until_us(r);
        part->batch.items = part->serve;
        part->batch.count = part->count;
        part->batch.apart = r->apart;
        part->batch.no_touch = r->no_touch;
        part->batch.counts = true;
        part->batch.writer = r->writer;
        if (!serve_send(&part->batch, f))
            return false;
        part_collect(part);
        route_part_free(part);
        return true;
    }
    const struct route_request *few[FEW];
    const struct route_request **requests =
        part->count <= FEW ? few : mem_alloc(part->count * sizeof(*requests));
    for (unsigned n = 0; n < part->count; n++)
        requests[n] = &route_item_of(r, part->items[n])->request;
    struct rpc_terms terms = {.due_us = r->repeats ? 0 : r->due_us,
                              .writer = r->writer,
                              .pass = part->pass,
                              .queues = r->queues && !part->pass};
    part->owner = (struct rpc_owner){on_answered, on_over};
    part->rpc = rpc_send(f, part->node, requests, part->count, &terms, &part->owner);
    if (requests != few)
        free(requests);
    return false;
}

/* Sends the round's items. Returns true if a part completed immediately. */
static bool send_round(struct route *r, unsigned *round, uint64_t *targets, unsigned count)
{
    const struct node *node = r->reach->front->node;
    bool back = false;
    for (unsigned from = 0; from < count; from++) {
        if (targets[from] == 0)
            continue;
        struct route_part *part = part_make(r, round, targets, from, count);
        uint64_t to = targets[from];
        for (unsigned n = from; n < count; n++) {
            bool same = targets[n] == to &&
                        (to != r->reach->self ||
                         node_shard_index(node, route_item_of(r, round[n])->request.partition) ==
                             part->shard);
            if (!same || part->count == ASK_ITEMS_MAX) /* the others go with the next part */
                continue;
            targets[n] = 0;
            part_take(part, round[n]);
        }
        back |= part_send(part);
    }
    return back;
}

/* The target of this round's previous item for the same partition, or 0. */
static uint64_t target_before(const struct route *r, const struct route_item *i,
                              const unsigned *round, const uint64_t *targets, unsigned count)
{
    for (unsigned n = count; n-- > 0 && !r->apart;)
        if (route_item_of(r, round[n])->request.partition == i->request.partition)
            return targets[n];
    return 0;
}

/* Sets request.after to the writes that node `to` must have seen. */
static void name_after(struct route *r, struct route_item *i, uint64_t to)
{
    struct shown shown;
    uint16_t partition = i->request.partition;
    i->request.after = NULL;
    if (!route_shown_names(r->reach, &i->request, to, i->after, &shown))
        return;
    uint8_t asked = i->passed_by | route_owner_bit(r->reach, partition, to);
    if (route_owner_left(r->reach, partition, asked) != 0 && !PLANTED(shown_not_passed))
        shown.flags |= SHOWN_PASS;
    i->request.after = route_after_keep(r, &shown);
}

/* Selects the items that may be sent now and have a target. Returns their count. */
static unsigned gather(struct route *r, unsigned *round, uint64_t *targets)
{
    uint64_t now_us = front_now_us(r->reach->front);
    unsigned count = 0, all = route_item_count(r) - r->held_back;
    for (unsigned n = 0; n < all; n++) {
        struct route_item *i = route_item_of(r, n);
        if (i->state != ITEM_WAITS || i->due_us > now_us)
            continue;
        if (r->reorder && !has_turn(r, n))
            continue;
        if (unlikely(r->counted_bytes != 0) && results_refuse(r, i))
            continue;
        if (unlikely(i->tries >= ROUTE_AT_ONCE) && i->request.kind != SERVE_LOCAL &&
            route_lost(r->reach, i->request.partition)) {
            route_item_end(r, i, ROUTE_UNREACHED); /* the live replicas were all asked */
            continue;
        }
        if (unlikely(r->passed && i->tries >= PASSED_TRIES_MAX)) {
            route_item_end(r, i, ROUTE_UNREACHED);
            continue;
        }
        i->pass = false;
        uint64_t to = target_before(r, i, round, targets, count);
        if (to == 0)
            to = target_of(r, i);
        if (to == 0) {
            i->due_us = now_us + RETRY_US;
            i->tries++;
            continue;
        }
        if (unlikely(route_is_quorum(r->reach, i->request.partition)) && !r->named)
            name_after(r, i, to);
        i->gathered = true;
        round[count] = n;
        targets[count++] = to;
    }
    return count;
}

/* Sends rounds until it has to wait. Returns true if all items have ended, or it pauses. */
static bool step(struct route *r)
{
    r->stepping = true;
    unsigned all = route_item_count(r), count;
    unsigned few_round[FEW];
    uint64_t few_targets[FEW];
    MEM_AUTO void *more = all > FEW ? mem_alloc(all * (sizeof(uint64_t) + sizeof(unsigned))) : NULL;
    uint64_t *targets = more != NULL ? more : few_targets;
    unsigned *round = more != NULL ? (unsigned *)(targets + all) : few_round;
    if (unlikely(r->rehomed))
        route_pauses(r);
    while (r->left > 0 && !r->pausing && (count = gather(r, round, targets)) > 0) {
        bool back = send_round(r, round, targets, count);
        r->reorder = true;
        if (!back)
            break;
    }
    r->stepping = false;
    return r->left == 0 || (unlikely(r->pausing || r->held_back > 0) && route_pauses(r));
}

void route_set_due(struct route *r)
{
    r->due_us = reach_due_us(r->reach->front);
    if (unlikely(r->hurry_us != 0) && r->hurry_us < r->due_us)
        r->due_us = r->hurry_us;
    r->last_us = r->due_us + (r->queues ? ROUTE_QUEUE_US : WORD_US);
}

bool route_begin(struct route *r)
{
    r->over = false;
    r->over = step(r);
    if (!r->over)
        enlist(r);
    return r->over;
}

bool route_go(struct route *r, void (*done)(void *owner), void *owner)
{
    unsigned count = r->left = route_item_count(r);
    r->done = done;
    r->owner = owner;
    if (!r->passed)
        route_set_due(r);
    for (unsigned n = 0; n < count; n++) { /* r->bytes no longer moves */
        struct route_item *i = route_item_of(r, n);
        r->left -= i->ended_before;
        i->request.command.data = r->bytes.data + i->at;
        i->request.index_due_us = r->due_us - REACH_LAG_US;
    }
    route_count_memory(r);
    return route_begin(r);
}
