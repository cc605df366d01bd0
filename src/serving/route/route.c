/* Requests on their way to the leaders of their groups.
 *
 * Each round those that wait are gathered by where their leaders seem to be: a batch for a shard of
 * this node, or an rpc to another one. Who is not the leader says whom he takes for it. An item
 * that was surely not applied, and reads, are sent again until time is over; a write that gets no
 * answer is uncertain. Then no leader begins anything of it any more, but for a script that waits
 * for others (route_queues()), and those that are heard are let say what they have not begun: that
 * is not uncertain.
 *
 * Order: items of one partition are sent together or one after the other. When an item comes back
 * unapplied while a later one of its partition may have been applied, it is not sent again
 * (ROUTE_PASSED).
 *
 * This file builds a route, frees it and reads its results. route_send.c sends the rounds, and
 * route_answer.c takes the answers and timeouts. */
#include "route/route.h"

#include <stdlib.h>

#include "base/mem.h"
#include "command/front_state.h"
#include "route/reach.h"
#include "route/route_private.h"
#include "route/route_target.h"
#include "route/rpc.h"
#include "route/serve/serve.h"

struct route *route_create(struct front *f)
{
    struct list_node *spare = list_pop_front(&f->reach->spare_routes);
    struct route *r =
        spare != NULL ? list_entry(spare, struct route, link) : mem_zalloc(sizeof(*r));
    f->reach->spare_routes_count -= spare != NULL;
    *r = (struct route){
        .reach = f->reach, .items = r->items, .bytes = r->bytes, .results = r->results};
    list_node_init(&r->link);
    list_init(&r->parts);
    return r;
}

static void memory_free(struct route *r)
{
    buffer_free(&r->items);
    buffer_free(&r->bytes);
    buffer_free(&r->results);
    free(r);
}

void route_destroy(struct route *r)
{
    struct reach *reach = r->reach;
    list_remove(&r->link);
    budget_count(&reach->front->node->large.budget, BUDGET_HELD, &r->counted_bytes, 0);
    for (struct route_after *a; (a = r->afters) != NULL; free(a))
        r->afters = a->next;
    if (reach->spare_routes_count == REACH_SPARES_MAX) {
        memory_free(r);
        return;
    }
    reach_buffer_rest(&r->items);
    reach_buffer_rest(&r->bytes);
    reach_buffer_rest(&r->results);
    list_push_front(&reach->spare_routes, &r->link);
    reach->spare_routes_count++;
}

/* What can be called back is; other shards go on with theirs. */
void route_parts_drop(struct route *r)
{
    list_foreach_safe (node, spare, &r->parts) {
        struct route_part *part = list_entry(node, struct route_part, link);
        if (part->rpc != NULL)
            rpc_drop(part->rpc);
        else if (part->batch.shard == part->batch.home)
            serve_cancel(&part->batch);
        else
            continue;
        route_part_free(part);
    }
}

void route_free(struct route *r)
{
    if (r == NULL)
        return;
    r->gone = true;
    list_foreach (node, &r->parts) {
        struct route_part *part = list_entry(node, struct route_part, link);
        if (!r->sleeps && part->rpc != NULL)
            rpc_abandon(part->rpc);
        else if (!r->sleeps)
            serve_abandon(&part->batch);
    }
    route_parts_drop(r);
    if (list_empty(&r->parts))
        route_destroy(r);
}

void route_free_all(struct reach *reach)
{
    for (struct list_node *node; (node = list_first(&reach->routes)) != NULL;) {
        struct route *r = list_entry(node, struct route, link);
        route_parts_drop(r);
        while (!list_empty(&r->parts)) {
            struct route_part *part = list_entry(list_first(&r->parts), struct route_part, link);
            serve_cancel(&part->batch);
            route_part_free(part);
        }
        route_destroy(r);
    }
    for (struct list_node *node; (node = list_pop_front(&reach->spare_routes)) != NULL;)
        memory_free(list_entry(node, struct route, link));
    reach->spare_routes_count = 0;
}

unsigned route_count(const struct route *r)
{
    return route_item_count(r);
}

uint64_t route_bytes(const struct route *r)
{
    return r->bytes.len;
}

unsigned route_add(struct route *r, uint16_t partition, bool write, struct buffer **ret_bytes)
{
    struct route_item item = {.at = r->bytes.len,
                              .request = {.partition = partition, .write = write}};
    buffer_append(&r->items, &item, sizeof(item));
    *ret_bytes = &r->bytes;
    return route_count(r) - 1;
}

struct route_request *route_last(struct route *r)
{
    return &route_item_of(r, route_count(r) - 1)->request;
}

void route_added(struct route *r)
{
    const struct route_item *item = route_item_of(r, route_count(r) - 1);
    route_last(r)->command.len = r->bytes.len - item->at;
}

bool route_touches(const struct route *r, uint16_t partition)
{
    for (unsigned i = 0; i < route_count(r); i++)
        if (route_item_of(r, i)->request.partition == partition)
            return true;
    return false;
}

bool route_only(const struct route *r, uint16_t partition)
{
    for (unsigned i = 0; i < route_count(r); i++) {
        const struct route_request *q = &route_item_of(r, i)->request;
        if (q->partition != partition || q->kind == SERVE_LOCAL)
            return false;
    }
    return true;
}

void route_limit_results(struct route *r, uint64_t bytes)
{
    r->results_bytes_max = bytes;
}

void route_raw(struct route *r)
{
    r->raw = true;
}

void route_apart(struct route *r)
{
    r->apart = true;
}

void route_named(struct route *r)
{
    r->named = true;
}

void route_impatient(struct route *r)
{
    r->impatient = true;
}

void route_repeats(struct route *r)
{
    r->repeats = true;
}

void route_queues(struct route *r)
{
    r->queues = true;
}

void route_sleeps(struct route *r)
{
    r->sleeps = true;
}

void route_passes(struct route *r, uint64_t due_us)
{
    r->passed = true;
    r->due_us = due_us;
    r->last_us = due_us + WORD_US / 2; /* that one waits for our word */
}

void route_no_touch(struct route *r)
{
    r->no_touch = true;
}

void route_set_writer(struct route *r, uint64_t writer)
{
    r->writer = writer;
}

void route_hurries(struct route *r, uint64_t due_us)
{
    r->hurry_us = due_us;
}

enum route_outcome route_outcome(const struct route *r, unsigned item)
{
    return route_item_of(r, item)->request.outcome;
}

struct slice route_result(const struct route *r, unsigned item)
{
    const struct route_item *i = route_item_of(r, item);
    return slice_make(r->results.data + i->request.result_at, i->request.result_len);
}

struct slice route_command(const struct route *r, unsigned item)
{
    return route_item_of(r, item)->request.command;
}

uint16_t route_partition(const struct route *r, unsigned item)
{
    return route_item_of(r, item)->request.partition;
}

const struct shown *route_after_keep(struct route *r, const struct shown *shown)
{
    struct route_after *a = mem_alloc(sizeof(*a));
    *a = (struct route_after){.next = r->afters, .shown = *shown};
    r->afters = a;
    return &a->shown;
}

void route_after(struct route *r, const struct shown *shown)
{
    route_item_of(r, route_count(r) - 1)->after = route_after_keep(r, shown);
}

void route_item_error(const struct route *r, unsigned item, struct reply *reply)
{
    const struct route_item *i = route_item_of(r, item);
    struct slice result = route_result(r, item);
    if (i->request.outcome == ROUTE_REFUSED)
        reply_raw(reply, result.data, result.len);
    else if (i->request.outcome == ROUTE_UNREACHED && i->waited)
        route_error_waited(r->reach, i->request.partition, i->lacked, reply);
    else
        route_error(r->reach, i->request.partition, i->request.outcome, reply);
}
