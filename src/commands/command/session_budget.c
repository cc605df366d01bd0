#include "command/session_budget.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/planted.h"
#include "command/atomic/multi.h"
#include "command/dispatch.h"
#include "command/gather.h"
#include "command/pending.h"
#include "command/pubsub/notices.h"
#include "command/stats/limit_errors.h"
#include "command/stats/timing.h"

#define COPIES_ALONE   2 /* of a request: as read, and in the log's batch */
#define COPIES_CLUSTER 4 /* as read, and in an entry and two frames; routes count their own */
#define COPIES_CLAIMED 3 /* of rows: collected, sent or merged, and in the reply */
#define LAPSE_US       1000000
#define DRAIN_US       3000000
#define FETCHED_PART   4 /* of the machine; see session_budget_awaits_cache() */
#define REQUEST_PART   4 /* of the machine; a longer request and its copies can never fit */

static struct budget *budget_of(const struct session *s)
{
    return &s->front->node->large.budget;
}

static uint64_t machine_part(const struct session *s, unsigned part)
{
    uint64_t bytes = metrics_read(&s->front->node->large.machine_bytes);
    return bytes != 0 ? bytes / part : UINT64_MAX;
}

/* --- counting --- */

static void overdraft_end(struct session *s)
{
    if (s->budget.overdraws)
        large_slot_give(&s->front->node->large.overdraft);
    s->budget.overdraws = false;
}

static bool blocks(const struct session *s)
{
    return s->wait == WAIT_KEYS ||
           (s->wait == WAIT_PENDING && s->pending->blocks && s->budget.resume == NULL);
}

void session_budget_count(struct session *s)
{
    struct session_budget *q = &s->budget;
    uint64_t output = 0, pending = reply_pending(&s->reply);
    const struct reply *home = s->gather != NULL ? &s->gather->home : NULL;
    if (pending + (home != NULL ? reply_pending(home) : 0) > budget_of(s)->small_bytes)
        output = s->reply.memory_bytes + (home != NULL ? home->memory_bytes : 0);
    bool apart = q->stalled || session_is_subscribed(s);
    budget_count(budget_of(s), BUDGET_HELD, &q->held, q->input_bytes + (apart ? 0 : output));
    budget_count(budget_of(s), BUDGET_UNREAD, &q->unread, apart ? output : 0);
    if (q->held == 0 && !q->granted && s->gather == NULL)
        overdraft_end(s);
    q->active = q->held != 0 || q->reserved != 0 || q->unread != 0 || q->granted || q->overdraws;
}

void session_budget_reserve(struct session *s, uint64_t bytes)
{
    budget_count(budget_of(s), BUDGET_RESERVED, &s->budget.reserved, bytes);
    s->budget.active |= s->budget.reserved != 0;
}

void session_budget_end(struct session *s)
{
    struct session_budget *q = &s->budget;
    list_remove(&q->link);
    overdraft_end(s);
    session_budget_reserve(s, 0);
    budget_count(budget_of(s), BUDGET_HELD, &q->held, 0);
    budget_count(budget_of(s), BUDGET_UNREAD, &q->unread, 0);
}

/* --- waiting --- */

/* The holder of the slot for large requests must not wait: the overdraft's holder may want it. */
bool session_budget_overdraws(const struct session *s)
{
    return s->budget.overdraws || (s->large.state != LARGE_NONE && s->large.state != LARGE_WAITS);
}

bool session_budget_admits(const struct session *s)
{
    if (session_budget_overdraws(s))
        return true;
    if (s->budget.granted)
        return !budget_is_full(budget_of(s));
    return list_empty(&s->front->budget_waiters) && !budget_is_promised(budget_of(s));
}

/* Pipelines leave half of the budget to the clients that have read their replies. */
bool session_budget_has_room(const struct session *s)
{
    return s->budget.stalled || session_is_subscribed(s) ||
           budget_used(budget_of(s)) <= budget_limit(budget_of(s)) / 2;
}

void session_budget_wait(struct session *s, uint64_t bytes)
{
    struct front *f = s->front;
    struct session_budget *q = &s->budget;
    CHECK(!list_linked(&q->link));
    if (!session_budget_admits(s))
        metrics_add(&f->node->metrics[f->shard->id].request_memory_waits, 1);
    if (list_empty(&f->budget_waiters))
        f->budget_moved_us = front_now_us(f);
    if (q->granted) { /* others have taken its room; it keeps its place */
        list_push_front(&f->budget_waiters, &q->link);
    } else {
        q->since_us = q->overdraws ? q->since_us : front_now_us(f);
        (q->overdraws ? list_push_front : list_push_back)(&f->budget_waiters, &q->link);
    }
    q->wanted_bytes = bytes;
    session_budget_reserve(s, 0);
    if (s->gather == NULL)
        session_park(s, WAIT_DELAY);
    front_timer_by(f, front_now_us(f));
}

bool session_budget_delays(struct session *s, uint64_t bytes)
{
    if (bytes <= budget_of(s)->small_bytes || session_budget_admits(s))
        return false;
    if (!gather_first(s))
        session_budget_wait(s, bytes);
    return true;
}

/* A result that fills the budget by itself would be dropped each time, unless it overdraws. So a
 * session whose last grant brought no reply needs the overdraft, or a budget that is not tight. */
static bool fits(const struct budget *b, const struct session_budget *q)
{
    return budget_used(b) + metrics_read(&b->bytes[BUDGET_RESERVED]) + q->wanted_bytes <=
           (q->granted ? metrics_read(&b->tight_bytes) : budget_limit(b));
}

/* An overdraft beyond the ceiling first waits for the memory in flight to drain. That wait is
 * limited, as the sessions that hold it may be further back in the queue, or idle in a MULTI.
 * What has outlasted one wait causes no other. */
static bool awaits_drain(const struct session *s, uint64_t now_us)
{
    struct front *f = s->front;
    const struct large *large = &f->node->large;
    uint64_t used = budget_used(&large->budget);
    if (used < f->budget_kept_bytes || now_us >= f->budget_moved_us + DRAIN_US)
        f->budget_kept_bytes = used;
    return !large_is_below_ceiling(large, s->budget.wanted_bytes) &&
           used > metrics_read(&large->budget.tight_bytes) &&
           used > f->budget_kept_bytes + large->budget.small_bytes;
}

/* A call that has a claim goes first, as its end frees memory. */
bool session_budget_claim(struct session *s, uint64_t bytes, void (*resume)(struct call *c))
{
    struct front *f = s->front;
    struct session_budget *q = &s->budget;
    bytes *= COPIES_CLAIMED;
    if (bytes <= budget_of(s)->small_bytes || bytes <= q->reserved)
        return true;
    q->resume = resume;
    q->wanted_bytes = bytes - q->reserved;
    q->granted = q->overdraws;
    if (q->overdraws ||
        ((q->reserved != 0 || list_empty(&f->budget_waiters)) && fits(budget_of(s), q))) {
        session_budget_reserve(s, bytes);
        return true;
    }
    metrics_add(&f->node->metrics[f->shard->id].request_memory_waits, 1);
    q->since_us = front_now_us(f);
    if (list_empty(&f->budget_waiters))
        f->budget_moved_us = q->since_us;
    (q->reserved != 0 ? list_push_front : list_push_back)(&f->budget_waiters, &q->link);
    front_timer_by(f, q->since_us);
    return false;
}

void session_budget_unclaim(struct session *s)
{
    if (s->budget.resume == NULL)
        return;
    s->budget.resume = NULL;
    s->budget.granted = false;
    session_budget_reserve(s, 0);
    session_budget_count(s);
}

static bool may_go_on(struct session *s, uint64_t now_us)
{
    struct session_budget *q = &s->budget;
    struct large_slot *overdraft = &s->front->node->large.overdraft;
    if (q->overdraws || fits(budget_of(s), q)) {
        large_slot_leave(overdraft, q->since_us);
        return true;
    }
    if (PLANTED(budget_oldest_waits) || awaits_drain(s, now_us) ||
        !large_slot_take(overdraft, q->since_us, now_us))
        return false;
    q->overdraws = true;
    q->since_us = now_us;
    return true;
}

/* A gather that is resumed may be queued again at once. That waits for the next call. */
void session_budget_wake(struct front *f)
{
    struct list_head going;
    struct list_node *node;
    list_init(&going);
    while ((node = list_first(&f->budget_waiters)) != NULL) {
        struct session *s = list_entry(node, struct session, budget.link);
        if (!may_go_on(s, front_now_us(f)))
            break;
        list_remove(node);
        list_push_back(&going, node);
        f->budget_moved_us = front_now_us(f);
        s->budget.granted = s->budget.active = true;
        session_budget_reserve(s, s->budget.reserved + s->budget.wanted_bytes);
    }
    while ((node = list_pop_front(&going)) != NULL) {
        struct session *s = list_entry(node, struct session, budget.link);
        if (s->budget.resume != NULL)
            s->budget.resume(&s->pending->call);
        else if (s->gather == NULL)
            session_wake(s);
        else
            s->gather->ops->resume(s->gather);
    }
}

/* --- requests --- */

/* A limit of requests that was given is obeyed instead of the machine's. */
static bool has_given_limit(const struct settings *s)
{
    static const unsigned limits[] = {CONFIG_INDEX_query_buffer_bytes,
                                      CONFIG_INDEX_proto_max_bulk_len, CONFIG_INDEX_value_bytes_max,
                                      CONFIG_INDEX_multi_bytes_max,
                                      CONFIG_INDEX_cluster_command_bytes_max};
    for (size_t i = 0; i < ARRAY_SIZE(limits); i++)
        if (s->source[limits[i]] != FROM_DEFAULT)
            return true;
    return false;
}

static enum session_state refuse_request(struct session *s)
{
    char text[192];
    snprintf(text, sizeof(text),
             "ERR a request of more than %" PRIu64 " MiB does not fit in this node's memory: it "
             "was not run. Send smaller ones, or raise the memory limit of the node's container",
             machine_part(s, REQUEST_PART) >> 20);
    reply_write_error(&s->reply, slice_str(text));
    limit_errors_note(s, slice_str(text), NULL, NULL, 0);
    s->closing = true;
    return SESSION_CLOSING;
}

static unsigned copies(const struct session *s)
{
    return s->front->clustered ? COPIES_CLUSTER : COPIES_ALONE;
}

/* The session wants more input. */
static enum session_state admit_input(struct session *s)
{
    struct session_budget *q = &s->budget;
    uint64_t arrived = multi_bytes(s) + resp_incomplete_bytes(&s->resp);
    uint64_t known = arrived + resp_awaited_bytes(&s->resp);
    uint64_t bytes = known * copies(s);
    if (arrived < q->arrived_bytes / 2) { /* the next request of a pipeline queues again */
        q->input_bytes = 0;
        session_budget_count(s);
    }
    q->arrived_bytes = arrived;
    if (known <= budget_of(s)->small_bytes) {
        q->input_bytes = 0;
    } else if (known > machine_part(s, REQUEST_PART) && !has_given_limit(s->front->settings)) {
        return refuse_request(s);
    } else if (bytes <= q->input_bytes || session_budget_admits(s)) {
        q->input_bytes = bytes;
    } else {
        q->input_bytes = arrived;
        session_budget_wait(s, bytes);
        return SESSION_BLOCKED;
    }
    return SESSION_IDLE;
}

static void overdraft_lapse(struct session *s)
{
    const struct budget *b = budget_of(s);
    uint64_t claimed = s->budget.resume != NULL ? metrics_read(&b->bytes[BUDGET_RESERVED]) : 0;
    if (large_is_below_ceiling(&s->front->node->large, claimed))
        overdraft_end(s);
}

enum session_state session_budget_step(struct session *s, enum session_state state)
{
    struct session_budget *q = &s->budget;
    if (state == SESSION_IDLE && !s->killed)
        state = admit_input(s);
    if (blocks(s) || (s->wait != WAIT_FORWARD && s->wait != WAIT_PENDING && s->wait != WAIT_FETCH))
        session_budget_reserve(s, 0);
    /* A command that fetches rows or waits for shards has not used its turn yet. */
    bool goes_on = s->wait == WAIT_FETCH || s->wait == WAIT_HOLD || s->wait == WAIT_PENDING;
    q->granted &= (goes_on && !blocks(s)) || list_linked(&q->link);
    if (s->wait == WAIT_PAUSE && q->input_bytes > q->arrived_bytes) { /* no copies are made yet */
        uint64_t known = q->input_bytes / copies(s);
        q->input_bytes = q->arrived_bytes = known > q->arrived_bytes ? known : q->arrived_bytes;
    }
    if (blocks(s) || state == SESSION_CLOSING)
        q->input_bytes = 0;
    session_budget_count(s);
    if (s->wait == WAIT_PAUSE)
        overdraft_lapse(s);
    return state;
}

void session_budget_tick(struct session *s, uint64_t now_us)
{
    struct session_budget *q = &s->budget;
    if (likely(!q->active))
        return;
    if (s->wait == WAIT_NONE && now_us - s->active_us > LAPSE_US &&
        q->input_bytes > q->arrived_bytes)
        q->input_bytes = q->arrived_bytes; /* the rest of the request may never come */
    session_budget_count(s);
    if (q->overdraws && now_us - q->since_us > LAPSE_US)
        overdraft_lapse(s);
}

/* --- commands that run here --- */

/* A command that waits loses the rows that it has fetched, and may then never have all of them. So
 * only the machine's memory makes it wait. */
bool session_budget_awaits_cache(const struct call *c, bool fetched)
{
    const struct large *large = &c->node->large;
    if (c->key_count == 0 || !budget_fills_quarter(&large->budget, BUDGET_LOADED))
        return false;
    bool has_many_rows = c->key_count > 1 || (c->command->flags & CMD_NODES);
    return !fetched || (has_many_rows && metrics_read(&large->budget.bytes[BUDGET_LOADED]) >
                                             metrics_read(&large->machine_bytes) / FETCHED_PART);
}

/* Drops a reply of more than `most` bytes, and then sets ST_LIMIT. */
static void read_within(struct call *c, uint64_t most)
{
    struct reply *reply = c->reply;
    struct reply_mark mark = reply_mark(reply);
    struct call_counts counts = call_counts(c);
    uint64_t pending_max = reply->pending_max;
    reply->pending_max = reply_pending(reply) + most;
    timing_run(c);
    reply->pending_max = pending_max;
    if (c->status != 0 || c->parked ||
        (!reply->exceeded && (c->errors > 0 || reply->written - mark.written <= most)))
        return;
    reply_truncate(reply, mark);
    call_counts_undo(c, counts);
    c->status = ST_LIMIT;
}

static void read_if_short(struct call *c)
{
    read_within(c, c->node->large.budget.small_bytes);
}

static void read_admitted(struct call *c)
{
    read_within(c, budget_reply_bytes(&c->node->large.budget));
}

/* Returns false if the read is dropped, with its events. */
static bool try_read(struct call *c, void (*read)(struct call *c))
{
    c->notices != NULL ? notices_run(c, read) : read(c);
    if (c->status != ST_LIMIT)
        return true;
    c->status = 0;
    return false;
}

/* Only a write of collections can be dropped: it has its reply before it changes anything. */
static bool try_write(struct call *c, bool roomy)
{
    c->short_of_memory = !roomy && (c->command->flags & CMD_NODES);
    dispatch_call(c);
    c->short_of_memory = false;
    if (c->status != ST_LIMIT)
        return true;
    c->status = 0;
    return false;
}

uint64_t session_budget_call(struct call *c, bool admitted, bool overdraws)
{
    const struct large *large = &c->node->large;
    const struct budget *b = &large->budget;
    struct command_stats *stats = &c->front->stats[c->command->id];
    uint64_t start = c->reply->written;
    bool reads = (c->command->flags & (CMD_READONLY | CMD_SCRIPT)) == CMD_READONLY ||
                 (PLANTED(budget_write_runs_twice) && (c->command->flags & CMD_WRITE));
    bool roomy = large_is_below_ceiling(large, budget_limit(b) + budget_reply_bytes(b));
    bool is_long = stats->reply_bytes > (admitted ? budget_reply_bytes(b) : b->small_bytes);
    if (overdraws || (admitted && roomy) ||
        (c->key_count == 0 && c->command->does != DO_exec && !(c->command->flags & CMD_SCRIPT))) {
        dispatch_call(c);
    } else if (!reads && !is_long) {
        if (!try_write(c, roomy))
            return budget_limit(b);
    } else if (!reads || !try_read(c, admitted ? read_admitted : read_if_short)) {
        return admitted ? budget_limit(b) : is_long ? stats->reply_bytes : b->small_bytes + 1;
    }
    if (c->status == 0)
        command_stats_replied(stats, c->reply->written - start);
    return 0;
}
