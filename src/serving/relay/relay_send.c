/* Sends what a relay has gathered. Requests take another route if their transaction gave way to a
 * lane, or if their keyspace has spread meanwhile. */
#include "command/blocking/blocking.h"
#include "command/token.h"
#include "command/tracking/tracker.h"
#include "command/unconfirmed.h"
#include "node/timing.h"
#include "relay/relay_multi.h"
#include "relay/relay_private.h"
#include "relay/relay_txns.h"
#include "route/reshard/recall.h"
#include "route/reshard/reroute.h"

/* The request's keys are no longer in the partitions that were noted for the session's token. */
static void touch_new_layout(struct session *s, struct slice request)
{
    struct machine_opened o;
    CHECK(machine_bytes_open(request, &o)); /* this node encoded it */
    session_touch_all(s, o.dbs);
}

static bool is_uncertain(const struct relay *y)
{
    if (y->txn != NULL)
        return txn_outcome(y->txn) == TXN_FAILED;
    for (unsigned i = 0; i < route_count(y->route); i++)
        if (route_outcome(y->route, i) == ROUTE_UNCERTAIN)
            return true;
    return false;
}

static void answered(struct relay *y)
{
    struct gather *g = &y->gather;
    uint64_t now_us = front_now_us(g->front);
    const struct gather_command *commands = (const struct gather_command *)g->commands.data;
    if (likely(y->txns == NULL)) /* else each is timed with its reply */
        relay_timed(y, commands, g->commands.len / sizeof(*commands), now_us);
    if (unlikely(g->session->caller.writer != 0) && is_uncertain(y))
        tracker_write_uncertain(g->session);
    if (unlikely(y->scripts > 0))
        relay_scripts_took(y, now_us - y->begin_us);
    else if (unlikely(y->execs > 0))
        relay_multi_took(y, now_us - y->begin_us);
}

static void on_done(void *owner);

/* The relay's unsent route, or the questions that must precede it. */
static struct route *first_route(struct relay *y)
{
    if (unlikely(y->numbered) && (y->recall = recall_questions(y->route)) != NULL)
        return y->recall;
    return y->route;
}

static bool go(struct relay *y, struct route *r)
{
    if (likely(r == y->route))
        route_may_pause(r, y->gather.session->budget.overdraws);
    if (unlikely(y->gather.session->block != NULL) && blocking_is_endless(y->gather.session))
        route_patient(r);
    return route_go(r, on_done, y);
}

/* What was sent last is over. Returns the route that has to follow it, or NULL. */
static struct route *next_route(struct relay *y)
{
    struct session *s = y->gather.session;
    if (unlikely(y->recall != NULL)) {
        recall_take(y->route, y->recall);
        route_free(y->recall);
        y->recall = NULL;
        return y->route;
    }
    enum txn_outcome outcome = y->txn != NULL ? txn_outcome(y->txn) : TXN_DONE;
    if (y->txn != NULL && unlikely(txn_rehomed(y->txn)))
        touch_new_layout(s, txn_command(y->txn));
    if (unlikely(outcome == TXN_YIELDED || outcome == TXN_CONTENDED)) {
        bool writes = !txn_is_read(y->txn); /* a read may be past its first deadline (txn_peek.c) */
        if (outcome == TXN_CONTENDED)
            relay_set_contended(s);
        (outcome == TXN_YIELDED ? relay_script_to_lane : relay_txns_to_lane)(y);
        if (writes)
            route_hurries(y->route, y->begin_us + timing_command_us(y->gather.front->node));
        return first_route(y);
    }
    if (likely(!reroute_needed(y->route)))
        return NULL;
    touch_new_layout(s, route_command(y->route, 0)); /* all items are of one keyspace */
    y->route = reroute(y->route, s->token);
    y->numbered = true; /* the try of a blocking command may have become a repeat */
    return first_route(y);
}

/* Whether there are replies to be taken: all, or those before the route paused. */
static bool is_answered(struct relay *y)
{
    for (struct route *r; !(y->paused = route_is_paused(y->route)) && (r = next_route(y)) != NULL;)
        if (!go(y, r))
            return false;
    if (likely(!y->paused))
        answered(y);
    return true;
}

static void on_done(void *owner)
{
    struct relay *y = owner;
    if (is_answered(y))
        gather_back(&y->gather);
}

bool relay_send(struct gather *g)
{
    struct relay *y = container_of(g, struct relay, gather);
    if (likely(y->txns == NULL))
        y->begin_us = front_now_us(g->front);
    else if (!relay_txns_attempt(y))
        return true;
    uint64_t bytes = y->expected_bytes + (y->txn != NULL ? txn_expected_bytes(g->front) : 0);
    if (unlikely(bytes > g->front->node->large.budget.small_bytes))
        session_budget_reserve(g->session, bytes);
    if (unlikely(y->flags & CMD_PUSH))
        relay_mark_pushes(y);
    if (unlikely(g->session->unconfirmed_us != 0) && y->txn == NULL)
        route_hurries(y->route, unconfirmed_take_due_us(g->session));
    bool over = y->txn != NULL ? txn_go(y->txn, on_done, y) : go(y, first_route(y));
    return over && is_answered(y);
}

void relay_resume(struct gather *g)
{
    struct relay *y = container_of(g, struct relay, gather);
    if (y->txns != NULL && !y->paused) {
        if (!relay_txns_wait(y) && relay_send(g))
            gather_back(g);
        return;
    }
    route_may_pause(y->route, g->session->budget.overdraws);
    if (route_resume(y->route, y->needed))
        on_done(y);
}
