#include "relay/publish_counts.h"

#include <stdlib.h>

#include "base/codec.h"
#include "base/mem.h"
#include "command/gather.h"
#include "command/pubsub/pubsub.h"
#include "route/nodes/census.h"

#define ITEMS_BYTES_MAX (64u << 10) /* then the question is sent */

struct counts {
    struct gather gather;
    struct survey survey;
    struct buffer items; /* of the question */
    struct buffer sums;  /* uint64_t, one for each command */
    uint32_t commands;
};

static bool on_answer(struct survey *v, struct slice answer)
{
    struct counts *x = container_of(v, struct counts, survey);
    census_add((void *)x->sums.data, x->commands, answer);
    return false;
}

static void on_done(struct survey *v)
{
    gather_back(&container_of(v, struct counts, survey)->gather);
}

static bool counts_send(struct gather *g)
{
    struct counts *x = container_of(g, struct counts, gather);
    return !census_ask(&x->survey, CENSUS_RECEIVERS, buffer_slice(&x->items));
}

static bool counts_reply(struct gather *g, const struct gather_command *command)
{
    const uint64_t *sums = (void *)container_of(g, struct counts, gather)->sums.data;
    reply_write_int(&g->session->reply, (int64_t)sums[command->item]);
    return true;
}

static void counts_end(struct gather *g)
{
    struct counts *x = container_of(g, struct counts, gather);
    survey_stop(&x->survey);
    buffer_free(&g->commands);
    buffer_free(&x->items);
    buffer_free(&x->sums);
    free(x);
}

static struct counts *counts_get(struct session *s)
{
    static const struct gather_ops gather_ops = {
        .send = counts_send, .reply = counts_reply, .end = counts_end};
    static const struct survey_ops survey_ops = {
        .mute = SURVEY_MUTE_PROBE, .take = on_answer, .done = on_done};
    if (s->gather != NULL) {
        CHECK(s->gather->ops == &gather_ops);
        return container_of(s->gather, struct counts, gather);
    }
    struct counts *x = mem_zalloc(sizeof(*x));
    gather_begin(&x->gather, &gather_ops, s);
    survey_init(&x->survey, s->front, &survey_ops);
    return x;
}

void publish_counts_add(struct call *c, enum topic_kind kind, int64_t receivers)
{
    struct counts *x = counts_get(c->session);
    buffer_append_u8(&x->items, (uint8_t)kind);
    buffer_append_sized(&x->items, call_arg(c, 1));
    buffer_append(&x->sums, &receivers, sizeof(receivers));
    gather_add(&x->gather, c, x->commands++);
    /* A subscribed publisher gets its next message between this reply and the next. */
    x->gather.full = x->items.len >= ITEMS_BYTES_MAX || c->session->subscribed;
}

bool publish_counts_admits(const struct call *c)
{
    enum command_does does = c->command->does;
    return (does == DO_publish || does == DO_spublish) && !pubsub_full(c->front);
}
