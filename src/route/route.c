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
 * unapplied while a later one of its partition was applied, it is not sent again (ROUTE_PASSED). */
#include "route/route.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "command/front_state.h"
#include "group/groups.h"
#include "route/reach.h"
#include "route/route_shown.h"
#include "route/route_target.h"
#include "route/rpc.h"
#include "route/rpc_format.h"
#include "route/serve.h"

#define RETRY_US 10000 /* nothing new is known of who leads */
/* Results of one route; reads beyond are refused, writes are not. */
#define RESULT_BYTES_MAX (128u << 20)
#define FEW              8       /* items that need no memory of their own in a round */
#define WORD_US          1000000 /* after its time: who is asked says what was never begun */
#define PASSED_TRIES_MAX 30      /* of what came from another node: then that one tries elsewhere */

enum item_state { ITEM_WAITS, ITEM_SENT, ITEM_ENDED };

struct route_part;

struct route_after { /* what an item may not miss: its session's, or as sent */
    struct route_after *next;
    struct shown shown;
};

struct route_item {
    struct route_request request; /* leader: who was named for it by the one asked last */
    size_t at;                    /* where its command begins in route.bytes */
    uint64_t due_us;              /* not sent again before */
    struct route_part *part;
    const struct shown *after; /* what its session was shown elsewhere */
    uint16_t tries;
    uint8_t passed_by; /* owners that have passed it back (SHOWN_PASS), a bit each */
    bool gathered;     /* for the round at hand */
    bool pass;         /* who is asked in this round does not lead, and passes it on */
    bool waited;       /* the leader had it wait for others' commands, and has not begun it */
    bool unsure;       /* it was sent, and may have been carried out */
    uint8_t state;
};

struct route_part { /* what is under way to one place */
    struct list_node link;
    struct route *route;
    uint64_t node;  /* or */
    unsigned shard; /* of this node */
    bool pass;
    struct rpc *rpc;
    struct rpc_owner owner;
    struct serve_batch batch;
    unsigned count;
    unsigned *items; /* few, or of their own */
    unsigned few[FEW];
    struct serve_item serve[];
};

struct route {
    struct list_node link; /* reach.routes */
    struct reach *reach;
    struct buffer items; /* struct route_item */
    struct buffer bytes, results;
    struct list_head parts;
    struct route_after *afters; /* others may read them until all parts are back */
    void (*done)(void *owner);
    void *owner;
    uint64_t due_us;  /* gives up, */
    uint64_t last_us; /* ... also on who is heard and has not answered yet */
    unsigned left;
    bool apart, raw, stepping, gone; /* gone: freed, but other shards still have parts */
    bool over;                       /* all have ended, and that was told */
    bool repeats;                    /* its writes may be applied twice */
    bool named;                      /* some items name the node that they are for */
    bool queues;                     /* its item stands in a queue at the leader */
    bool passed;                     /* it came from a node that does not reach the leaders */
    bool reorder;                    /* not the first round: order has to be looked at */
};

/* --- life --- */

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

static void part_free(struct route_part *part)
{
    list_remove(&part->link);
    buffer_free(&part->batch.results);
    if (part->items != part->few)
        free(part->items);
    free(part);
}

static void memory_free(struct route *r)
{
    buffer_free(&r->items);
    buffer_free(&r->bytes);
    buffer_free(&r->results);
    free(r);
}

static void destroy(struct route *r)
{
    struct reach *reach = r->reach;
    list_remove(&r->link);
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
static void parts_drop(struct route *r)
{
    list_foreach_safe (node, spare, &r->parts) {
        struct route_part *part = list_entry(node, struct route_part, link);
        if (part->rpc != NULL)
            rpc_drop(part->rpc);
        else if (part->batch.shard == part->batch.home)
            serve_cancel(&part->batch);
        else
            continue;
        part_free(part);
    }
}

void route_free(struct route *r)
{
    if (r == NULL)
        return;
    r->gone = true;
    parts_drop(r);
    if (list_empty(&r->parts))
        destroy(r);
}

void route_free_all(struct reach *reach)
{
    for (struct list_node *node; (node = list_first(&reach->routes)) != NULL;) {
        struct route *r = list_entry(node, struct route, link);
        parts_drop(r);
        while (!list_empty(&r->parts)) {
            struct route_part *part = list_entry(list_first(&r->parts), struct route_part, link);
            serve_cancel(&part->batch);
            part_free(part);
        }
        destroy(r);
    }
    for (struct list_node *node; (node = list_pop_front(&reach->spare_routes)) != NULL;)
        memory_free(list_entry(node, struct route, link));
    reach->spare_routes_count = 0;
}

/* --- items --- */

static struct route_item *item_of(const struct route *r, unsigned i)
{
    return &((struct route_item *)r->items.data)[i];
}

unsigned route_count(const struct route *r)
{
    return (unsigned)(r->items.len / sizeof(struct route_item));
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
    return &item_of(r, route_count(r) - 1)->request;
}

void route_added(struct route *r)
{
    const struct route_item *item = item_of(r, route_count(r) - 1);
    route_last(r)->command.len = r->bytes.len - item->at;
}

bool route_touches(const struct route *r, uint16_t partition)
{
    for (unsigned i = 0; i < route_count(r); i++)
        if (item_of(r, i)->request.partition == partition)
            return true;
    return false;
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

void route_repeats(struct route *r)
{
    r->repeats = true;
}

void route_queues(struct route *r)
{
    r->queues = true;
}

void route_passes(struct route *r, uint64_t due_us)
{
    r->passed = true;
    r->due_us = due_us;
    r->last_us = due_us + WORD_US / 2; /* that one waits for our word */
}

enum route_outcome route_outcome(const struct route *r, unsigned item)
{
    return item_of(r, item)->request.outcome;
}

struct slice route_result(const struct route *r, unsigned item)
{
    const struct route_item *i = item_of(r, item);
    return slice_make(r->results.data + i->request.result_at, i->request.result_len);
}

struct slice route_command(const struct route *r, unsigned item)
{
    return item_of(r, item)->request.command;
}

uint16_t route_partition(const struct route *r, unsigned item)
{
    return item_of(r, item)->request.partition;
}

static void item_end(struct route *r, struct route_item *i, enum route_outcome outcome)
{
    bool never = outcome == ROUTE_UNREACHED || outcome == ROUTE_PASSED || outcome == ROUTE_GONE;
    i->state = ITEM_ENDED;
    i->request.outcome = (uint8_t)(i->unsure && never ? ROUTE_UNCERTAIN : outcome);
    i->part = NULL;
    r->left--;
}

static void item_refuse(struct route *r, struct route_item *i)
{
    static const char text[] = "-ERR replies of more than 128 MiB in one pipeline are too many to "
                               "be gathered in a cluster: ask for fewer at a time\r\n";
    i->request.result_at = r->results.len;
    i->request.result_len = sizeof(text) - 1;
    buffer_append(&r->results, text, i->request.result_len);
    item_end(r, i, ROUTE_REFUSED);
}

static const struct shown *after_keep(struct route *r, const struct shown *shown)
{
    struct route_after *a = mem_alloc(sizeof(*a));
    *a = (struct route_after){.next = r->afters, .shown = *shown};
    r->afters = a;
    return &a->shown;
}

void route_after(struct route *r, const struct shown *shown)
{
    item_of(r, route_count(r) - 1)->after = after_keep(r, shown);
}

/* 0: nobody, for now. */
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

/* --- what comes back --- */

static void item_again(struct route *r, struct route_item *i, uint64_t wait_us)
{
    i->state = ITEM_WAITS;
    i->part = NULL;
    if (i->tries < UINT16_MAX)
        i->tries++;
    i->due_us = front_now_us(r->reach->front) + wait_us;
}

/* No answer: what is a read, or numbered, is sent again. */
static void item_unknown(struct route *r, struct route_item *i, uint64_t wait_us)
{
    i->unsure |= i->request.numbered;
    i->waited = false;
    bool again =
        !i->request.write || i->request.numbered || r->repeats || PLANTED(route_uncertain_again);
    if (!again)
        item_end(r, i, ROUTE_UNCERTAIN);
    else
        item_again(r, i, wait_us);
}

static void item_done(struct route *r, struct route_item *i, uint64_t asked, struct slice result)
{
    enum machine_outcome outcome;
    if (result.len > 0 && result.data[0] == MACHINE_SHOWN && !r->raw)
        result = route_shown_learn(r->reach, i->request.partition, asked, i->request.after, result);
    if (machine_result(&result, &outcome) != 0) {
        item_end(r, i, i->request.write ? ROUTE_UNCERTAIN : ROUTE_UNREACHED);
        return;
    }
    if (outcome == MACHINE_STALE && !r->raw) {
        item_again(r, i, RETRY_US);
        /* The keyspace was flushed, and this node's replica is well: it is asked again. */
        if (asked == r->reach->self && route_is_quorum(r->reach, i->request.partition))
            i->tries--;
        return;
    }
    if (r->raw) /* with its head */
        result = slice_make(result.data - 1, result.len + 1);
    i->request.result_at = r->results.len;
    i->request.result_len = result.len;
    buffer_append_slice(&r->results, result);
    item_end(r, i,
             outcome == MACHINE_DONE || outcome == MACHINE_SHOWN || r->raw ? ROUTE_DONE
             : outcome == MACHINE_BROKEN                                   ? ROUTE_BROKEN
                                                                           : ROUTE_REFUSED);
}

static void item_moved(struct route *r, struct route_item *i, uint64_t asked, uint64_t leader)
{
    bool news = leader != 0 && leader != asked;
    i->waited = false;
    if (news)
        reach_learn(r->reach->front, i->request.partition, leader);
    if (i->request.after != NULL)
        i->passed_by |= route_owner_bit(r->reach, i->request.partition, asked);
    /* Of a quorum keyspace any other owner may do it. */
    bool other = news || route_is_quorum(r->reach, i->request.partition);
    item_again(r, i, other && i->tries < ROUTE_AT_ONCE ? 0 : RETRY_US);
    i->request.leader = news ? leader : 0;
}

static void item_back(struct route *r, struct route_part *part, unsigned n,
                      enum serve_outcome outcome, uint64_t leader, struct slice result)
{
    struct route_item *i = item_of(r, part->items[n]);
    if (i->part != part)
        return; /* given up meanwhile */
    uint64_t asked = part->rpc != NULL ? part->node : r->reach->self;
    switch (outcome) {
    case SERVE_DONE:
        if (!part->pass)
            reach_learn(r->reach->front, i->request.partition, asked);
        item_done(r, i, asked, result);
        return;
    case SERVE_MOVED:
        item_moved(r, i, asked, leader);
        return;
    case SERVE_BUSY:
        i->waited |= leader == asked; /* a last try may come after its deadline */
        item_again(r, i, RETRY_US);
        return;
    case SERVE_REFUSED:
        if (i->unsure) {
            item_again(r, i, RETRY_US);
            return;
        }
        i->request.result_at = r->results.len;
        i->request.result_len = result.len;
        buffer_append_slice(&r->results, result);
        item_end(r, i, ROUTE_REFUSED);
        return;
    case SERVE_UNCERTAIN:
        item_unknown(r, i, RETRY_US);
        return;
    }
}

static void part_collect(struct route_part *part)
{
    const struct serve_batch *b = &part->batch;
    for (unsigned n = 0; n < part->count; n++) {
        const struct route_request *q = &part->serve[n].request;
        item_back(part->route, part, n, q->outcome, q->leader,
                  slice_make(b->results.data + q->result_at, q->result_len));
    }
}

static bool step(struct route *r);

static void step_over(struct route *r)
{
    if (r->over || r->stepping || !step(r))
        return; /* over: an answer came that is not waited for any more */
    r->over = true;
    r->done(r->owner);
}

static void on_served(struct serve_batch *b)
{
    struct route_part *part = container_of(b, struct route_part, batch);
    struct route *r = part->route;
    if (!r->gone)
        part_collect(part);
    part_free(part);
    if (!r->gone)
        step_over(r);
    else if (list_empty(&r->parts))
        destroy(r);
}

static void on_answered(struct rpc_owner *o, unsigned item, enum serve_outcome outcome,
                        uint64_t leader, struct slice result)
{
    struct route_part *part = container_of(o, struct route_part, owner);
    item_back(part->route, part, item, outcome, leader, result);
}

static void on_over(struct rpc_owner *o)
{
    struct route_part *part = container_of(o, struct route_part, owner);
    struct route *r = part->route;
    part_free(part);
    step_over(r);
}

/* --- rounds --- */

/* Whether the item may be sent in this round, as far as those before it go. */
static bool in_order(struct route *r, unsigned at)
{
    struct route_item *i = item_of(r, at);
    if (PLANTED(keys_retry_out_of_order))
        return true;
    for (unsigned n = 0; n < at && !r->apart; n++) {
        const struct route_item *before = item_of(r, n);
        if (before->request.partition == i->request.partition && before->state != ITEM_ENDED &&
            !before->gathered)
            return false; /* with it, or after it */
    }
    for (unsigned n = at + 1; n < route_count(r) && !r->apart; n++) {
        const struct route_item *after = item_of(r, n);
        if (after->request.partition != i->request.partition)
            continue;
        if (after->state == ITEM_SENT)
            return false; /* wait for what becomes of it */
        if (after->state == ITEM_ENDED &&
            (after->request.outcome == ROUTE_DONE || after->request.outcome == ROUTE_UNCERTAIN)) {
            item_end(r, i, ROUTE_PASSED);
            return false;
        }
    }
    return true;
}

/* Makes the incarnations in the item's bytes what they are now; false: it has ended. */
static bool renew(struct route *r, struct route_item *i)
{
    bool changed;
    if (r->raw ||
        machine_renew(r->bytes.data + i->at, i->request.command.len, &r->reach->spaces, &changed))
        return true;
    item_end(r, i, ROUTE_GONE);
    return false;
}

/* An item with this one's place to go to, or NULL: `targets` are those of all items of the round.
 */
static struct route_part *part_make(struct route *r, const unsigned *round, const uint64_t *targets,
                                    unsigned from, unsigned count)
{
    const struct node *node = r->reach->front->node;
    uint64_t to = targets[from];
    bool local = to == r->reach->self;
    unsigned shard = node_shard_index(node, item_of(r, round[from])->request.partition),
             members = 0;
    for (unsigned n = from; n < count; n++)
        members +=
            targets[n] == to &&
            (!local || node_shard_index(node, item_of(r, round[n])->request.partition) == shard);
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
    struct route_item *i = item_of(r, at);
    i->state = ITEM_SENT;
    i->part = part;
    i->gathered = false;
    part->pass |= i->pass;
    if (part->node == r->reach->self)
        part->serve[part->count].request = i->request;
    part->items[part->count++] = at;
}

/* Its word that it has not begun is to come in time. */
static uint64_t begin_until_us(const struct route *r)
{
    return r->queues ? r->last_us - WORD_US : r->due_us;
}

/* true: it is done already, and gone. */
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
        if (!serve_send(&part->batch, f))
            return false;
        part_collect(part);
        part_free(part);
        return true;
    }
    const struct route_request *few[FEW];
    const struct route_request **requests =
        part->count <= FEW ? few : mem_alloc(part->count * sizeof(*requests));
    for (unsigned n = 0; n < part->count; n++)
        requests[n] = &item_of(r, part->items[n])->request;
    struct rpc_terms terms = {.due_us = r->repeats ? 0 : r->due_us,
                              .pass = part->pass,
                              .queues = r->queues && !part->pass};
    part->owner = (struct rpc_owner){on_answered, on_over};
    part->rpc = rpc_send(f, part->node, requests, part->count, &terms, &part->owner);
    if (requests != few)
        free(requests);
    return false;
}

/* Sends what waits; true: something came back at once. */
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
            bool same =
                targets[n] == to &&
                (to != r->reach->self ||
                 node_shard_index(node, item_of(r, round[n])->request.partition) == part->shard);
            if (!same || part->count == ASK_ITEMS_MAX) /* the others go with the next part */
                continue;
            targets[n] = 0;
            part_take(part, round[n]);
        }
        back |= part_send(part);
    }
    return back;
}

/* Where an item of the same partition goes in this round; 0: there is none. */
static uint64_t target_before(const struct route *r, const struct route_item *i,
                              const unsigned *round, const uint64_t *targets, unsigned count)
{
    for (unsigned n = count; n-- > 0 && !r->apart;)
        if (item_of(r, round[n])->request.partition == i->request.partition)
            return targets[n];
    return 0;
}

/* What the node may not miss that is asked now. */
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
    i->request.after = after_keep(r, &shown);
}

/* Those that may go now and have somebody to go to. */
static unsigned gather(struct route *r, unsigned *round, uint64_t *targets)
{
    uint64_t now_us = front_now_us(r->reach->front);
    unsigned count = 0, all = route_count(r);
    for (unsigned n = 0; n < all; n++) {
        struct route_item *i = item_of(r, n);
        if (i->state != ITEM_WAITS || i->due_us > now_us)
            continue;
        if (r->reorder && (!in_order(r, n) || !renew(r, i)))
            continue;
        if (!i->request.write && r->results.len > RESULT_BYTES_MAX) {
            item_refuse(r, i);
            continue;
        }
        if (unlikely(i->tries >= ROUTE_AT_ONCE) && i->request.kind != SERVE_LOCAL &&
            route_lost(r->reach, i->request.partition)) {
            item_end(r, i, ROUTE_UNREACHED); /* who is left has been asked */
            continue;
        }
        if (unlikely(r->passed && i->tries >= PASSED_TRIES_MAX)) {
            item_end(r, i, ROUTE_UNREACHED);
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

/* true: all have ended. */
static bool step(struct route *r)
{
    r->stepping = true;
    unsigned all = route_count(r), count;
    unsigned few_round[FEW];
    uint64_t few_targets[FEW];
    MEM_AUTO void *more = all > FEW ? mem_alloc(all * (sizeof(uint64_t) + sizeof(unsigned))) : NULL;
    uint64_t *targets = more != NULL ? more : few_targets;
    unsigned *round = more != NULL ? (unsigned *)(targets + all) : few_round;
    while (r->left > 0 && (count = gather(r, round, targets)) > 0) {
        bool back = send_round(r, round, targets, count);
        r->reorder = true;
        if (!back)
            break;
    }
    r->stepping = false;
    return r->left == 0;
}

bool route_go(struct route *r, void (*done)(void *owner), void *owner)
{
    r->left = route_count(r);
    r->done = done;
    r->owner = owner;
    if (!r->passed) {
        r->due_us = reach_due_us(r->reach->front);
        r->last_us = r->due_us + (r->queues ? ROUTE_QUEUE_US : WORD_US);
    }
    for (unsigned n = 0; n < r->left; n++) { /* the bytes stay where they are from here on */
        struct route_item *i = item_of(r, n);
        i->request.command.data = r->bytes.data + i->at;
        i->request.index_due_us = r->due_us - REACH_LAG_US;
    }
    r->over = step(r);
    if (r->over)
        return true;
    list_push_back(&r->reach->routes, &r->link);
    reach_busy(r->reach);
    return false;
}

/* --- time --- */

/* An answer that is owed by who is silent: a read is asked elsewhere; a write is uncertain when
 * somebody else leads by now, or the link that it went over broke. */
static void item_overdue(struct route *r, struct route_item *i)
{
    struct route_part *part = i->part;
    if (part->rpc == NULL)
        return;
    bool known, broken = rpc_broken(part->rpc);
    if (!broken && !reach_unheard(r->reach, part->node))
        return;
    uint64_t leader = route_leader_here(r->reach, i->request.partition, &known);
    bool other = known && leader != part->node && !part->pass;
    if (!i->request.write || r->repeats || broken || other)
        item_unknown(r, i, 0);
}

/* Whether who was asked is there: then it says what has become of the item. */
static bool word_comes(struct route *r, const struct route_item *i, uint64_t now_us)
{
    const struct route_part *part = i->part;
    if (i->state != ITEM_SENT || now_us >= r->last_us)
        return false;
    if (part->rpc == NULL)
        return true;
    return !rpc_broken(part->rpc) && reach_heard(r->reach, part->node) &&
           (now_us < r->due_us + WORD_US || rpc_queues(part->rpc));
}

static void give_up(struct route *r, uint64_t now_us)
{
    for (unsigned n = 0; n < route_count(r); n++) {
        struct route_item *i = item_of(r, n);
        if (word_comes(r, i, now_us))
            continue;
        if (i->state == ITEM_SENT && i->request.write)
            item_end(r, i, ROUTE_UNCERTAIN);
        else if (i->state != ITEM_ENDED)
            item_end(r, i, ROUTE_UNREACHED);
    }
    if (r->left == 0)
        parts_drop(r);
}

static void tick(struct route *r, uint64_t now_us)
{
    if (now_us >= r->due_us)
        give_up(r, now_us);
    for (unsigned n = 0; n < route_count(r); n++)
        if (item_of(r, n)->state == ITEM_SENT)
            item_overdue(r, item_of(r, n));
    step_over(r);
}

void route_tick(struct reach *reach, uint64_t now_us)
{
    struct list_head all;
    list_init(&all);
    list_splice_back(&all, &reach->routes);
    for (struct list_node *node; (node = list_pop_front(&all)) != NULL;) {
        list_push_back(&reach->routes, node);
        struct route *r = list_entry(node, struct route, link);
        if (!r->gone && r->left > 0)
            tick(r, now_us);
    }
}

void route_item_error(const struct route *r, unsigned item, struct reply *reply)
{
    const struct route_item *i = item_of(r, item);
    struct slice result = route_result(r, item);
    if (i->request.outcome == ROUTE_REFUSED)
        reply_raw(reply, result.data, result.len);
    else if (i->request.outcome == ROUTE_UNREACHED && i->waited)
        route_error_waited(r->reach, i->request.partition, reply);
    else
        route_error(r->reach, i->request.partition, i->request.outcome, reply);
}
