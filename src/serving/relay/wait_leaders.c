#include "relay/wait_leaders.h"

#include <stdlib.h>

#include "base/mem.h"
#include "group/groups.h"
#include "node/timing.h"
#include "route/reach.h"
#include "route/route.h"
#include "route/wait_bytes.h"

struct sent {
    struct wait_call *call;
    struct wait *wait;
    struct route *route;
};

static void sent_free(struct sent *sent)
{
    route_free(sent->route);
    free(sent->wait);
    free(sent);
}

static void on_done(void *owner)
{
    struct sent *sent = owner;
    enum route_outcome outcome = route_outcome(sent->route, 0);
    /* After ROUTE_REHOMED there is no news, and the client waits again at its keys' partitions. */
    bool good =
        outcome == ROUTE_REHOMED ||
        (outcome == ROUTE_DONE && wait_bytes_take_news(route_result(sent->route, 0), sent->wait));
    sent->call->done(sent->call, good ? sent->wait : NULL);
    sent_free(sent);
}

static struct wait_terms terms_of(const struct front *f, const struct wait_call *call)
{
    uint64_t limit_us = timing_command_us(f->node) / 2;
    limit_us = limit_us < WAIT_LEADERS_US ? limit_us : WAIT_LEADERS_US;
    limit_us = limit_us < call->limit_us ? limit_us : call->limit_us;
    return (struct wait_terms){
        .client = f->reach->self * UINT64_C(0x9e3779b97f4a7c15) + call->client,
        .limit_ms = (uint32_t)((limit_us + 999) / 1000),
    };
}

static void send(struct front *f, struct wait_call *call, struct wait *w)
{
    struct sent *sent = call->transport = mem_alloc(sizeof(*sent));
    struct buffer *out;
    *sent = (struct sent){.call = call, .wait = w, .route = route_create(f)};
    route_sleeps(sent->route);
    route_add(sent->route, w->rows[0].key.partition, false, &out);
    wait_bytes_write(out, &f->reach->spaces, call->db, w, terms_of(f, call));
    route_added(sent->route);
    if (route_go(sent->route, on_done, sent))
        on_done(sent);
}

static void cancel(struct wait_call *call)
{
    sent_free(call->transport);
}

static uint32_t keyspace(const struct front *f, unsigned db)
{
    return f->reach->spaces.incarnation[db];
}

static uint64_t log_now_ms(struct front *f)
{
    struct groups *gs = f->node->groups[f->shard->id];
    return gs != NULL ? groups_logs_now_ms(gs) : f->shard->now_ms;
}

const struct wait_transport wait_leaders = {
    .send = send,
    .cancel = cancel,
    .keyspace = keyspace,
    .log_now_ms = log_now_ms,
};
