#include "route/pubsub_numsub.h"

#include "base/mem.h"
#include "command/pending.h"
#include "command/pubsub/pubsub.h"
#include "group/groups.h"
#include "node/timing.h"
#include "route/reach.h"
#include "wire/message.h"

#define ASK_HEAD_BYTES    12
#define ANSWER_HEAD_BYTES 9

struct asked {             /* stored in call.state */
    struct list_node link; /* in reach.numsubs */
    struct call *call;
    struct env_timer timer;
    uint64_t id;
    unsigned waiting; /* nodes that have not answered */
    uint64_t counts[];
};

static unsigned names_of(const struct call *c)
{
    return (unsigned)c->argc - 2;
}

static void reply(struct call *c)
{
    const struct asked *a = c->state;
    reply_array(c, 2 * (uint64_t)names_of(c));
    for (unsigned i = 0; i < names_of(c); i++) {
        reply_bulk(c, call_arg(c, (int)i + 2));
        reply_int(c, (int64_t)a->counts[i]);
    }
}

static void forget(struct call *c)
{
    struct asked *a = c->state;
    struct env *env = c->shard->env;
    list_remove(&a->link);
    if (a->timer.armed)
        env->ops->timer_cancel(env, &a->timer);
}

static void finish(struct asked *a)
{
    struct call *c = a->call;
    forget(c);
    reply(c);
    call_resume(c);
}

static void on_timer(struct env_timer *timer)
{
    finish(container_of(timer, struct asked, timer));
}

static void ask(struct call *c, enum topic_kind kind, struct asked *a)
{
    struct front *f = c->front;
    struct reach *r = f->reach;
    BUFFER_AUTO struct buffer body = {0};
    const struct ring_map *map = cluster_state_map(r->view->state);
    unsigned count = 0;
    const struct ring_member *members = map != NULL ? ring_map_members(map, &count) : NULL;
    buffer_append_u8(&body, NUMSUB_FORMAT_ASK);
    buffer_append_u64(&body, a->id);
    buffer_append_u16(&body, (uint16_t)f->shard->id);
    buffer_append_u8(&body, (uint8_t)kind);
    for (int i = 2; i < c->argc; i++) {
        buffer_append_u32(&body, (uint32_t)call_arg(c, i).len);
        buffer_append_slice(&body, call_arg(c, i));
    }
    struct raft_message m = {
        .code = MESSAGE_PUBLISH, .group = f->shard->id, .publish = {.body = buffer_slice(&body)}};
    for (unsigned i = 0; i < count; i++) {
        if (members[i].id == r->self || reach_link(r, members[i].id) == 0)
            continue;
        groups_tell(f->node->groups[f->shard->id], members[i].id, &m);
        a->waiting++;
    }
}

void pubsub_numsub(struct call *c, enum topic_kind kind)
{
    struct reach *r = c->front->reach;
    struct env *env = c->shard->env;
    struct asked *a = mem_zalloc(sizeof(*a) + names_of(c) * sizeof(a->counts[0]));
    c->state = a;
    a->call = c;
    a->id = ++r->numsub_last;
    a->timer.fire = on_timer;
    for (unsigned i = 0; i < names_of(c); i++)
        a->counts[i] = pubsub_subscribers(c->front, kind, call_arg(c, (int)i + 2));
    if (names_of(c) > 0)
        ask(c, kind, a);
    if (a->waiting == 0) {
        reply(c);
        return;
    }
    list_push_back(&r->numsubs, &a->link);
    env->ops->timer(env, &a->timer,
                    front_now_us(c->front) + timing_wait_us(c->front->node, NUMSUB_WAIT_US));
    call_suspend(c, forget);
}

static void on_ask(struct front *f, uint64_t from, struct slice body)
{
    BUFFER_AUTO struct buffer answer = {0};
    if (body.len < ASK_HEAD_BYTES)
        return;
    uint8_t kind = body.data[11];
    if (kind >= TOPIC_KINDS)
        return;
    buffer_append_u8(&answer, NUMSUB_FORMAT_ANSWER);
    buffer_append(&answer, body.data + 1, 8);
    for (size_t at = ASK_HEAD_BYTES; at < body.len;) {
        uint32_t len = body.len - at < 4 ? 0 : bytes_get_u32(body.data + at);
        if (body.len - at < 4 || body.len - at - 4 < len)
            return;
        struct slice name = slice_make(body.data + at + 4, len);
        buffer_append_u32(&answer, (uint32_t)pubsub_subscribers(f, (enum topic_kind)kind, name));
        at += 4 + len;
    }
    struct raft_message m = {
        .code = MESSAGE_PUBLISH,
        .group = bytes_get_u16(body.data + 9),
        .publish = {.body = buffer_slice(&answer)},
    };
    groups_tell(f->node->groups[f->shard->id], from, &m);
}

static void on_answer(struct front *f, struct slice body)
{
    if (f->reach == NULL || body.len < ANSWER_HEAD_BYTES)
        return;
    uint64_t id = bytes_get_u64(body.data + 1);
    list_foreach (node, &f->reach->numsubs) {
        struct asked *a = list_entry(node, struct asked, link);
        if (a->id != id)
            continue;
        unsigned count = names_of(a->call);
        for (unsigned i = 0; body.len == ANSWER_HEAD_BYTES + 4 * (size_t)count && i < count; i++)
            a->counts[i] += bytes_get_u32(body.data + ANSWER_HEAD_BYTES + 4 * (size_t)i);
        if (--a->waiting == 0)
            finish(a);
        return;
    }
}

void pubsub_numsub_message(struct front *f, uint64_t from, struct slice body)
{
    if (body.data[0] == NUMSUB_FORMAT_ASK)
        on_ask(f, from, body);
    else
        on_answer(f, body);
}
