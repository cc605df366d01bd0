/* One non-blocking attempt of XREAD or XREADGROUP (call/stream_read.h).
 *
 * A reply begins with the number of streams that have results. So the handler makes four passes
 * over the keys: check, serve, reply and save. */
#include <stdlib.h>

#include "base/map.h"
#include "base/mem.h"
#include "call/handlers.h"
#include "call/refusal.h"
#include "call/stream_read.h"
#include "handlers/stream.h"
#include "handlers/stream_lag.h"

#define UNDELIVERED STREAM_ID_MAX /* stands for ">" */

struct source { /* a key and its id */
    struct open_key own;
    struct open_key *stream; /* `own`, or that of an earlier source with the same key */
    struct stream_id after;
    struct stream_span span; /* the entries to reply with, unless `of_history` */
    struct buffer history;   /* with `of_history`: the ids of the consumer's pending entries */
    bool last_only;          /* the id is "+" */
    bool of_history, new_consumer;
};

struct xread {
    struct stream_read args;
    struct source *sources;
    int opened;
    struct map *by_key; /* key to struct open_key; NULL if each source opens its own */
};

static void xread_free(struct xread *x)
{
    for (int i = 0; i < x->opened; i++) {
        open_key_close(&x->sources[i].own);
        buffer_free(&x->sources[i].history);
    }
    free(x->sources);
    map_free(x->by_key);
}

/* --- checking --- */

static bool parse_after(struct call *c, int i, bool of_group, struct source *s)
{
    bool latest = stream_arg_is(c, i, "$"), undelivered = stream_arg_is(c, i, ">");
    s->last_only = stream_arg_is(c, i, "+") && (!of_group || call_redis_74(c));
    latest |= s->last_only;
    if (latest && of_group) {
        char id = s->last_only ? '+' : '$';
        reply_error(c,
                    "ERR The %c ID is meaningless in the context of XREADGROUP: you want to read "
                    "the history of this consumer by specifying a proper ID, or use the > ID to "
                    "get new messages. The %c ID would just return an empty result set.",
                    id, id);
        return false;
    }
    if (undelivered && !of_group) {
        reply_error(c, "ERR The > ID can be specified only when calling XREADGROUP using the GROUP "
                       "<group> <consumer> option.");
        return false;
    }
    s->after = latest ? type_stream_counters(&s->stream->collection).last : UNDELIVERED;
    if (!latest && !undelivered && !stream_arg_id(c, i, &s->after))
        return false;
    s->of_history = of_group && !stream_id_equal(s->after, UNDELIVERED);
    return true;
}

static bool open_next(struct call *c, struct xread *x)
{
    int key = x->args.first_key + x->opened;
    struct source *s = &x->sources[x->opened++];
    struct stream_group group;
    *s = (struct source){.stream = x->by_key != NULL ? map_get(x->by_key, c->argv[key]) : NULL};
    if (s->stream == NULL) {
        s->stream = &s->own;
        if (!(x->args.group != 0 ? stream_open_as_read(c, key, &s->own)
                                 : call_open(c, call_key(c, key), TYPE_STREAM, &s->own)))
            return false;
        if (x->by_key != NULL)
            map_put(x->by_key, c->argv[key], &s->own);
    }
    return (x->args.group == 0 || stream_find_key_and_group(c, s->stream, x->args.group, &group)) &&
           parse_after(c, key + x->args.keys, x->args.group != 0, s);
}

/* --- serving --- */

static void find_entries(const struct stream_read *args, struct source *s)
{
    if (s->last_only) {
        uint64_t length = collection_count(&s->stream->collection);
        s->span = length > 0 ? (struct stream_span){length - 1, 1} : (struct stream_span){0};
        return;
    }
    s->span = type_stream_span(&s->stream->collection, stream_range_after(s->after));
    if (s->span.count > args->count)
        s->span.count = args->count;
}

/* Gives the consumer the entries that its group has not delivered yet. */
static void deliver(struct call *c, const struct stream_read *args, struct source *s)
{
    BUFFER_AUTO struct buffer ids = {0};
    struct collection *stream = &s->stream->collection;
    struct collection_walk walk;
    struct stream_entry entry;
    struct stream_group group;
    if (!stream_group_get(stream, c->argv[args->group], &group))
        return;
    s->after = group.last;
    find_entries(args, s);
    if (s->span.count == 0) {
        if (call_redis_74(c))
            s->new_consumer =
                stream_see_consumer(c, stream, group.name, c->argv[args->group + 1], false);
        return;
    }
    const struct stream_shape shape = stream_shape_of(stream);
    collection_walk(stream, s->span.first, s->span.count, false, &walk);
    while (type_stream_next(&walk, &entry)) {
        stream_lag_advance(&shape, &group, entry.id);
        if (!args->noack)
            stream_id_append(&ids, entry.id);
    }
    struct stream_pending pending = {
        .consumer = c->argv[args->group + 1], .delivered_ms = c->now_ms, .deliveries = 1};
    stream_group_put(stream, group);
    s->new_consumer = stream_see_consumer(c, stream, group.name, pending.consumer, !args->noack);
    for (struct slice rest = buffer_slice(&ids); stream_id_take(&rest, &pending.id);)
        stream_pending_put(stream, group.name, pending);
}

/* Gives the consumer its pending entries again. A deleted entry's delivery count does not
 * change. */
static void redeliver(struct call *c, const struct stream_read *args, struct source *s)
{
    struct collection *stream = &s->stream->collection;
    struct slice group = c->argv[args->group], consumer = c->argv[args->group + 1];
    struct stream_pending_query query = {.group = group,
                                         .consumer = &consumer,
                                         .range = stream_range_after(s->after),
                                         .limit = args->count};
    struct stream_walk walk;
    struct stream_pending pending;
    struct stream_entry entry;
    struct stream_id id;
    stream_pending_walk(stream, query, &walk);
    while (stream_pending_next(&walk, &pending))
        stream_id_append(&s->history, pending.id);
    s->new_consumer = stream_see_consumer(c, stream, group, consumer, false);
    for (struct slice rest = buffer_slice(&s->history); stream_id_take(&rest, &id);)
        if (type_stream_get(stream, id, &entry) && stream_pending_get(stream, group, id, &pending))
            stream_pending_put(
                stream, group,
                (struct stream_pending){id, consumer, c->now_ms, pending.deliveries + 1});
}

static bool has_reply(const struct source *s)
{
    return s->of_history || s->span.count > 0;
}

/* Returns how many sources have a reply. */
static uint64_t serve(struct call *c, struct xread *x)
{
    uint64_t served = 0;
    for (struct source *s = x->sources; s < x->sources + x->opened; s++) {
        if (!s->stream->found)
            call_event(c, EVENT_KEYMISS, s->stream->key); /* Redis looks each key up twice */
        else if (x->args.group == 0)
            find_entries(&x->args, s);
        else
            (s->of_history ? redeliver : deliver)(c, &x->args, s);
        served += has_reply(s);
    }
    return served;
}

/* --- replying --- */

static void reply_marks(struct call *c, const struct xread *x)
{
    BUFFER_AUTO struct buffer line = {0};
    char text[STREAM_ID_TEXT_MAX];
    for (const struct source *s = x->sources; s < x->sources + x->opened; s++) {
        struct stream_id last = type_stream_counters(&s->stream->collection).last;
        buffer_append_slice(&line, stream_id_format(text, stream_id_max(s->after, last)));
        buffer_append_u8(&line, s + 1 < x->sources + x->opened ? ' ' : '\0');
    }
    reply_status(c, (const char *)line.data);
}

static void reply_sources(struct call *c, const struct xread *x, uint64_t served)
{
    bool as_map = c->reply->version >= 3;
    (as_map ? reply_map : reply_array)(c, served);
    for (const struct source *s = x->sources; s < x->sources + x->opened; s++) {
        if (!has_reply(s))
            continue;
        if (!as_map)
            reply_array(c, 2);
        reply_bulk(c, s->stream->key->bytes);
        if (s->of_history)
            stream_reply_entries(c, &s->stream->collection, buffer_slice(&s->history));
        else
            stream_reply_span(c, &s->stream->collection, s->span, false);
    }
}

void cmd_xread(struct call *c)
{
    __attribute__((cleanup(xread_free))) struct xread x = {0};
    const char *error = stream_read_parse(c->argv, c->argc, &x.args);
    if (x.args.block != 0 && c->in_script && !call_redis_74(c)) {
        reply_error(c, "ERR %.*s command is not allowed with BLOCK option from scripts",
                    STREAM_SHOWN(c->argv[0]));
        return;
    }
    if (x.args.unbalanced && call_redis_74(c)) {
        reply_error(c,
                    "ERR Unbalanced '%s' list of streams: for each stream key an ID or '%c' must "
                    "be specified.",
                    c->command->name, c->command->does == DO_xread ? '$' : '>');
        return;
    }
    if (error != NULL) {
        reply_error(c, "%s", error);
        return;
    }
    if (x.args.keys > OPEN_KEYS_MAX) {
        call_refuse(c, REFUSAL_OPEN_KEYS, "ERR more than %d streams: read them in several steps",
                    OPEN_KEYS_MAX);
        return;
    }
    if (x.args.keys > 1 && !call_resident(c))
        return;
    x.sources = mem_alloc((size_t)x.args.keys * sizeof(*x.sources));
    if (x.args.group != 0 && x.args.keys > 1)
        x.by_key = map_create(c->node->hash_seed);
    while (x.opened < x.args.keys)
        if (!open_next(c, &x))
            return;

    uint64_t served = serve(c, &x);
    if (served > 0)
        reply_sources(c, &x, served);
    else if (x.args.wants_marks)
        reply_marks(c, &x);
    else
        reply_null_array(c);
    for (struct source *s = x.sources; s < x.sources + x.opened; s++) {
        if (s->stream == &s->own)
            call_save(c, s->stream, EVENT_NONE);
        if (s->new_consumer)
            call_event(c, EVENT_XGROUP_CREATECONSUMER, s->stream->key);
    }
}

void cmd_xreadgroup(struct call *c)
{
    cmd_xread(c);
}
