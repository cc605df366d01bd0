#include "route/script_nodes.h"

#include <stdlib.h>

#include "base/mem.h"
#include "command/atomic/eval.h"
#include "command/pending.h"
#include "group/groups.h"
#include "node/timing.h"
#include "route/reach.h"
#include "wire/message.h"
#include "wire/version.h"

struct asked {             /* stored in call.state */
    struct list_node link; /* in reach.scripts_asked */
    struct front *front;
    struct call *call; /* NULL for script_nodes_seek(), which searches for `sha1` */
    char sha1[EVAL_SHA1_BYTES];
    struct env_timer timer;
    script_then *then;
    uint64_t id;
    struct buffer waiting; /* uint64_t: nodes that have not answered */
    uint8_t known[];       /* SCRIPT EXISTS: a flag for each argument */
};

struct served { /* an ask that needs all shards of this node */
    struct shard_hold hold;
    struct front *front;
    uint64_t from, id;
    uint16_t shard;
    enum script_ask ask;
    struct buffer body;
};

/* --- the node that asks --- */

static void stop(struct asked *a)
{
    struct env *env = a->front->shard->env;
    list_remove(&a->link);
    buffer_free(&a->waiting);
    if (a->timer.armed)
        env->ops->timer_cancel(env, &a->timer);
}

static void forget(struct call *c)
{
    stop(c->state);
}

static void finish(struct asked *a)
{
    struct call *c = a->call;
    stop(a);
    if (c == NULL) {
        free(a);
        return;
    }
    a->then(c, a->known);
    call_resume(c);
}

static unsigned waiting_count(const struct asked *a)
{
    return (unsigned)(a->waiting.len / sizeof(uint64_t));
}

static uint64_t *waiting_at(const struct asked *a, unsigned i)
{
    return &((uint64_t *)(void *)a->waiting.data)[i];
}

static void on_timer(struct env_timer *timer)
{
    struct asked *a = container_of(timer, struct asked, timer);
    for (unsigned i = 0; i < waiting_count(a); i++)
        reach_peer(a->front->reach, *waiting_at(a, i))->scripts_mute = true;
    finish(a);
}

static void serve(struct front *f, uint64_t from, const struct raft_message *m);

static bool is_sha1(struct slice name)
{
    return name.len == EVAL_SHA1_BYTES;
}

static enum script_ask body_of(const struct call *c, struct buffer *out)
{
    switch (c->command->does) {
    case DO_script_load:
        buffer_append_slice(out, c->argv[2]);
        return SCRIPT_ASK_LOAD;
    case DO_script_flush:
        return SCRIPT_ASK_FLUSH;
    case DO_script_exists:
        for (int i = 2; i < c->argc; i++)
            if (is_sha1(c->argv[i]))
                buffer_append_slice(out, c->argv[i]);
        return SCRIPT_ASK_KNOWN;
    default:
        buffer_append_slice(out, c->argv[1]);
        return SCRIPT_ASK_TEXT;
    }
}

/* Sends `m` to all connected members that support it. Unless `a` is NULL, records which ones to
 * wait for. */
static void ask_all(struct front *f, const struct raft_message *m, struct asked *a)
{
    struct reach *r = f->reach;
    const struct ring_map *map = cluster_state_map(r->view->state);
    unsigned count = 0;
    const struct ring_member *members = map != NULL ? ring_map_members(map, &count) : NULL;
    for (unsigned i = 0; i < count; i++) {
        uint64_t id = members[i].id;
        const struct cluster_member *member = cluster_state_member(r->view->state, id);
        if (id == r->self || member == NULL || reach_link(r, id) == 0 ||
            !(member->features >> WIRE_FEATURE_SCRIPTS & 1))
            continue;
        groups_tell(f->node->groups[f->shard->id], id, m);
        if (a != NULL && !reach_peer(r, id)->scripts_mute)
            buffer_append(&a->waiting, &id, sizeof(id));
    }
}

static struct raft_message ask_make(struct front *f, enum script_ask ask, struct slice body)
{
    return (struct raft_message){
        .code = MESSAGE_SCRIPT_ASK,
        .group = f->shard->id,
        .script_ask = {.ask = ask,
                       .id = ++f->reach->scripts_last,
                       .shard = (uint16_t)f->shard->id,
                       .body = body},
    };
}

/* Asks the other members, and for a text also the other shards. Returns false if there is no answer
 * to wait for. */
static bool begin(struct asked *a, struct front *f, const struct raft_message *m)
{
    struct reach *r = f->reach;
    struct env *env = f->shard->env;
    a->front = f;
    a->id = m->script_ask.id;
    a->timer.fire = on_timer;
    if (m->script_ask.ask != SCRIPT_ASK_KNOWN || m->script_ask.body.len > 0)
        ask_all(f, m, a);
    bool here = m->script_ask.ask == SCRIPT_ASK_TEXT && f->node->shards > 1;
    if (here)
        buffer_append(&a->waiting, &r->self, sizeof(r->self));
    if (waiting_count(a) == 0)
        return false;
    list_push_back(&r->scripts_asked, &a->link);
    env->ops->timer(env, &a->timer, front_now_us(f) + timing_wait_us(f->node, SCRIPT_WAIT_US));
    if (a->call != NULL)
        call_suspend(a->call, forget);
    if (here)
        serve(f, r->self, m);
    return true;
}

void script_nodes(struct call *c, const uint8_t *known, script_then *then)
{
    BUFFER_AUTO struct buffer body = {0};
    enum script_ask ask = body_of(c, &body);
    struct raft_message m = ask_make(c->front, ask, buffer_slice(&body));
    if (c->pending == NULL) {
        if (ask == SCRIPT_ASK_LOAD || ask == SCRIPT_ASK_FLUSH)
            ask_all(c->front, &m, NULL);
        then(c, known);
        return;
    }
    unsigned names = ask == SCRIPT_ASK_KNOWN ? (unsigned)c->argc - 2 : 0;
    struct asked *a = mem_zalloc(sizeof(*a) + names);
    if (names > 0)
        memcpy(a->known, known, names);
    c->state = a;
    a->call = c;
    a->then = then;
    if (!begin(a, c->front, &m))
        then(c, a->known);
}

bool script_nodes_seeks(const struct front *f, struct slice sha1)
{
    list_foreach (node, &f->reach->scripts_asked) {
        const struct asked *a = list_entry(node, struct asked, link);
        if (a->call == NULL && slice_equal(slice_make(a->sha1, sizeof(a->sha1)), sha1))
            return true;
    }
    return false;
}

void script_nodes_seek(struct front *f, struct slice sha1)
{
    if (!is_sha1(sha1) || script_nodes_seeks(f, sha1))
        return;
    struct raft_message m = ask_make(f, SCRIPT_ASK_TEXT, sha1);
    struct asked *a = mem_zalloc(sizeof(*a));
    memcpy(a->sha1, sha1.data, sizeof(a->sha1));
    if (!begin(a, f, &m))
        free(a);
}

void script_nodes_free(struct reach *r)
{
    list_foreach_safe (node, spare, &r->scripts_asked) {
        struct asked *a = list_entry(node, struct asked, link);
        if (a->call == NULL)
            finish(a);
    }
}

/* The answer has a byte for each argument with the length of a SHA-1. */
static void known_add(struct asked *a, struct slice body)
{
    const struct call *c = a->call;
    size_t at = 0;
    for (int i = 2; i < c->argc && at < body.len; i++)
        if (is_sha1(c->argv[i]))
            a->known[i - 2] |= body.data[at++] != 0;
}

/* Records an answer. Returns true if no more answers are needed. */
static bool take(struct asked *a, uint64_t from, struct slice body)
{
    const struct call *c = a->call;
    for (unsigned i = waiting_count(a); i-- > 0;) {
        if (*waiting_at(a, i) != from)
            continue;
        *waiting_at(a, i) = *waiting_at(a, waiting_count(a) - 1);
        a->waiting.len -= sizeof(uint64_t);
    }
    if (c != NULL && c->command->does == DO_script_exists) {
        known_add(a, body);
    } else if (body.len > 0 && body.data[0] != 0) {
        eval_text_keep(a->front, slice_make(body.data + 1, body.len - 1), false);
        return true;
    }
    return waiting_count(a) == 0;
}

static void on_answer(struct front *f, uint64_t from, uint64_t id, struct slice body)
{
    reach_peer(f->reach, from)->scripts_mute = false;
    list_foreach (node, &f->reach->scripts_asked) {
        struct asked *a = list_entry(node, struct asked, link);
        if (a->id != id)
            continue;
        if (take(a, from, body))
            finish(a);
        return;
    }
}

/* --- the node that is asked --- */

static void answer(struct front *f, uint64_t from, uint64_t id, uint16_t shard, struct slice body)
{
    struct raft_message m = {
        .code = MESSAGE_SCRIPT_ANSWER, .group = shard, .script_answer = {.id = id, .body = body}};
    if (from == f->reach->self)
        on_answer(f, from, id, body);
    else
        groups_tell(f->node->groups[f->shard->id], from, &m);
}

static void carry_out(struct front *f, enum script_ask ask, struct slice body, struct buffer *out)
{
    struct slice text;
    switch (ask) {
    case SCRIPT_ASK_TEXT:
        text = eval_text_find(f, body);
        buffer_append_u8(out, text.data != NULL);
        if (text.data != NULL)
            buffer_append_slice(out, text);
        break;
    case SCRIPT_ASK_KNOWN:
        for (size_t at = 0; at + EVAL_SHA1_BYTES <= body.len; at += EVAL_SHA1_BYTES) {
            text = eval_text_find(f, slice_make(body.data + at, EVAL_SHA1_BYTES));
            buffer_append_u8(out, text.data != NULL);
        }
        break;
    case SCRIPT_ASK_LOAD:
        eval_text_keep(f, body, true);
        break;
    case SCRIPT_ASK_FLUSH:
        eval_texts_drop(f);
        break;
    }
}

static void on_held(struct shard_hold *hold)
{
    struct served *v = container_of(hold, struct served, hold);
    BUFFER_AUTO struct buffer out = {0};
    carry_out(v->front, v->ask, buffer_slice(&v->body), &out);
    answer(v->front, v->from, v->id, v->shard, buffer_slice(&out));
    shard_release(hold);
    buffer_free(&v->body);
    free(v);
}

/* Holds all shards for the request, except for SCRIPT_ASK_LOAD: only this shard stores the text. */
static void serve(struct front *f, uint64_t from, const struct raft_message *m)
{
    const unsigned shards = f->node->shards;
    struct served *v = mem_zalloc(sizeof(*v));
    *v = (struct served){
        .hold = {.ready = on_held},
        .front = f,
        .from = from,
        .id = m->script_ask.id,
        .shard = m->script_ask.shard,
        .ask = (enum script_ask)m->script_ask.ask,
    };
    buffer_append_slice(&v->body, m->script_ask.body);
    list_node_init(&v->hold.link);
    uint64_t all = shards == 64 ? UINT64_MAX : (UINT64_C(1) << shards) - 1;
    shard_acquire(f->shard, &v->hold,
                  v->ask == SCRIPT_ASK_LOAD ? UINT64_C(1) << f->shard->id : all);
}

void script_nodes_message(struct front *f, uint64_t from, const struct raft_message *m)
{
    if (f->reach == NULL)
        return;
    if (m->code == MESSAGE_SCRIPT_ANSWER)
        on_answer(f, from, m->script_answer.id, m->script_answer.body);
    else
        serve(f, from, m);
}
