/* The public functions of a transaction (txn.h), and the loop that runs its steps.
 *
 * A step stores the next one in `then`. That runs when the route completes or the timer fires, or
 * at once if the step has set `ready`. The owner is called, or an orphan freed, only after the
 * loop. */
#include "route/txn/txn_private.h"

#include <stdlib.h>

#include "acl/user.h"
#include "base/mem.h"
#include "command/front_state.h"
#include "node/timing.h"
#include "route/nodes/census_memo.h"
#include "route/reach.h"
#include "route/txn/txn_hints.h"
#include "route/txn/txn_tail.h"

#define YOUNG_US       100000
#define STALL_TIMEOUTS 3

static void destroy(struct txn *t)
{
    struct env *env = t->front->shard->env;
    if (t->timer.armed)
        env->ops->timer_cancel(env, &t->timer);
    list_remove(&t->link);
    txn_room_end(t);
    route_free(t->route);
    txn_lists_free(t);
    txn_overlay_free(&t->overlay);
    caller_free(t->caller);
    for (size_t i = 0; i < t->requests.len / sizeof(struct txn_request); i++)
        caller_free(txn_requests(t)[i].caller);
    buffer_free(&t->requests);
    buffer_free(&t->bytes);
    buffer_free(&t->result);
    buffer_free(&t->parts);
    free(t);
}

static void drive(struct txn *t)
{
    t->driving = true;
    while (t->ready) {
        t->ready = false;
        t->then(t);
    }
    t->driving = false;
    if (!t->settled)
        return;
    if (t->orphan)
        destroy(t);
    else if (!t->starting && t->done != NULL) {
        void (*done)(void *) = t->done;
        t->done = NULL;
        done(t->owner);
    }
}

static void on_back(void *owner)
{
    struct txn *t = owner;
    t->ready = true;
    if (!t->driving)
        drive(t);
}

static void on_timer(struct env_timer *timer)
{
    on_back(container_of(timer, struct txn, timer));
}

void txn_step_send(struct txn *t, void (*then)(struct txn *t))
{
    t->then = then;
    if (route_go(t->route, on_back, t))
        t->ready = true;
}

void txn_step_census(struct txn *t, void (*then)(struct txn *t))
{
    t->then = then;
    if (census_memo_ask(t->overlay.census, on_back, t))
        t->ready = true;
}

struct txn *txn_create(struct front *f, struct buffer *bytes)
{
    struct txn *t = mem_zalloc(sizeof(*t));
    t->front = f;
    t->begin_us = f->shard->now_us;
    t->bytes = *bytes;
    *bytes = (struct buffer){0};
    t->last_us = t->commit_due_us = UINT64_MAX;
    t->timer.fire = on_timer;
    list_node_init(&t->link);
    list_push_back(&f->reach->txns, &t->link);
    if (txn_overlay_open(&t->overlay, f, f->reach->machine, &f->reach->spaces,
                         buffer_slice(&t->bytes)))
        return t;
    destroy(t);
    return NULL;
}

void txn_set_deadlines(struct txn *t)
{
    uint64_t life_us = front_now_us(t->front) + MACHINE_TXN_COORDINATED_US;
    if (t->patient)
        t->last_us = t->commit_due_us = UINT64_MAX;
    t->due_us = reach_due_us(t->front);
    txn_limit_commit(t, t->due_us);
    t->due_us = t->due_us < life_us ? t->due_us : life_us;
    txn_set_last_us(t, life_us);
}

bool txn_go(struct txn *t, void (*done)(void *owner), void *owner)
{
    t->done = done;
    t->owner = owner;
    t->patient = t->last_us == UINT64_MAX;
    txn_set_deadlines(t);
    t->then = txn_start;
    t->ready = true;
    t->starting = true;
    drive(t);
    /* The caller still owns `t`, so drive() has not freed it. */
    t->starting = false; /* NOLINT(clang-analyzer-unix.Malloc) */
    return t->settled;
}

enum txn_outcome txn_outcome(const struct txn *t)
{
    return t->outcome;
}

struct slice txn_result(const struct txn *t)
{
    return buffer_slice(&t->result);
}

struct slice txn_command(const struct txn *t)
{
    return buffer_slice(&t->bytes);
}

void txn_set_shared(struct txn *t, struct buffer *requests)
{
    t->requests = *requests;
    *requests = (struct buffer){0};
    txn_overlay_share(&t->overlay, txn_requests(t),
                      (unsigned)(t->requests.len / sizeof(struct txn_request)));
}

void txn_set_tentative(struct txn *t, bool reads)
{
    t->tentative_us = front_now_us(t->front) + timing_command_us(t->front->node) / 2;
    t->reads = reads;
}

void txn_set_last_us(struct txn *t, uint64_t last_us)
{
    t->last_us = last_us < t->last_us ? last_us : t->last_us;
}

void txn_limit_commit(struct txn *t, uint64_t due_us)
{
    due_us += timing_command_us(t->front->node);
    t->commit_due_us = due_us < t->commit_due_us ? due_us : t->commit_due_us;
    txn_set_last_us(t, due_us);
}

void txn_set_contends(struct txn *t)
{
    t->contends = true;
}

void txn_set_yields(struct txn *t, unsigned db)
{
    t->yields = UINT64_C(1) << db;
    t->yield_due_us = front_now_us(t->front) + timing_command_us(t->front->node);
}

uint16_t txn_partition(const struct txn *t)
{
    CHECK(t->outcome == TXN_YIELDED);
    return txn_part_of(t, 0)->partition;
}

void txn_set_caller(struct txn *t, const struct caller *caller)
{
    t->overlay.caller = t->caller = caller_copy(caller);
}

void txn_set_asker(struct txn *t, uint64_t node)
{
    t->overlay.asker = node;
}

uint64_t txn_writer(const struct txn *t)
{
    return t->caller != NULL ? t->caller->writer : 0;
}

const struct caller *txn_caller(const struct txn *t)
{
    return t->caller;
}

bool txn_rehomed(const struct txn *t)
{
    return t->rehomed;
}

static bool hint_may_be_at_fault(const struct txn *t)
{
    return t->overlay.scouted && t->settled && t->outcome == TXN_FAILED && !t->uncertain;
}

bool txn_apart(const struct txn *t)
{
    return (t->apart && t->requests.len > sizeof(struct txn_request)) || hint_may_be_at_fault(t);
}

bool txn_is_uncertain(const struct txn *t)
{
    return t->uncertain;
}

bool txn_missed(const struct txn *t, uint16_t partition)
{
    for (unsigned i = 0; t->missed && i < txn_part_count(t); i++)
        if (txn_part_of(t, i)->partition == partition)
            return txn_part_missed(t, txn_part_of(t, i));
    return false;
}

void txn_free(struct txn *t)
{
    if (t == NULL)
        return;
    if (hint_may_be_at_fault(t)) /* else the next transaction would guess the same keys */
        txn_hints_trim(t->front->reach->hints, 0, 0);
    t->orphan = true;
    t->done = NULL;
    if ((t->settled && !t->driving) || t->then == NULL)
        destroy(t);
}

bool txn_coordinated(const struct reach *r, const struct machine_txn *id)
{
    list_foreach (node, &r->txns) {
        const struct txn *t = list_entry(node, struct txn, link);
        if (machine_txn_same(&t->id, id))
            return !t->settled && t->then != txn_start; /* else it has released its locks */
    }
    return false;
}

bool txn_is_crowded(const struct front *f, unsigned count)
{
    uint64_t now_us = f->shard->now_us;
    if (now_us < f->reach->no_crowd_until_us)
        return false;
    list_foreach (node, &f->reach->txns)
        if (now_us < list_entry(node, struct txn, link)->begin_us + YOUNG_US && --count == 0)
            return true;
    return false;
}

void txn_note_stall(struct front *f)
{
    f->reach->no_crowd_until_us = front_now_us(f) + STALL_TIMEOUTS * timing_command_us(f->node);
}

void txn_free_all(struct reach *r)
{
    for (struct list_node *node; (node = list_first(&r->txns)) != NULL;)
        destroy(list_entry(node, struct txn, link));
    txn_tail_free_all(r);
    txn_push_free_all(r);
}
