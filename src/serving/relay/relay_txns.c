#include "relay/relay_txns.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/planted.h"
#include "call/history.h"
#include "command/abandoned.h"
#include "node/timing.h"
#include "route/lane/lane_txn.h"
#include "route/reshard/reroute.h"
#include "route/txn/txn_overlay.h"

/* Of all commands that are gathered together. */
#define KEYS_MAX           1024
#define ARGUMENT_BYTES_MAX (256u << 10)
/* A connection's window is the number of requests in an attempt. It is estimated from the last
 * attempt, so that one takes this part of cluster-timeout. */
#define WINDOW_PART   4
#define WINDOW_FIRST  8
#define PAUSE_POLL_US 10000

enum kind { KIND_ALONE, KIND_WRITES, KIND_READS, KIND_PEEKS };

struct relay_txns {
    /* A struct buffer for each. An unshared y->txn takes it over. While y->route has the request,
     * only its head is kept. */
    struct buffer requests;
    enum kind kind;
    struct caller *caller;
    uint64_t admitted_us, users_epoch; /* when they were gathered */
    struct relay *relay;
    struct env_timer timer; /* during CLIENT PAUSE */
    uint64_t keys, argument_bytes, counted_bytes;
    unsigned next;       /* the request whose reply comes next */
    unsigned first, end; /* the requests of the attempt */
    unsigned most;       /* in an attempt */
    bool avoids_lane;    /* the lane has failed them */
    bool awaited; /* one is no push, so a push must see its outcome first (route/push_order.h) */
    bool carried_out;      /* the request that `reply` is for */
    struct reader results; /* of a shared y->txn, from `next` on */
    struct slice reply;
    struct buffer refusal; /* if not empty, the reply of all that are left */
};

static struct buffer *request_of(const struct relay_txns *t, unsigned n)
{
    return (struct buffer *)(void *)t->requests.data + n;
}

static unsigned request_count(const struct relay_txns *t)
{
    return (unsigned)(t->requests.len / sizeof(struct buffer));
}

static struct machine_opened opened(struct slice request)
{
    struct machine_opened o;
    CHECK(machine_bytes_open(request, &o)); /* this node encoded it */
    return o;
}

/* --- gathering --- */

static uint64_t argument_bytes(const struct call *c)
{
    uint64_t bytes = 0;
    for (int i = 0; i < c->argc; i++)
        bytes += c->argv[i].len;
    return bytes;
}

static bool has_room(const struct relay_txns *t, const struct call *c)
{
    return t->keys + (unsigned)c->key_count <= KEYS_MAX &&
           t->argument_bytes + argument_bytes(c) <= ARGUMENT_BYTES_MAX;
}

static enum kind kind_of(const struct session *s, const struct call *c)
{
    enum command_does does = c->command->does;
    if (does == DO_exec || (c->command->flags & CMD_SCRIPT) || s->block != NULL)
        return KIND_ALONE;
    if (does == DO_mget || does == DO_exists || does == DO_touch)
        return KIND_PEEKS;
    return c->command->flags & CMD_WRITE ? KIND_WRITES : KIND_READS;
}

bool relay_txns_join(struct session *s, const struct call *c)
{
    const struct relay_txns *t = s->gather != NULL ? relay_get(s)->txns : NULL;
    return t != NULL && !s->gather->full && t->kind == kind_of(s, c) && has_room(t, c) &&
           !(t->awaited && (c->command->flags & CMD_PUSH)) && relay_may_spread(s, c);
}

enum verdict relay_txns_add(struct relay *y, const struct call *c, struct buffer *bytes)
{
    struct session *s = y->gather.session;
    if (y->txns == NULL) {
        y->txns = mem_alloc(sizeof(*y->txns));
        *y->txns = (struct relay_txns){.kind = kind_of(s, c),
                                       .caller = caller_copy(c->caller),
                                       .relay = y,
                                       .admitted_us = s->shard->now_us,
                                       .users_epoch = s->front->users_epoch,
                                       .most = LANE_TXN_REQUESTS_MAX};
    }
    struct relay_txns *t = y->txns;
    bool shares = t->kind != KIND_ALONE && has_room(t, c);
    if (shares && t->kind == KIND_WRITES)
        relay_note_crowd(s);
    t->awaited |= !(c->command->flags & CMD_PUSH);
    t->keys += (unsigned)c->key_count;
    t->argument_bytes += shares ? argument_bytes(c) : 0;
    budget_count(&c->node->large.budget, BUDGET_HELD, &t->counted_bytes, t->argument_bytes);
    buffer_append(&t->requests, bytes, sizeof(*bytes));
    *bytes = (struct buffer){0};
    relay_answer_add(y, RELAY_TXN)->exec = c->command->does == DO_exec;
    enum verdict verdict = relay_gathered(y, c);
    y->gather.full |=
        !shares || request_count(t) == t->most || y->expected_bytes >= TXN_SHARED_BYTES;
    return verdict;
}

void relay_txns_free(struct relay *y)
{
    struct relay_txns *t = y->txns;
    struct env *env = y->gather.front->shard->env;
    if (t->timer.armed)
        env->ops->timer_cancel(env, &t->timer);
    for (unsigned n = 0; n < request_count(t); n++)
        buffer_free(request_of(t, n));
    budget_count(&y->gather.front->node->large.budget, BUDGET_HELD, &t->counted_bytes, 0);
    buffer_free(&t->requests);
    buffer_free(&t->refusal);
    caller_free(t->caller);
    free(t);
}

/* --- attempts --- */

static bool is_shared(const struct relay_txns *t)
{
    return t->end - t->first > 1;
}

static struct txn *shared_create(struct front *f, const struct relay_txns *t)
{
    struct buffer bytes = {0}, requests = {0};
    struct machine_opened o = opened(buffer_slice(request_of(t, t->first)));
    o.commands = t->end - t->first;
    reroute_encode(&bytes, &o);
    for (unsigned n = t->first + 1; n < t->end; n++)
        buffer_append_slice(&bytes, opened(buffer_slice(request_of(t, n))).rest.left);
    struct txn *txn = txn_create(f, &bytes);
    if (txn == NULL)
        return NULL;
    const struct txn_request request = {.op = MACHINE_RUN, .version = o.version, .commands = 1};
    for (unsigned n = t->first; n < t->end; n++)
        buffer_append(&requests, &request, sizeof(request));
    txn_set_shared(txn, &requests);
    txn_set_tentative(txn, t->kind == KIND_PEEKS);
    return txn;
}

void relay_txns_to_lane(struct relay *y)
{
    struct relay_txns *t = y->txns;
    for (unsigned n = t->first; n < t->end; n++) {
        struct buffer *bytes = request_of(t, n);
        struct buffer head = {0};
        struct slice whole = bytes->len > 0 ? buffer_slice(bytes) : txn_command(y->txn);
        relay_spread_add(y, whole, t->caller);
        route_last(y->route)->write = t->kind != KIND_PEEKS;
        buffer_append(&head, whole.data, whole.len - opened(whole).rest.left.len);
        buffer_free(bytes);
        *bytes = head;
    }
    txn_free(y->txn);
    y->txn = NULL;
}

static unsigned attempt_size(const struct relay_txns *t, const struct session *s)
{
    unsigned size = s->txn_window != 0 ? s->txn_window : WINDOW_FIRST;
    unsigned left = request_count(t) - t->next;
    if (history_of(s->shard, s->db).id != 0) /* a transaction gives a key only one event */
        return 1;
    size = size < t->most ? size : t->most;
    return size < left ? size : left;
}

static bool may_write(const struct relay_txns *t)
{
    return t->kind == KIND_WRITES || t->kind == KIND_ALONE;
}

static void on_timer(struct env_timer *timer)
{
    relay_resume(&container_of(timer, struct relay_txns, timer)->relay->gather);
}

bool relay_txns_wait(struct relay *y)
{
    struct session *s = y->gather.session;
    struct env *env = s->shard->env;
    if (s->front->pause_until_us == 0 || !(s->front->pause_all || may_write(y->txns)))
        return false;
    abandoned_suspect(s);
    session_budget_reserve(s, 0);
    y->txns->timer.fire = on_timer;
    env->ops->timer(env, &y->txns->timer, front_now_us(s->front) + PAUSE_POLL_US);
    return true;
}

/* Why a later attempt must not begin, or NULL. Like any command in flight, the requests keep their
 * rights for cluster-timeout. */
static const char *late_refusal(const struct relay_txns *t, struct session *s)
{
    struct front *f = s->front;
    abandoned_look(s);
    if (__atomic_load_n(&s->abandoned, __ATOMIC_RELAXED))
        return abandoned_refusal(s);
    if (may_write(t) && !f->reach->view->clock_ok)
        return RELAY_CLOCKSKEW_TEXT;
    if (f->users_epoch != t->users_epoch && !s->unrestricted &&
        front_now_us(f) >= t->admitted_us + timing_command_us(f->node))
        return "TRYAGAIN the users changed while the command waited: it was not carried out";
    return NULL;
}

static bool refuse(struct relay_txns *t, const char *text)
{
    buffer_printf(&t->refusal, "-%s\r\n", text);
    return false;
}

bool relay_txns_attempt(struct relay *y)
{
    struct relay_txns *t = y->txns;
    struct session *s = y->gather.session;
    bool keeps_deadline = t->end > 0 && request_count(t) == 1; /* docs/reference/guarantees.md */
    if (!keeps_deadline)
        y->begin_us = front_now_us(s->front);
    const char *refusal = t->end > 0 ? late_refusal(t, s) : NULL;
    if (refusal != NULL)
        return refuse(t, refusal);
    t->first = t->next;
    t->end = t->first + attempt_size(t, s);
    if (t->kind != KIND_PEEKS && !t->avoids_lane && s->shard->now_us < s->contended_until_us) {
        relay_txns_to_lane(y);
        txn_expect_less(s->front); /* it takes no memory here */
        return true;
    }
    y->txn =
        is_shared(t) ? shared_create(s->front, t) : txn_create(s->front, request_of(t, t->first));
    if (y->txn == NULL)
        return refuse(t, "ERR the request is malformed");
    txn_set_caller(y->txn, t->caller);
    if (!t->avoids_lane)
        txn_set_contends(y->txn);
    if (keeps_deadline && t->kind != KIND_PEEKS)
        txn_limit_commit(y->txn, y->begin_us + timing_command_us(s->front->node));
    return true;
}

/* --- answers --- */

/* Whether the item had no effect, for a reason that may be the lane's or another request's. */
static bool lane_failed(const struct route *r, unsigned item)
{
    if (!route_has_ended(r, item, 1))
        return true; /* the route is paused */
    struct slice error = route_result(r, item);
    enum route_outcome outcome = route_outcome(r, item);
    if (outcome == ROUTE_REFUSED)
        return reply_begins(error, "-CLUSTERDOWN ") || reply_begins(error, "-TRYAGAIN ");
    return outcome == ROUTE_UNREACHED ||
           (outcome == ROUTE_UNCERTAIN && PLANTED(atomic_pipeline_repeated));
}

/* Takes the unanswered requests back if the lane has failed all of them. One that a later request
 * has passed keeps its error. */
static bool take_back(struct relay *y)
{
    struct relay_txns *t = y->txns;
    struct front *f = y->gather.front;
    unsigned from = t->next - t->first, count = route_count(y->route);
    if (!route_has_ended(y->route, from, 1))
        return false;
    for (unsigned item = from; item < count; item++)
        if (!lane_failed(y->route, item))
            return false;
    if (request_count(t) == 1 && front_now_us(f) >= y->begin_us + 2 * timing_command_us(f->node))
        return false; /* it could not commit any more: txn_limit_commit() */
    for (unsigned item = from; item < count; item++)
        buffer_append_slice(request_of(t, t->first + item),
                            opened(route_command(y->route, item)).rest.left);
    y->gather.session->contended_until_us = 0;
    txn_note_stall(f);
    t->avoids_lane = true;
    t->most = 1;
    return true;
}

/* Returns false if the shared transaction has not carried out the next request. */
static bool take_result(struct relay *y)
{
    struct relay_txns *t = y->txns;
    enum machine_outcome outcome;
    t->reply = txn_result(y->txn);
    if (txn_outcome(y->txn) != TXN_DONE) {
        bool changed = t->kind == KIND_PEEKS && !txn_apart(y->txn); /* fewer keys may hold still */
        t->most = changed ? (t->end - t->first) / 2 : 1;
        return txn_is_uncertain(y->txn);
    }
    if (t->next == t->first)
        t->results = (struct reader){.left = t->reply};
    if (t->results.left.len == 0) { /* the earlier ones have used its time or bytes */
        t->most = t->next - t->first;
        return false;
    }
    t->reply = reader_bytes(&t->results);
    CHECK(machine_result(&t->reply, &outcome) == 0);
    t->carried_out = outcome == MACHINE_DONE;
    return true;
}

/* At least two, since only a shared attempt tells the next window. */
static void window_update(const struct relay *y)
{
    struct session *s = y->gather.session;
    uint64_t size = y->txns->end - y->txns->first;
    uint64_t window = size * timing_command_us(s->front->node) / WINDOW_PART /
                      (front_now_us(s->front) - y->begin_us + 1);
    if (y->txns->kind == KIND_PEEKS && y->txn != NULL) { /* one key that changes fails them all */
        uint64_t most = txn_outcome(y->txn) == TXN_DONE ? size + (s->txn_window ?: size) : size / 2;
        window = window < most ? window : most;
    }
    s->txn_window = window < 2 ? 2 : window > UINT8_MAX ? UINT8_MAX : window;
}

bool relay_txns_answer(struct relay *y, unsigned n, struct relay_answer *answer)
{
    struct relay_txns *t = y->txns;
    t->next = n;
    t->carried_out = false;
    if (t->refusal.len > 0) {
        *answer = (struct relay_answer){.merge = RELAY_SHARED, .exec = answer->exec};
        t->reply = buffer_slice(&t->refusal);
        return true;
    }
    if (n == t->end)
        return false;
    if (n == t->first && is_shared(t))
        window_update(y);
    answer->item = n - t->first;
    answer->items = y->txn == NULL;
    if (y->txn == NULL) {
        answer->merge = answer->exec ? RELAY_EXEC : RELAY_PLAIN;
        return !take_back(y);
    }
    answer->merge = is_shared(t) ? RELAY_SHARED : RELAY_TXN;
    return !is_shared(t) || take_result(y);
}

struct slice relay_txns_request(const struct relay *y)
{
    return buffer_slice(request_of(y->txns, y->txns->next));
}

struct slice relay_txns_reply(const struct relay *y)
{
    return y->txns->reply;
}

bool relay_txns_carried_out(const struct relay *y)
{
    return y->txns->carried_out;
}
