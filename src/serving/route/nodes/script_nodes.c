#include "route/nodes/script_nodes.h"

#include <stdlib.h>

#include "base/mem.h"
#include "command/atomic/eval.h"
#include "command/pending.h"
#include "group/groups.h"
#include "route/nodes/survey.h"
#include "route/reach.h"
#include "wire/message.h"

struct asked { /* stored in call.state */
    struct survey survey;
    struct call *call;     /* NULL for script_nodes_seek(), which searches for `sha1` */
    struct list_node link; /* then in reach.scripts_sought */
    char sha1[EVAL_SHA1_BYTES];
    script_then *then;
    uint8_t known[]; /* SCRIPT EXISTS: a flag for each argument */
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

static void forget(struct call *c)
{
    survey_stop(&((struct asked *)c->state)->survey);
}

static void finish(struct survey *v)
{
    struct asked *a = container_of(v, struct asked, survey);
    struct call *c = a->call;
    if (c == NULL) {
        list_remove(&a->link);
        free(a);
        return;
    }
    a->then(c, a->known);
    call_resume(c);
}

static bool take(struct survey *v, struct slice body);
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

/* Initializes the survey, and returns its question. */
static struct raft_message ask_make(struct survey *v, struct front *f, enum script_ask ask,
                                    struct slice body)
{
    static const struct survey_ops ops = {.mute = SURVEY_MUTE_TELL, .take = take, .done = finish};
    survey_init(v, f, &ops);
    return (struct raft_message){
        .code = MESSAGE_SCRIPT_ASK,
        .group = f->shard->id,
        .script_ask = {.ask = ask, .id = v->id, .shard = (uint16_t)f->shard->id, .body = body},
    };
}

/* Asks the other members, and for a text also the other shards. Returns false if there is no answer
 * to wait for. */
static bool begin(struct asked *a, struct front *f, enum script_ask ask, struct slice body)
{
    struct raft_message m = ask_make(&a->survey, f, ask, body);
    if (ask != SCRIPT_ASK_KNOWN || body.len > 0)
        survey_send(&a->survey, &m);
    bool here = ask == SCRIPT_ASK_TEXT && f->node->shards > 1;
    if (here)
        survey_await_self(&a->survey);
    if (!survey_wait(&a->survey))
        return false;
    if (a->call != NULL)
        call_suspend(a->call, forget);
    else
        list_push_back(&f->reach->scripts_sought, &a->link);
    if (here)
        serve(f, f->reach->self, &m);
    return true;
}

void script_nodes(struct call *c, const uint8_t *known, script_then *then)
{
    BUFFER_AUTO struct buffer body = {0};
    enum script_ask ask = body_of(c, &body);
    if (c->pending == NULL) {
        struct survey v;
        struct raft_message m = ask_make(&v, c->front, ask, buffer_slice(&body));
        if (ask == SCRIPT_ASK_LOAD || ask == SCRIPT_ASK_FLUSH)
            survey_send(&v, &m);
        survey_stop(&v);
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
    if (!begin(a, c->front, ask, buffer_slice(&body)))
        then(c, a->known);
}

bool script_nodes_seeks(const struct front *f, struct slice sha1)
{
    list_foreach (node, &f->reach->scripts_sought) {
        const struct asked *a = list_entry(node, struct asked, link);
        if (slice_equal(slice_make(a->sha1, sizeof(a->sha1)), sha1))
            return true;
    }
    return false;
}

void script_nodes_seek(struct front *f, struct slice sha1)
{
    if (!is_sha1(sha1) || script_nodes_seeks(f, sha1))
        return;
    struct asked *a = mem_zalloc(sizeof(*a));
    memcpy(a->sha1, sha1.data, sizeof(a->sha1));
    if (!begin(a, f, SCRIPT_ASK_TEXT, sha1))
        free(a);
}

void script_nodes_free(struct reach *r)
{
    list_foreach_safe (node, spare, &r->scripts_sought) {
        struct asked *a = list_entry(node, struct asked, link);
        survey_stop(&a->survey);
        finish(&a->survey);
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

static bool take(struct survey *v, struct slice body)
{
    struct asked *a = container_of(v, struct asked, survey);
    const struct call *c = a->call;
    if (c != NULL && c->command->does == DO_script_exists) {
        known_add(a, body);
    } else if (body.len > 0 && body.data[0] != 0) {
        eval_text_keep(v->front, slice_make(body.data + 1, body.len - 1), false);
        return true;
    }
    return false;
}

/* --- the node that is asked --- */

static void answer(struct front *f, uint64_t from, uint64_t id, uint16_t shard, struct slice body)
{
    struct raft_message m = {
        .code = MESSAGE_SCRIPT_ANSWER, .group = shard, .script_answer = {.id = id, .body = body}};
    if (from == f->reach->self)
        survey_answer(f, from, id, body);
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
        survey_answer(f, from, m->script_answer.id, m->script_answer.body);
    else
        serve(f, from, m);
}
