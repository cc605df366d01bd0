#include "route/nodes/survey.h"

#include "command/client_id.h"
#include "group/groups.h"
#include "node/timing.h"
#include "route/excuse.h"
#include "route/reach.h"

#define CHECK_US 100000 /* between two checks of the links, and two probes of a mute member */

struct asked {
    uint64_t node; /* 0: it has answered */
    uint32_t link;
    bool awaited;
};

static struct asked *asked_at(const struct survey *v, size_t i) /* NULL behind the last */
{
    struct asked *all = (void *)v->asked.data;
    return i < v->asked.len / sizeof(*all) ? &all[i] : NULL;
}

static bool awaits_any(const struct survey *v)
{
    const struct asked *a;
    for (size_t i = 0; (a = asked_at(v, i)) != NULL; i++)
        if (a->awaited)
            return true;
    return false;
}

static void finish(struct survey *v)
{
    survey_stop(v);
    v->ops->done(v);
}

static bool may_answer(const struct survey *v, const struct asked *a, uint64_t now_us)
{
    const struct reach *r = v->front->reach;
    return reach_link(r, a->node) == a->link &&
           (now_us < v->due_us || excuse_shard(r, a->node, BUSY_ANY, v->due_us, REACH_SILENT_US));
}

static void on_timer(struct env_timer *timer)
{
    struct survey *v = container_of(timer, struct survey, timer);
    struct reach *r = v->front->reach;
    struct env *env = v->front->shard->env;
    uint64_t now_us = front_now_us(v->front);
    struct asked *a;
    for (size_t i = 0; (a = asked_at(v, i)) != NULL; i++) {
        if (!a->awaited || may_answer(v, a, now_us))
            continue;
        struct reach_peer *p = reach_peer(r, a->node);
        p->survey_mute_link = a->link;
        p->survey_mute_us = now_us;
        a->awaited = false;
        v->missing = a->node;
    }
    if (awaits_any(v))
        env->ops->timer(env, timer, now_us + CHECK_US);
    else
        finish(v);
}

void survey_init(struct survey *v, struct front *f, const struct survey_ops *ops)
{
    *v = (struct survey){
        .ops = ops, .front = f, .id = ++f->reach->survey_last, .timer.fire = on_timer};
}

static void ask(struct survey *v, uint64_t node, uint32_t link, const struct raft_message *question)
{
    struct front *f = v->front;
    struct reach_peer *p = reach_peer(f->reach, node);
    struct asked a = {.node = node, .link = link, .awaited = true};
    uint64_t now_us = f->shard->now_us;
    if (v->ops->mute != SURVEY_MUTE_AWAIT && p->survey_mute_link == link &&
        now_us < p->survey_mute_us + SURVEY_MUTE_US) {
        if (v->ops->mute == SURVEY_MUTE_PROBE && now_us < p->survey_mute_us + CHECK_US)
            return;
        p->survey_mute_us = now_us;
        a.awaited = false;
    }
    groups_tell(f->node->groups[f->shard->id], node, question);
    buffer_append(&v->asked, &a, sizeof(a));
}

void survey_send(struct survey *v, const struct raft_message *question)
{
    const struct reach *r = v->front->reach;
    const struct ring_map *map = cluster_state_map(r->view->state);
    unsigned count = 0;
    const struct ring_member *members = map != NULL ? ring_map_members(map, &count) : NULL;
    for (unsigned i = 0; i < count; i++) {
        uint64_t node = members[i].id;
        uint32_t link = node != r->self ? reach_link(r, node) : 0;
        if (link == 0 || (v->node != 0 && v->node != node) ||
            (v->client != 0 && !client_id_is_of(v->client, node)))
            continue;
        ask(v, node, link, question);
    }
}

void survey_await_self(struct survey *v)
{
    const struct reach *r = v->front->reach;
    struct asked a = {.node = r->self, .link = reach_link(r, r->self), .awaited = true};
    buffer_append(&v->asked, &a, sizeof(a));
}

bool survey_wait(struct survey *v)
{
    struct front *f = v->front;
    if (!awaits_any(v)) {
        survey_stop(v);
        return false;
    }
    uint64_t now_us = front_now_us(f);
    v->due_us =
        now_us + (v->ops->impatient ? SURVEY_WAIT_US : timing_wait_us(f->node, SURVEY_WAIT_US));
    map64_put(f->reach->surveys, v->id, v);
    f->shard->env->ops->timer(f->shard->env, &v->timer, now_us + CHECK_US);
    return true;
}

void survey_stop(struct survey *v)
{
    struct env *env = v->front->shard->env;
    map64_remove(v->front->reach->surveys, v->id);
    buffer_free(&v->asked);
    if (v->timer.armed)
        env->ops->timer_cancel(env, &v->timer);
}

void survey_answer(struct front *f, uint64_t from, uint64_t id, struct slice answer)
{
    if (f->reach == NULL)
        return;
    reach_peer(f->reach, from)->survey_mute_link = 0;
    struct survey *v = map64_get(f->reach->surveys, id);
    struct asked *a;
    for (size_t i = 0; v != NULL && (a = asked_at(v, i)) != NULL; i++) {
        if (a->node != from)
            continue;
        *a = (struct asked){0};
        if (v->ops->take(v, answer) || !awaits_any(v))
            finish(v);
        return;
    }
}
