#include "route/nodes/pubsub_nodes.h"

#include "base/codec.h"
#include "cluster/state/cluster_state.h"
#include "command/pubsub/pubsub.h"
#include "group/groups.h"
#include "ring/map.h"
#include "route/nodes/census.h"
#include "route/nodes/pubsub_backlog.h"
#include "route/nodes/pubsub_idle.h"
#include "route/reach.h"
#include "wire/message.h"

#define FORMAT       1
#define RECORD_BYTES 9
/* Limits a body, so that it delays Raft's messages only briefly. A single published message may
 * exceed it. */
#define BODY_BYTES_MAX (512u << 10)
/* A frame costs both nodes as much as about ten messages. So after STREAM_TURNS publishing turns,
 * each within SOON_US of the last, further turns share frames. The counter goes up to twice that
 * number, and a pause halves it. */
#define STREAM_TURNS     16
#define SOON_US          200
#define GATHER_US        500
#define GATHER_BYTES_MAX (16u << 10)

static const struct ring_member *members_of(const struct reach *r, unsigned *ret_count)
{
    const struct ring_map *map = cluster_state_map(r->view->state);
    *ret_count = 0;
    return map == NULL ? NULL : ring_map_members(map, ret_count);
}

static const char *name_of(const struct reach *r, uint64_t node)
{
    const struct cluster_member *m = cluster_state_member(r->view->state, node);
    return m != NULL ? m->name : "?";
}

void pubsub_nodes_send(struct front *f, struct slice body, unsigned messages, bool idle)
{
    struct reach *r = f->reach;
    struct raft_message m = {
        .code = MESSAGE_PUBLISH,
        .group = f->shard->id,
        .publish = {.body = body},
    };
    unsigned count;
    const struct ring_member *members = members_of(r, &count);
    for (unsigned i = 0; i < count; i++) {
        if (members[i].id == r->self || reach_peer(r, members[i].id)->idle != idle)
            continue;
        if (reach_link(r, members[i].id) == 0) /* the lost link is logged elsewhere */
            metrics_add(&f->node->metrics[f->shard->id].pubsub_dropped, messages);
        else if (!groups_tell_behind(f->node->groups[f->shard->id], members[i].id, &m))
            pubsub_drop(f, messages, name_of(r, members[i].id));
    }
}

static void leave(struct front *f)
{
    struct reach *r = f->reach;
    unsigned count, idle = 0;
    const struct ring_member *members = members_of(r, &count);
    for (unsigned i = 0; i < count; i++)
        idle += members[i].id != r->self && pubsub_idle(f, members[i].id);
    pubsub_nodes_send(f, buffer_slice(&r->published), r->published_count, false);
    if (idle > 0)
        pubsub_idle_hold(f, buffer_slice(&r->published), r->published_count);
    r->published_count = 0;
    r->published_left_us = f->shard->now_us;
    reach_buffer_rest(&r->published);
}

void pubsub_nodes_add(struct front *f, uint8_t kind, struct slice channel, struct slice message)
{
    struct buffer *body = &f->reach->published;
    size_t more = RECORD_BYTES + channel.len + message.len;
    if (body->len > 0 && body->len + more > BODY_BYTES_MAX)
        leave(f);
    if (body->len == 0)
        buffer_append_u8(body, FORMAT);
    buffer_append_u8(body, kind);
    buffer_append_sized(body, channel);
    buffer_append_sized(body, message);
    f->reach->published_count++;
}

/* The timer only triggers a turn. */
static void on_timer(struct env_timer *timer)
{
}

void pubsub_nodes_turn_end(struct front *f)
{
    struct reach *r = f->reach;
    if (likely(r == NULL || r->published.len == 0))
        return;
    uint64_t now_us = f->shard->now_us, due_us = r->published_left_us + GATHER_US;
    if (now_us - r->published_us >= SOON_US)
        r->published_turns /= 2;
    else if (r->published_turns < 2 * STREAM_TURNS)
        r->published_turns++;
    r->published_us = now_us;
    if (r->published_turns < STREAM_TURNS || now_us >= due_us ||
        r->published.len > GATHER_BYTES_MAX || f->draining) {
        leave(f);
        return;
    }
    r->published_timer.fire = on_timer;
    if (!r->published_timer.armed)
        f->shard->env->ops->timer(f->shard->env, &r->published_timer, due_us);
}

void pubsub_nodes_free(struct reach *r)
{
    struct env *env = r->front->shard->env;
    if (r->published_timer.armed)
        env->ops->timer_cancel(env, &r->published_timer);
    buffer_free(&r->published);
}

/* Returns false if the message is malformed. */
static bool take_message(struct slice *left, uint8_t *ret_kind, struct slice *ret_channel,
                         struct slice *ret_message)
{
    *ret_kind = left->data[0];
    *left = slice_make(left->data + 1, left->len - 1);
    return (*ret_kind == TOPIC_CHANNEL || *ret_kind == TOPIC_SHARD) &&
           take_sized(left, ret_channel) && take_sized(left, ret_message) &&
           ret_channel->len <= CHANNEL_BYTES_MAX;
}

bool pubsub_nodes_next(struct front *f, struct slice *left)
{
    struct slice rest = *left, channel, message;
    uint8_t kind;
    if (!take_message(&rest, &kind, &channel, &message))
        rest.len = 0; /* malformed: discard the rest */
    else if (!pubsub_take(f, (enum topic_kind)kind, channel, message))
        return false;
    *left = rest;
    return true;
}

uint64_t pubsub_nodes_count(struct slice messages)
{
    struct slice channel, message;
    uint8_t kind;
    uint64_t count = 0;
    while (messages.len > 0 && take_message(&messages, &kind, &channel, &message))
        count++;
    return count;
}

void pubsub_nodes_take(struct front *f, uint64_t from, struct slice body)
{
    struct slice left = body;
    if (left.len > 0 && (left.data[0] == CENSUS_FORMAT_ASK || left.data[0] == CENSUS_FORMAT_ANSWER))
        census_message(f, from, body);
    else if (left.len > 0 && left.data[0] != FORMAT)
        pubsub_idle_message(f, from, body);
    if (left.len == 0 || left.data[0] != FORMAT)
        return;
    left = slice_make(left.data + 1, left.len - 1);
    while (left.len > 0 && !pubsub_backlog_any(f) && pubsub_nodes_next(f, &left))
        continue;
    if (left.len > 0)
        pubsub_backlog_add(f, left);
}
