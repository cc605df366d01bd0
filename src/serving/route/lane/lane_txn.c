#include "route/lane/lane_txn.h"

#include <stdlib.h>

#include "base/mem.h"
#include "call/history.h"
#include "command/blocking/blocking_numbers.h"
#include "ring/slot.h"
#include "route/lane/lane_request.h"
#include "route/serve/serve_private.h"
#include "route/txn/txn.h"
#include "route/txn/txn_overlay.h"

struct lane_txn {
    struct front *front;
    uint64_t name;            /* its key in reach.lane_txns */
    struct list_head queue;   /* ITEM_QUEUED: one item of each connection */
    struct list_head sharing; /* ITEM_SHARES: the transaction's items, in order */
    struct txn *txn;
    bool numbered; /* the transaction is a single numbered request */
    struct env_timer timer;
};

struct share { /* a transaction that is being put together */
    struct machine_head head;
    struct buffer conditions, commands;
    struct buffer requests; /* struct txn_request */
    unsigned count;
    bool closed;
};

static struct serve_item *item_of(struct list_node *node)
{
    return node != NULL ? list_entry(node, struct serve_item, lane.link) : NULL;
}

/* --- starting a transaction --- */

/* Returns false if the request must wait for a later transaction. */
static bool share_add(struct lane_txn *t, struct share *s, struct serve_item *i,
                      const struct lane_request *q)
{
    const struct machine_opened *o = &q->opened;
    bool alone =
        i->lane.alone || o->request.number > 0 || history_of(t->front->shard, q->db).id != 0;
    s->closed |=
        s->count > 0 && (alone || s->head.conditions + o->conditions > MACHINE_CONDITIONS_MAX ||
                         s->conditions.len + s->commands.len + q->command.len > TXN_SHARED_BYTES);
    if (s->closed)
        return false;
    struct caller caller;
    struct slice commands = lane_request_commands(q).left;
    const struct txn_request request = {
        .op = o->op,
        .version = o->version,
        .conditions = o->conditions,
        .commands = o->commands,
        .retried = i->lane.alone,
        .asker = i->batch->asker,
        .caller = caller_copy(lane_request_caller(t->front, q, &caller)),
    };
    buffer_append(&s->requests, &request, sizeof(request));
    buffer_append(&s->conditions, q->command.data, q->command.len - commands.len);
    buffer_append_slice(&s->commands, commands);
    s->head.op = o->op;
    s->head.version = o->version;
    s->head.value_bytes_max = o->value_bytes_max;
    s->head.bulk_bytes_max = o->bulk_bytes_max;
    s->head.dbs |= o->dbs;
    s->head.request = o->request;
    s->head.conditions += o->conditions;
    s->head.commands += o->commands;
    i->lane.position = s->count++;
    i->state = ITEM_SHARES;
    list_remove(&i->lane.link);
    list_push_back(&t->sharing, &i->lane.link);
    s->closed = alone || s->count == LANE_TXN_REQUESTS_MAX;
    return true;
}

/* Returns false if the connection's first request does not fit. */
static bool share_connection(struct lane_txn *t, struct share *s, struct serve_item *i)
{
    struct lane_request q;
    CHECK(lane_request_open(t->front, i->request.command, &q)); /* checked by the lane */
    if ((s->count > 0 && !lane_may_run(i, &q)) || !share_add(t, s, i, &q))
        return false;
    do
        i = lane_follower(i, &q);
    while (i != NULL && q.opened.spread && share_add(t, s, i, &q));
    return true;
}

/* Builds a transaction from the queue, whose first item must pass lane_may_run(). */
static void txn_make(struct lane_txn *t)
{
    struct front *f = t->front;
    struct share s = {.head = {.dbs = reach_script_dbs(f->reach), .spaces = &f->reach->spaces}};
    struct buffer bytes = {0};
    while (!list_empty(&t->queue) && share_connection(t, &s, item_of(list_first(&t->queue))))
        continue;
    machine_write_head(&bytes, &s.head);
    buffer_append_slice(&bytes, buffer_slice(&s.conditions));
    buffer_append_slice(&bytes, buffer_slice(&s.commands));
    t->txn = txn_create(f, &bytes);
    CHECK(t->txn != NULL);
    list_foreach (node, &t->sharing) {
        txn_set_last_us(t->txn, item_of(node)->batch->last_us);
        txn_limit_commit(t->txn, lane_due_us(item_of(node)));
    }
    t->numbered = s.head.request.number > 0;
    if (t->numbered) {
        struct caller *caller = ((struct txn_request *)(void *)s.requests.data)->caller;
        txn_set_caller(t->txn, caller);
        txn_set_asker(t->txn, item_of(list_first(&t->sharing))->batch->asker);
        caller_free(caller);
    } else {
        txn_set_shared(t->txn, &s.requests);
    }
    buffer_free(&s.conditions);
    buffer_free(&s.commands);
    buffer_free(&s.requests);
    metrics_add(&f->node->metrics[f->shard->id].lane_transactions, 1);
}

/* --- ending a transaction --- */

/* Requeues the requests from `position` on, which were not executed. Each returns to the queue's
 * front, or waits for its connection's previous request. */
static void put_back(struct lane_txn *t, unsigned position, bool alone)
{
    for (struct serve_item *i;
         (i = item_of(list_last(&t->sharing))) != NULL && i->lane.position >= position;) {
        list_remove(&i->lane.link);
        const struct serve_item *before = item_of(list_last(&t->sharing));
        bool follows = before != NULL && before->batch == i->batch;
        serve_part(i)->lane_moved_us = front_now_us(t->front);
        i->lane.alone |= alone;
        i->state = follows ? ITEM_WAITS : ITEM_QUEUED;
        if (!follows)
            list_push_front(&t->queue, &i->lane.link);
    }
}

struct blame {
    const struct txn *txn;
    bool found;
};

static void blame_key(void *ctx, const struct key *key)
{
    struct blame *blame = ctx;
    blame->found |= txn_missed(blame->txn, key->partition);
}

/* After a failure, keeps only the requests that declare a key of a partition which did not answer.
 * Retrying those would stop the lane for a timeout each. If there is none, all are retried alone.
 */
static void put_back_blameless(struct lane_txn *t)
{
    struct list_head blamed;
    list_init(&blamed);
    list_foreach_safe (node, spare, &t->sharing) {
        struct blame blame = {.txn = t->txn};
        struct lane_request q;
        CHECK(lane_request_open(t->front, item_of(node)->request.command, &q));
        machine_each_need(t->front->reach->machine, NULL, &q.opened, blame_key, &blame);
        if (blame.found) {
            list_remove(node);
            list_push_back(&blamed, node);
        }
    }
    put_back(t, 0, list_empty(&blamed));
    list_splice_back(&t->sharing, &blamed);
}

/* `result` has the format of machine/machine.h. */
static void answer_shared(struct lane_txn *t, struct serve_item *i, struct slice result)
{
    struct front *f = t->front;
    struct machine_opened o;
    enum machine_outcome outcome;
    CHECK(machine_result(&result, &outcome) == 0);
    CHECK(machine_bytes_open(i->request.command, &o));
    metrics_add(&f->node->metrics[f->shard->id].lane_transaction_requests, 1);
    if (o.spread)
        lane_advice_count(f->reach, (unsigned)__builtin_ctzll(o.dbs));
    serve_answer(i, outcome, result);
}

static void txn_end(struct lane_txn *t)
{
    enum txn_outcome outcome = txn_outcome(t->txn);
    struct slice result = txn_result(t->txn), results[LANE_TXN_REQUESTS_MAX];
    bool shared = outcome == TXN_DONE && !t->numbered;
    unsigned count = 0;
    for (struct reader r = {.left = result}; shared && r.left.len > 0;)
        results[count++] = reader_bytes(&r);
    if (shared)
        put_back(t, count, false);
    else if (txn_apart(t->txn))
        put_back_blameless(t);
    for (struct serve_item *i; (i = item_of(list_pop_front(&t->sharing))) != NULL;) {
        const struct serve_item *next = item_of(list_first(&t->sharing));
        if (outcome != TXN_FAILED)
            serve_part(i)->lane_moved_us = front_now_us(t->front);
        if (shared)
            answer_shared(t, i, results[i->lane.position]);
        else if (outcome == TXN_FAILED && blocking_number_lost(result))
            serve_answer(i, MACHINE_BAD, result); /* final, whereas a refusal may be resent */
        else if (outcome == TXN_FAILED)
            serve_refuse_with(i, result);
        else if (outcome == TXN_BROKEN)
            serve_answer(i, MACHINE_BROKEN, slice_make(NULL, 0));
        else
            serve_answer(i, MACHINE_DONE, result);
        if (next == NULL || next->batch != i->batch)
            serve_advance(i->batch);
    }
    txn_free(t->txn);
    t->txn = NULL;
}

static void on_done(void *owner);

/* Runs transactions until one has to wait. Frees `t` when the queue is empty. */
static void go(struct lane_txn *t)
{
    for (struct serve_item *i; (i = item_of(list_first(&t->queue))) != NULL;) {
        struct lane_request q;
        CHECK(lane_request_open(t->front, i->request.command, &q));
        if (!lane_may_run(i, &q)) {
            list_remove(&i->lane.link);
            serve_busy(i);
            serve_advance(i->batch);
            continue;
        }
        txn_make(t);
        if (!txn_go(t->txn, on_done, t))
            return;
        txn_end(t);
    }
    map64_remove(t->front->reach->lane_txns, t->name);
    free(t);
}

static void on_done(void *owner)
{
    txn_end(owner);
    go(owner);
}

static void on_timer(struct env_timer *timer)
{
    go(container_of(timer, struct lane_txn, timer));
}

uint16_t lane_txn_place(const struct reach *r, unsigned db)
{
    unsigned partitions = r->front->node->partitions;
    return (uint16_t)slot_place(r->spaces.layer[db], r->spaces.keyspace[db] % partitions,
                                partitions);
}

void lane_txn_enter(struct serve_item *i, uint64_t lane)
{
    struct front *f = i->batch->front;
    struct lane_txn *t = map64_get(f->reach->lane_txns, lane);
    if (t == NULL) {
        t = mem_zalloc(sizeof(*t));
        *t = (struct lane_txn){.front = f, .name = lane, .timer.fire = on_timer};
        list_init(&t->queue);
        list_init(&t->sharing);
        map64_put(f->reach->lane_txns, lane, t);
        /* Start in the next turn, so that all requests of this turn share the transaction. */
        f->shard->env->ops->timer(f->shard->env, &t->timer, front_now_us(f));
    }
    i->state = ITEM_QUEUED;
    list_push_back(&t->queue, &i->lane.link);
}

void lane_txn_free_all(struct reach *r)
{
    struct env *env = r->front->shard->env;
    size_t at = 0;
    uint64_t name;
    void *value;
    while (map64_next(r->lane_txns, &at, &name, &value)) {
        struct lane_txn *t = value;
        if (t->timer.armed)
            env->ops->timer_cancel(env, &t->timer);
        txn_free(t->txn);
        free(t);
    }
    map64_free(r->lane_txns);
}
