#include "route/nodes/census.h"

#include "base/codec.h"
#include "base/mem.h"
#include "command/pending.h"
#include "command/pubsub/pubsub.h"
#include "route/reach.h"
#include "wire/message.h"

struct census { /* stored in call.state */
    struct survey survey;
    struct call *call;
    census_then *then;
    struct buffer parts; /* if `failed`, the text of the error */
    bool failed;
    uint64_t sums[]; /* NUMSUB: one for each name */
};

bool census_ask(struct survey *v, uint8_t question, struct slice items)
{
    BUFFER_AUTO struct buffer body = {0};
    unsigned shard = v->front->shard->id;
    buffer_append_u8(&body, CENSUS_FORMAT_ASK);
    buffer_append_u64(&body, v->id);
    buffer_append_u16(&body, (uint16_t)shard);
    buffer_append_u8(&body, question);
    buffer_append_slice(&body, items);
    struct raft_message m = {
        .code = MESSAGE_PUBLISH, .group = shard, .publish = {.body = buffer_slice(&body)}};
    if (items.len > 0)
        survey_send(v, &m);
    return survey_wait(v);
}

/* --- a call that waits for the answers --- */

static struct census *census_create(struct call *c, const struct survey_ops *ops, size_t sums,
                                    census_then *then)
{
    struct census *x = mem_zalloc(sizeof(*x) + sums * sizeof(x->sums[0]));
    survey_init(&x->survey, c->front, ops);
    x->call = c;
    x->then = then;
    c->state = x;
    return x;
}

static void forget(struct call *c)
{
    struct census *x = c->state;
    survey_stop(&x->survey);
    buffer_free(&x->parts);
}

static void finish(struct survey *v)
{
    struct census *x = container_of(v, struct census, survey);
    struct call *c = x->call;
    const struct cluster_member *missing =
        cluster_state_member(c->front->reach->view->state, v->missing);
    if (x->failed)
        reply_error(c, "%.*s", (int)x->parts.len, (const char *)x->parts.data);
    else
        x->then(c, buffer_slice(&x->parts), missing != NULL ? missing->name : NULL);
    buffer_free(&x->parts);
    if (c->suspended)
        call_resume(c);
}

static void begin(struct census *x, uint8_t question, struct slice items)
{
    if (census_ask(&x->survey, question, items))
        call_suspend(x->call, forget);
    else
        finish(&x->survey);
}

/* --- PUBSUB NUMSUB --- */

static bool take_sums(struct survey *v, struct slice answer)
{
    struct census *x = container_of(v, struct census, survey);
    census_add(x->sums, (size_t)x->call->argc - 2, answer);
    return false;
}

static void reply_sums(struct call *c, struct slice parts, const char *missing)
{
    const struct census *x = c->state;
    reply_array(c, 2 * ((uint64_t)c->argc - 2));
    for (int i = 2; i < c->argc; i++) {
        reply_bulk(c, call_arg(c, i));
        reply_int(c, (int64_t)x->sums[i - 2]);
    }
}

void census_numsub(struct call *c, enum topic_kind kind)
{
    static const struct survey_ops ops = {.take = take_sums, .done = finish};
    BUFFER_AUTO struct buffer items = {0};
    struct census *x = census_create(c, &ops, (size_t)c->argc - 2, reply_sums);
    for (int i = 2; i < c->argc; i++) {
        x->sums[i - 2] = pubsub_subscribers(c->front, kind, call_arg(c, i));
        buffer_append_sized(&items, call_arg(c, i));
    }
    begin(x, (uint8_t)kind, buffer_slice(&items));
}

/* --- commands that each node runs --- */

static void fail(struct census *x, struct slice text)
{
    x->failed = true;
    buffer_clear(&x->parts);
    buffer_append_slice(&x->parts, text);
}

static bool take_part(struct survey *v, struct slice answer)
{
    struct census *x = container_of(v, struct census, survey);
    uint8_t type;
    if (!take_u8(&answer, &type))
        return false;
    if (x->parts.len + answer.len > CENSUS_PARTS_BYTES_MAX)
        fail(x, slice_str(CENSUS_TOO_LARGE_TEXT));
    else if (type == '+')
        buffer_append_slice(&x->parts, answer);
    else if (answer.len > 2)
        fail(x, slice_make(answer.data, answer.len - 2)); /* without CR LF */
    return x->failed;
}

void census_command(struct call *c, struct slice part, uint64_t client, census_then *then)
{
    static const struct survey_ops ops = {.take = take_part, .done = finish};
    static const struct survey_ops top_ops = {
        .mute = SURVEY_MUTE_TELL, .impatient = true, .take = take_part, .done = finish};
    BUFFER_AUTO struct buffer items = {0};
    for (int i = 0; i < c->argc; i++) {
        if (items.len + 4 + call_arg(c, i).len > CENSUS_COMMAND_BYTES_MAX) {
            reply_error(c, "ERR a command for all nodes has up to %u bytes",
                        CENSUS_COMMAND_BYTES_MAX);
            return;
        }
        buffer_append_sized(&items, call_arg(c, i));
    }
    struct census *x = census_create(c, c->command->does == DO_top ? &top_ops : &ops, 0, then);
    x->survey.client = client;
    buffer_append_slice(&x->parts, part);
    begin(x, CENSUS_COMMAND, buffer_slice(&items));
}
