/* Answers the questions of route/nodes/census.h. A malformed question gets no answer. */
#include <stdlib.h>

#include "base/codec.h"
#include "base/mem.h"
#include "command/front_state.h"
#include "command/pubsub/pubsub.h"
#include "group/groups.h"
#include "route/nodes/census.h"
#include "wire/message.h"

struct asker {
    struct front *front;
    uint64_t node, id;
    uint16_t shard;
};

struct served { /* a command, while it waits for its shards */
    struct shard_hold hold;
    struct asker asker;
    const struct command *command;
    struct buffer items;
    struct buffer argv; /* struct slice, into `items` */
    int argc;
};

static void answer(const struct asker *to, struct slice bytes)
{
    BUFFER_AUTO struct buffer body = {0};
    buffer_append_u8(&body, CENSUS_FORMAT_ANSWER);
    buffer_append_u64(&body, to->id);
    buffer_append_slice(&body, bytes);
    struct raft_message m = {
        .code = MESSAGE_PUBLISH, .group = to->shard, .publish = {.body = buffer_slice(&body)}};
    groups_tell(to->front->node->groups[to->front->shard->id], to->node, &m);
}

static void serve_counts(const struct asker *asker, uint8_t question, struct slice items)
{
    BUFFER_AUTO struct buffer counts = {0};
    bool receivers = question == CENSUS_RECEIVERS;
    while (items.len > 0) {
        uint8_t kind = question;
        struct slice name;
        if ((receivers && !take_u8(&items, &kind)) || kind >= TOPIC_KINDS ||
            !take_sized(&items, &name) || (receivers && name.len > CHANNEL_BYTES_MAX))
            return;
        uint64_t count = receivers ? pubsub_audience(asker->front, kind, name)
                                   : pubsub_subscribers(asker->front, kind, name);
        buffer_append_u32(&counts, (uint32_t)count);
    }
    answer(asker, buffer_slice(&counts));
}

static void served_free(struct served *v)
{
    buffer_free(&v->items);
    buffer_free(&v->argv);
    free(v);
}

static void on_held(struct shard_hold *hold)
{
    struct served *v = container_of(hold, struct served, hold);
    struct front *f = v->asker.front;
    BUFFER_AUTO struct buffer part = {0};
    struct reply reply;
    reply_init(&reply);
    struct reply_mark start = reply_mark(&reply);
    v->command->handler(&(struct call){
        .command = v->command,
        .argv = (void *)v->argv.data,
        .argc = v->argc,
        .node = f->node,
        .shard = f->shard,
        .front = f,
        .reply = &reply,
    });
    if (reply.written > CENSUS_PART_BYTES_MAX)
        buffer_append_str(&part, "-" CENSUS_TOO_LARGE_TEXT "\r\n");
    else
        reply_copy_since(&reply, start, CENSUS_PART_BYTES_MAX, &part);
    reply_free(&reply);
    answer(&v->asker, buffer_slice(&part));
    shard_release(hold);
    served_free(v);
}

static bool has_parts(enum command_does does)
{
    return does == DO_client_list || does == DO_client_kill || does == DO_client_unblock ||
           does == DO_pubsub_channels || does == DO_pubsub_shardchannels ||
           does == DO_pubsub_numpat || does == DO_top;
}

static void serve_command(const struct asker *asker, struct slice items)
{
    struct shard *shard = asker->front->shard;
    struct served *v = mem_zalloc(sizeof(*v));
    *v = (struct served){.hold = {.ready = on_held}, .asker = *asker};
    buffer_append_slice(&v->items, items);
    struct slice left = buffer_slice(&v->items), argument;
    for (; take_sized(&left, &argument); v->argc++)
        buffer_append(&v->argv, &argument, sizeof(argument));
    if (left.len == 0 && v->argc > 0)
        v->command = command_resolve((void *)v->argv.data, v->argc);
    if (v->command == NULL || !has_parts(v->command->does) ||
        !command_arity_ok(v->command, v->argc)) {
        served_free(v);
        return;
    }
    uint64_t all = UINT64_MAX >> (64 - shard->node->shards);
    list_node_init(&v->hold.link);
    shard_acquire(shard, &v->hold, v->command->flags & CMD_ALL ? all : UINT64_C(1) << shard->id);
}

void census_message(struct front *f, uint64_t from, struct slice body)
{
    struct asker asker = {.front = f, .node = from};
    struct slice shard;
    uint8_t format, question;
    if (!take_u8(&body, &format) || !take_u64(&body, &asker.id))
        return;
    if (format == CENSUS_FORMAT_ANSWER) {
        survey_answer(f, from, asker.id, body);
        return;
    }
    if (!take_bytes(&body, 2, &shard) || !take_u8(&body, &question))
        return;
    asker.shard = bytes_get_u16(shard.data);
    if (question != CENSUS_COMMAND)
        serve_counts(&asker, question, body);
    else if (body.len <= CENSUS_COMMAND_BYTES_MAX)
        serve_command(&asker, body);
}
