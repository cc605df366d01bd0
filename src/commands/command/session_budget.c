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
#define LONG_WAIT_US   (BUDGET_LONG_WAIT_S * UINT64_C(1000000))
#define DRAIN_US       3000000
#define GUESS_PART     8 /* of the budget: what slow clients leave free */
#define MEASURE_PART                                                             \
    64 /* of the budget: a dropped reply up to this is made, to learn its length \
        */
#define HEADS_BYTES  (1u << 20) /* of a request, beside what a setting limits */
#define FETCHED_PART 4          /* of the machine; see session_budget_awaits_cache() */
#define REQUEST_PART 4          /* of the machine; a longer request and its copies can never fit */

static struct budget *budget_of(const struct session *s)
{
    return &s->front->node->large.budget;
}

static uint64_t machine_part(const struct session *s, unsigned part)
{
    uint64_t bytes = metrics_read(&s->front->node->large.machine_bytes);
    return bytes != 0 ? bytes / part : UINT64_MAX;
}

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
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
    uint64_t held = q->input_bytes + (apart ? 0 : output);
    if (held <= budget_of(s)->small_bytes && !q->granted && s->gather == NULL) {
        overdraft_end(s);
        q->beyond = false;
    }
    if (q->beyond)
        held = q->copied ? q->input_bytes : 0;
    budget_count(budget_of(s), BUDGET_HELD, &q->held, held);
    budget_count(budget_of(s), BUDGET_UNREAD, &q->unread, q->input_bytes + output - held);
    q->active = (q->held | q->reserved | q->unread | q->input_bytes) != 0 || q->granted ||
                q->beyond || q->copied;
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

/* The holder of the slot for large requests must not wait: the overdraft's holder may want it. An
 * overdraft that lapses before its command has run is still good for that. */
bool session_budget_overdraws(const struct session *s)
{
    return s->budget.overdraws || (s->budget.beyond && s->budget.granted) ||
           (s->large.state != LARGE_NONE && s->large.state != LARGE_WAITS);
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
           (!s->budget.beyond && budget_used(budget_of(s)) <= budget_limit(budget_of(s)) / 2);
}

static bool fits(const struct budget *b, uint64_t bytes, bool brief, uint64_t loaded)
{
    uint64_t taken = metrics_read(&b->bytes[BUDGET_RESERVED]) + loaded;
    return bytes <= (brief ? budget_free(b, taken) : budget_spare(b, taken));
}

/* Whether the session need not queue. It takes no room that a waiter could use. */
static bool passes(const struct session *s, uint64_t bytes, bool brief)
{
    const struct front *f = s->front;
    bool is_least = bytes < f->budget_least_bytes && !PLANTED(budget_nobody_overtakes);
    return session_budget_overdraws(s) ||
           ((list_empty(&f->budget_waiters) || is_least) && fits(budget_of(s), bytes, brief, 0));
}

static uint64_t since_of(const struct list_node *link)
{
    return list_entry(link, struct session_budget, link)->since_us;
}

/* What must be free for a waiter to go on. A short request that waits with a guess needs only a
 * part, as in session_budget_delays(). It still reserves all, so that few go on at once. */
static uint64_t needed_bytes(const struct session *s)
{
    const struct session_budget *q = &s->budget;
    bool guesses = q->brief && q->resume == NULL && q->input_bytes == 0;
    return smaller(q->wanted_bytes, guesses ? budget_limit(budget_of(s)) / GUESS_PART : UINT64_MAX);
}

/* The queue is in order of age. A session that goes `ahead` passes all that have not waited long.
 */
static void enqueue(struct session *s, uint64_t bytes, bool brief, bool ahead)
{
    struct front *f = s->front;
    struct session_budget *q = &s->budget;
    struct list_node *first = list_first(&f->budget_waiters);
    uint64_t now_us = front_now_us(f);
    CHECK(!list_linked(&q->link));
    if (!passes(s, bytes, brief))
        metrics_add(&f->node->metrics[f->shard->id].request_memory_waits, 1);
    if (first == NULL)
        f->budget_moved_us = now_us;
    if (!q->granted && !q->overdraws)
        q->since_us = now_us;
    q->wanted_bytes = bytes;
    q->brief = brief;
    f->budget_least_bytes =
        smaller(needed_bytes(s), first == NULL ? UINT64_MAX : f->budget_least_bytes);
    struct list_node *root = &f->budget_waiters.root, *before = root->prev;
    while (before != root && since_of(before) + (ahead ? LONG_WAIT_US : 0) > q->since_us)
        before = before->prev;
    list_insert_after(before, &q->link);
    if (before == root && first != NULL)
        large_slot_leave(&f->node->large.overdraft, since_of(first));
    front_timer_by(f, now_us);
}

static void park(struct session *s, uint64_t bytes, bool brief, bool ahead)
{
    session_budget_reserve(s, 0);
    enqueue(s, bytes, brief, ahead);
    if (s->gather == NULL)
        session_park(s, WAIT_DELAY);
}

/* If the last grant brought no reply, that was longer than expected, or others took its room. The
 * session keeps its place and wants twice as much, so that in the end it overdraws. */
void session_budget_wait(struct session *s, uint64_t bytes)
{
    const struct session_budget *q = &s->budget;
    uint64_t wanted = 2 * larger(bytes, q->granted ? q->wanted_bytes : 0);
    park(s, smaller(wanted, budget_limit(budget_of(s))), false, false);
}

static bool needs_no_room(const struct session *s, uint64_t bytes)
{
    return bytes <= budget_of(s)->small_bytes || (s->budget.granted && session_budget_admits(s));
}

bool session_budget_delays_reply(struct session *s, uint64_t bytes)
{
    if (needs_no_room(s, bytes) || passes(s, 2 * bytes, false))
        return false;
    if (!gather_first(s))
        session_budget_wait(s, bytes);
    return true;
}

/* The guess comes from other commands, and this one may be short. So a part of it is enough. */
bool session_budget_delays(struct session *s, uint64_t bytes)
{
    if (needs_no_room(s, bytes) ||
        passes(s, smaller(bytes, budget_limit(budget_of(s)) / GUESS_PART), true))
        return false;
    if (!gather_first(s))
        park(s, bytes, true, false);
    return true;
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
    struct session_budget *q = &s->budget;
    bytes *= COPIES_CLAIMED;
    if (bytes <= budget_of(s)->small_bytes || bytes <= q->reserved)
        return true;
    q->resume = resume;
    q->granted = q->overdraws;
    uint64_t more = bytes - q->reserved, loaded = metrics_read(&budget_of(s)->bytes[BUDGET_LOADED]);
    if (q->overdraws ||
        ((q->reserved != 0 || passes(s, more, true)) && fits(budget_of(s), more, true, loaded))) {
        session_budget_reserve(s, bytes);
        return true;
    }
    enqueue(s, more, true, q->reserved != 0);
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

static bool may_go_on(struct session *s, bool first, uint64_t now_us)
{
    struct session_budget *q = &s->budget;
    const struct budget *b = budget_of(s);
    struct large_slot *overdraft = &s->front->node->large.overdraft;
    if (q->overdraws)
        return true;
    if (!first && PLANTED(budget_nobody_overtakes))
        return false;
    if (fits(b, needed_bytes(s), q->brief, metrics_read(&b->bytes[BUDGET_LOADED]))) {
        large_slot_leave(overdraft, q->since_us);
        return true;
    }
    if (!first || PLANTED(budget_oldest_waits) || awaits_drain(s, now_us) ||
        !large_slot_take(overdraft, q->since_us, now_us))
        return false;
    q->overdraws = q->beyond = true;
    q->since_us = now_us;
    s->slow = (struct slow_client){0};
    return true;
}

/* A gather that is resumed may be queued again at once. That waits for the next call. */
void session_budget_wake(struct front *f)
{
    struct list_head going;
    struct list_node *node;
    if (list_empty(&f->budget_waiters))
        return;
    uint64_t now_us = front_now_us(f);
    list_init(&going);
    f->budget_least_bytes = UINT64_MAX;
    list_foreach_safe (link, spare, &f->budget_waiters) {
        struct session *s = list_entry(link, struct session, budget.link);
        bool first = link == list_first(&f->budget_waiters);
        bool overtakes = !first || s->budget.since_us > f->budget_moved_us;
        if (!may_go_on(s, first, now_us)) {
            f->budget_least_bytes = smaller(f->budget_least_bytes, needed_bytes(s));
            continue;
        }
        list_remove(link);
        list_push_back(&going, link);
        if (!overtakes)
            f->budget_moved_us = now_us;
        s->active_us = now_us; /* it was not the client that was silent */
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

/* A limit that was given can only raise the machine's, and only while two copies fit. */
static uint64_t request_bytes_max(const struct session *s)
{
    const struct settings *settings = s->front->settings;
#define GIVEN(field) \
    (settings->source[CONFIG_INDEX_##field] != FROM_DEFAULT ? (uint64_t)settings->field : 0)
    const uint64_t given[] = {GIVEN(query_buffer_bytes), GIVEN(proto_max_bulk_len),
                              GIVEN(value_bytes_max), GIVEN(multi_bytes_max),
                              GIVEN(cluster_command_bytes_max)};
#undef GIVEN
    uint64_t most = machine_part(s, REQUEST_PART);
    for (size_t i = 0; i < ARRAY_SIZE(given); i++)
        most = larger(most, given[i] + HEADS_BYTES);
    return smaller(most, machine_part(s, COPIES_ALONE));
}

static enum session_state refuse_request(struct session *s)
{
    char text[192];
    snprintf(text, sizeof(text),
             "ERR a request of more than %" PRIu64 " MiB does not fit in this node's memory: it "
             "was not run. Send smaller ones, or raise the memory limit of the node's container",
             request_bytes_max(s) >> 20);
    reply_write_error(&s->reply, slice_str(text));
    limit_errors_note(s, slice_str(text), NULL, NULL, 0);
    s->closing = true;
    return SESSION_CLOSING;
}

static unsigned copies(const struct session *s)
{
    return s->front->clustered ? COPIES_CLUSTER : COPIES_ALONE;
}

/* Whether the request has room for `bytes` more. That uses up the session's grant. */
static bool takes(struct session *s, uint64_t bytes, bool brief)
{
    struct session_budget *q = &s->budget;
    bool granted = q->granted && bytes <= q->wanted_bytes;
    q->granted = false;
    session_budget_reserve(s, 0);
    return granted || passes(s, bytes, brief);
}

static bool only_queues(const struct session *s)
{
    for (unsigned i = s->batch_at; s->multi != NULL && i < s->batch_len; i++) {
        const struct command *cmd = s->batch[i].command;
        if (cmd != NULL && (cmd->does == DO_exec || cmd->does == DO_req))
            return false;
    }
    return s->multi != NULL;
}

/* A request that was admitted goes first, as its end frees memory. Another one has come in one
 * read. The etcd port limits its requests itself. */
bool session_budget_awaits_copies(struct session *s)
{
    struct session_budget *q = &s->budget;
    uint64_t bytes = larger(q->input_bytes, s->resp.in.len);
    if (q->copied || bytes <= budget_of(s)->small_bytes || s->of_etcd_port || s->block != NULL ||
        only_queues(s))
        return false;
    bool admitted = q->input_bytes != 0;
    uint64_t more = bytes * copies(s) - q->input_bytes;
    if (takes(s, more, admitted)) {
        q->input_bytes += more;
        q->copied = true;
        session_budget_count(s);
        return false;
    }
    if (!gather_first(s))
        park(s, more, admitted, admitted);
    return true;
}

/* The session wants more input. */
static enum session_state admit_input(struct session *s)
{
    struct session_budget *q = &s->budget;
    uint64_t arrived = multi_bytes(s) + resp_incomplete_bytes(&s->resp);
    uint64_t known = arrived + resp_awaited_bytes(&s->resp);
    uint64_t more = known * copies(s) - arrived;
    if (q->copied) { /* the next request of a pipeline queues again */
        q->input_bytes = 0;
        q->copied = q->granted = false;
        resp_trim(&s->resp);
        session_budget_count(s);
    }
    q->arrived_bytes = arrived;
    if (known <= budget_of(s)->small_bytes) {
        q->input_bytes = 0;
    } else if (known > request_bytes_max(s)) {
        return refuse_request(s);
    } else if (PLANTED(budget_upload_fills) && (q->held != 0 || !budget_is_full(budget_of(s)))) {
        q->input_bytes = known * copies(s);
    } else if (known <= q->input_bytes || takes(s, more, false)) {
        q->input_bytes = known;
        q->beyond |= s->large.state == LARGE_ARRIVES;
    } else {
        q->input_bytes = arrived > RESP_READ_BYTES ? arrived : 0; /* any client has that buffer */
        park(s, more, false, false);
        return SESSION_BLOCKED;
    }
    return SESSION_IDLE;
}

/* Whether `bytes` more may stay beside the budget, even if that fills. */
static bool may_stay_beyond(const struct session *s, uint64_t bytes)
{
    return large_is_below_ceiling(&s->front->node->large, bytes + budget_free(budget_of(s), 0));
}

static void overdraft_lapse(struct session *s)
{
    bool expects = s->budget.resume != NULL || s->budget.granted;
    if (may_stay_beyond(s, expects ? metrics_read(&budget_of(s)->bytes[BUDGET_RESERVED]) : 0))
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
    if (q->copied && (s->wait == WAIT_PAUSE || state == SESSION_OUTPUT_FULL)) {
        q->input_bytes /= copies(s); /* no copies are made meanwhile */
        q->copied = false;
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
    struct budget *b = budget_of(s);
    if (list_linked(&q->link) && !q->overdraws && now_us - q->since_us >= LONG_WAIT_US)
        __atomic_store_n(&b->long_wait_us, now_us, __ATOMIC_RELAXED);
    if (likely(!q->active))
        return;
    if (session_state(s) == SESSION_IDLE && !q->copied && now_us - s->active_us > LAPSE_US)
        q->input_bytes = smaller(q->input_bytes, q->arrived_bytes); /* the rest may never come */
    /* While the budget is not tight, a reply of any length is made. */
    q->beyond |= q->held > q->input_bytes + budget_limit(b) / 2 && may_stay_beyond(s, q->held);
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

/* Drops a reply that has no room, and then sets ST_LIMIT. */
static void read_in_room(struct call *c)
{
    const struct budget *b = &c->node->large.budget;
    uint64_t room = budget_room(b), most = larger(room, budget_limit(b) / MEASURE_PART);
    struct reply *reply = c->reply;
    struct reply_mark mark = reply_mark(reply);
    struct call_counts counts = call_counts(c);
    uint64_t pending_max = reply->pending_max;
    reply->pending_max = reply_pending(reply) + most;
    timing_run(c);
    reply->pending_max = pending_max;
    if (c->status != 0 || c->parked ||
        (!reply->exceeded && (c->errors > 0 || reply->written - mark.written <= room)))
        return;
    c->front->budget_dropped_bytes =
        reply->exceeded ? larger(c->front->stats[c->command->id].reply_bytes, most + 1)
                        : reply->written - mark.written;
    reply_truncate(reply, mark);
    call_counts_undo(c, counts);
    c->status = ST_LIMIT;
}

/* Returns false if the read is dropped, with its events. */
static bool try_read(struct call *c)
{
    c->notices != NULL ? notices_run(c, read_in_room) : read_in_room(c);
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
    if (overdraws ||
        (c->key_count == 0 && c->command->does != DO_exec && !(c->command->flags & CMD_SCRIPT))) {
        dispatch_call(c);
    } else if (reads) {
        if (!try_read(c))
            return c->front->budget_dropped_bytes;
    } else if (stats->reply_bytes > (admitted ? budget_room(b) : b->small_bytes)) {
        if (!(c->command->flags & CMD_NODES) || !try_write(c, false))
            return stats->reply_bytes;
    } else if ((!roomy && stats->reply_bytes > budget_reply_bytes(b)) || !try_write(c, roomy)) {
        return budget_limit(b);
    }
    if (c->status == 0)
        command_stats_replied(stats, c->reply->written - start);
    return 0;
}
