#include "route/nodes/pubsub_idle.h"

#include "command/pubsub/pubsub.h"
#include "group/groups.h"
#include "route/nodes/pubsub_nodes.h"
#include "route/reach.h"
#include "wire/message.h"

#define ASK_US         100000  /* minimum time between two queries to a member */
#define ASK_TURNS      16      /* minimum turns with messages between two queries */
#define STATE_US       1000000 /* how long a member's answer is valid */
#define HELD_BYTES_MAX (64u << 10)

static void held_send(struct front *f)
{
    struct reach *r = f->reach;
    if (r->held.len > 0)
        pubsub_nodes_send(f, buffer_slice(&r->held), r->held_count, true);
    r->held_count = 0;
    reach_buffer_rest(&r->held);
}

static void on_timer(struct env_timer *timer)
{
    held_send(container_of(timer, struct reach, held_timer)->front);
}

static void set_idle(struct front *f, struct reach_peer *p, bool idle)
{
    if (p->idle != idle)
        held_send(f);
    p->idle = idle;
}

static void tell(struct front *f, uint64_t node, uint32_t shard, struct slice body)
{
    struct raft_message m = {.code = MESSAGE_PUBLISH, .group = shard, .publish = {.body = body}};
    groups_tell_behind(f->node->groups[f->shard->id], node, &m);
}

bool pubsub_idle(struct front *f, uint64_t node)
{
    struct reach_peer *p = reach_peer(f->reach, node);
    uint64_t now_us = f->shard->now_us;
    if (p->idle && now_us - p->idle_said_us > STATE_US)
        set_idle(f, p, false);
    if (++p->idle_turns >= ASK_TURNS && now_us - p->idle_asked_us >= ASK_US) {
        const uint8_t ask[3] = {PUBSUB_FORMAT_ASK, (uint8_t)f->shard->id, 0};
        _Static_assert(NODE_SHARDS_MAX <= 256, "one byte has it");
        p->idle_turns = 0;
        p->idle_asked_us = now_us;
        tell(f, node, f->shard->id, slice_make(ask, sizeof(ask)));
    }
    return p->idle;
}

void pubsub_idle_hold(struct front *f, struct slice body, unsigned count)
{
    struct reach *r = f->reach;
    struct env *env = f->shard->env;
    if (r->held.len == 0)
        buffer_append_u8(&r->held, body.data[0]);
    buffer_append(&r->held, body.data + 1, body.len - 1);
    r->held_count += count;
    r->held_timer.fire = on_timer;
    if (r->held.len > HELD_BYTES_MAX)
        held_send(f);
    else if (!r->held_timer.armed)
        env->ops->timer(env, &r->held_timer, f->shard->now_us + PUBSUB_HELD_US);
}

void pubsub_idle_message(struct front *f, uint64_t from, struct slice body)
{
    if (body.data[0] == PUBSUB_FORMAT_ASK && body.len == 3) {
        const uint8_t state[2] = {PUBSUB_FORMAT_STATE, pubsub_subscriptions(f) > 0};
        tell(f, from, bytes_get_u16(body.data + 1), slice_make(state, sizeof(state)));
    } else if (body.data[0] == PUBSUB_FORMAT_STATE && body.len == 2 && f->reach != NULL) {
        struct reach_peer *p = reach_peer(f->reach, from);
        p->idle_said_us = f->shard->now_us;
        set_idle(f, p, body.data[1] == 0);
    }
}

void pubsub_idle_free(struct reach *r)
{
    struct env *env = r->front->shard->env;
    if (r->held_timer.armed)
        env->ops->timer_cancel(env, &r->held_timer);
    buffer_free(&r->held);
}
