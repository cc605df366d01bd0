#include "route/nodes/pubsub_backlog.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "command/pubsub/pubsub.h"
#include "node/shares.h"
#include "route/nodes/pubsub_nodes.h"
#include "route/reach.h"

#define CLOCK_EACH 64  /* messages between two clock reads */
#define RETRY_US   500 /* delay when the subscribers' queues are full */

struct piece {
    struct piece *next;
    size_t len, at; /* the messages before `at` are delivered */
    uint8_t bytes[];
};

struct pubsub_backlog {
    struct piece *first, *last;
    uint64_t bytes;
    struct env_timer timer; /* triggers another turn */
};

bool pubsub_backlog_any(const struct front *f)
{
    return f->reach != NULL && f->reach->backlog != NULL && f->reach->backlog->first != NULL;
}

static void on_timer(struct env_timer *timer)
{
}

static void soon(struct front *f, uint64_t us)
{
    struct env_timer *timer = &f->reach->backlog->timer;
    timer->fire = on_timer;
    if (!timer->armed)
        f->shard->env->ops->timer(f->shard->env, timer, front_now_us(f) + us);
}

void pubsub_backlog_add(struct front *f, struct slice messages)
{
    struct reach *r = f->reach;
    uint64_t bytes = sizeof(struct piece) + messages.len;
    if (r != NULL && r->backlog == NULL)
        r->backlog = mem_zalloc(sizeof(*r->backlog));
    struct pubsub_backlog *b = r != NULL ? r->backlog : NULL; /* NULL right after joining */
    bool given = f->settings->source[CONFIG_INDEX_pubsub_peer_bytes] != FROM_DEFAULT;
    uint64_t two_peers = given ? 2 * (uint64_t)f->settings->pubsub_peer_bytes : 0;
    if (b == NULL ||
        (b->bytes > shares_limit(f->node, SHARE_PUBSUB_BACKLOG) && b->bytes > two_peers)) {
        pubsub_drop(f, pubsub_nodes_count(messages), PUBSUB_HERE);
        return;
    }
    struct piece *piece = mem_alloc(bytes);
    *piece = (struct piece){.len = messages.len};
    memcpy(piece->bytes, messages.data, messages.len);
    if (b->first == NULL)
        b->first = piece;
    else
        b->last->next = piece;
    b->last = piece;
    b->bytes += bytes;
    soon(f, 0);
}

static void first_free(struct pubsub_backlog *b)
{
    struct piece *piece = b->first;
    b->first = piece->next;
    b->bytes -= sizeof(*piece) + piece->len;
    free(piece);
}

/* Delivers messages until end_us. Returns false if the subscribers' queues are full. */
static bool take(struct front *f, struct pubsub_backlog *b, uint64_t end_us)
{
    for (unsigned done = 1; b->first != NULL; done++) {
        struct piece *piece = b->first;
        struct slice left = slice_make(piece->bytes + piece->at, piece->len - piece->at);
        if (!pubsub_nodes_next(f, &left))
            return false;
        piece->at = piece->len - left.len;
        if (left.len == 0)
            first_free(b);
        if (done % CLOCK_EACH == 0 && front_now_us(f) >= end_us)
            break;
    }
    return true;
}

void pubsub_backlog_turn_end(struct front *f)
{
    if (likely(!pubsub_backlog_any(f)))
        return;
    bool room = take(f, f->reach->backlog, front_now_us(f) + PUBSUB_SLICE_US);
    soon(f, room ? 0 : RETRY_US); /* the next turn sends what this one has queued */
}

void pubsub_backlog_free(struct reach *r)
{
    struct pubsub_backlog *b = r->backlog;
    struct env *env = r->front->shard->env;
    if (b == NULL)
        return;
    if (b->timer.armed)
        env->ops->timer_cancel(env, &b->timer);
    while (b->first != NULL)
        first_free(b);
    free(b);
    r->backlog = NULL;
}
