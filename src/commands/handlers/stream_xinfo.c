/* XINFO: a stream, its groups and their consumers, as maps. */
#include "call/handlers.h"
#include "handlers/stream.h"
#include "handlers/stream_lag.h"

#define FULL_COUNT_DEFAULT 10

enum { ARG_KEY = 2, ARG_GROUP, ARG_FULL = ARG_GROUP };

static bool open_stream(struct call *c, struct open_key *ret_stream)
{
    if (!call_open(c, call_key(c, ARG_KEY), TYPE_STREAM, ret_stream))
        return false;
    if (!ret_stream->found)
        reply_error(c, "ERR no such key");
    return ret_stream->found;
}

static void pair_int(struct call *c, const char *name, uint64_t value)
{
    reply_text(c, name);
    reply_int(c, (int64_t)value);
}

static void pair_id(struct call *c, const char *name, struct stream_id id)
{
    reply_text(c, name);
    stream_reply_id(c, id);
}

static void begin_named(struct call *c, uint64_t pairs, struct slice name)
{
    reply_map(c, pairs);
    reply_text(c, "name");
    reply_bulk(c, name);
}

/* Writes three pairs of a map. */
static void pairs_progress(struct call *c, const struct stream_shape *shape,
                           const struct stream_group *group)
{
    int64_t lag;
    pair_id(c, "last-delivered-id", group->last);
    reply_text(c, "entries-read");
    if (group->read != STREAM_UNKNOWN)
        reply_int(c, (int64_t)group->read);
    else
        reply_null(c);
    reply_text(c, "lag");
    if (stream_lag(shape, group, &lag))
        reply_int(c, lag);
    else
        reply_null(c);
}

/* --- XINFO STREAM --- */

/* Writes two pairs of a map: the pending entries of a group, or of one of its consumers. */
static void pairs_pending(struct call *c, struct collection *stream, struct slice group,
                          const struct slice *consumer, uint64_t limit)
{
    struct stream_pending_query query = stream_pending_all(group, consumer);
    struct stream_pending pending;
    struct stream_walk walk;
    query.limit = limit;
    pair_int(c, "pel-count", stream_pending_count(stream, group, consumer));
    reply_text(c, "pending");
    reply_array(c, stream_pending_walk(stream, query, &walk));
    while (stream_pending_next(&walk, &pending)) {
        reply_array(c, consumer == NULL ? 4 : 3);
        stream_reply_id(c, pending.id);
        if (consumer == NULL)
            reply_bulk(c, pending.consumer);
        reply_int(c, (int64_t)pending.delivered_ms);
        reply_int(c, (int64_t)pending.deliveries);
    }
}

/* Writes two pairs of a map. */
static void pairs_full(struct call *c, struct collection *stream, const struct stream_shape *shape,
                       uint64_t limit)
{
    struct stream_walk groups, consumers;
    struct stream_group group;
    struct stream_consumer consumer;
    reply_text(c, "entries");
    stream_reply_span(
        c, stream, (struct stream_span){0, shape->length < limit ? shape->length : limit}, false);
    reply_text(c, "groups");
    reply_array(c, stream_group_walk(stream, &groups));
    while (stream_group_next(&groups, &group)) {
        begin_named(c, 7, group.name);
        pairs_progress(c, shape, &group);
        pairs_pending(c, stream, group.name, NULL, limit);
        reply_text(c, "consumers");
        reply_array(c, stream_consumer_walk(stream, group.name, &consumers));
        while (stream_consumer_next(&consumers, &consumer)) {
            begin_named(c, 4 + call_redis_74(c), consumer.name);
            pair_int(c, "seen-time", consumer.seen_ms);
            if (call_redis_74(c))
                pair_int(c, "active-time", stream_activity_get(stream, group.name, consumer));
            pairs_pending(c, stream, group.name, &consumer.name, limit);
        }
    }
}

static void pair_entry(struct call *c, const char *name, struct collection *stream, uint64_t rank)
{
    struct stream_entry entry;
    reply_text(c, name);
    if (type_stream_at(stream, rank, &entry))
        stream_reply_entry(c, entry);
    else
        reply_null(c);
}

static bool parse_full(struct call *c, uint64_t *ret_limit)
{
    bool counted = c->argc == ARG_FULL + 3 && call_arg_is(c, ARG_FULL + 1, "count");
    int64_t count = FULL_COUNT_DEFAULT;
    if (!call_arg_is(c, ARG_FULL, "full") || (c->argc != ARG_FULL + 1 && !counted)) {
        stream_reply_bad_subcommand(c, "XINFO");
        return false;
    }
    if (counted && !call_arg_i64(c, ARG_FULL + 2, &count))
        return false;
    *ret_limit = count < 0 ? FULL_COUNT_DEFAULT : count == 0 ? UINT64_MAX : (uint64_t)count;
    return true;
}

void cmd_xinfo_stream(struct call *c)
{
    OPEN_KEY_AUTO struct open_key key;
    struct collection *stream = &key.collection;
    struct stream_walk groups;
    bool full = c->argc > ARG_FULL;
    uint64_t limit = 0;
    if (!open_stream(c, &key) || (full && !parse_full(c, &limit)))
        return;
    const struct stream_shape shape = stream_shape_of(stream);
    uint64_t nodes = stream->nodes.head.nodes;
    reply_map(c, full ? 9 : 10);
    pair_int(c, "length", shape.length);
    pair_int(c, "radix-tree-keys", nodes > 0 ? nodes : shape.length > 0);
    pair_int(c, "radix-tree-nodes", nodes + 1 + (shape.length > 0));
    pair_id(c, "last-generated-id", shape.counters.last);
    pair_id(c, "max-deleted-entry-id", shape.counters.max_deleted);
    pair_int(c, "entries-added", shape.counters.added);
    pair_id(c, "recorded-first-entry-id", shape.first);
    if (full) {
        pairs_full(c, stream, &shape, limit);
        return;
    }
    pair_int(c, "groups", stream_group_walk(stream, &groups));
    pair_entry(c, "first-entry", stream, 0);
    pair_entry(c, "last-entry", stream, shape.length - 1);
}

/* --- XINFO GROUPS, CONSUMERS and HELP --- */

void cmd_xinfo_groups(struct call *c)
{
    OPEN_KEY_AUTO struct open_key key;
    struct collection *stream = &key.collection;
    struct stream_walk groups, consumers;
    struct stream_group group;
    if (!open_stream(c, &key))
        return;
    const struct stream_shape shape = stream_shape_of(stream);
    reply_array(c, stream_group_walk(stream, &groups));
    while (stream_group_next(&groups, &group)) {
        begin_named(c, 6, group.name);
        pair_int(c, "consumers", stream_consumer_walk(stream, group.name, &consumers));
        pair_int(c, "pending", stream_pending_count(stream, group.name, NULL));
        pairs_progress(c, &shape, &group);
    }
}

void cmd_xinfo_consumers(struct call *c)
{
    OPEN_KEY_AUTO struct open_key key;
    struct collection *stream = &key.collection;
    struct stream_walk consumers;
    struct stream_group group;
    struct stream_consumer consumer;
    if (!open_stream(c, &key) || !stream_find_group(c, &key, ARG_GROUP, &group))
        return;
    reply_array(c, stream_consumer_walk(stream, group.name, &consumers));
    while (stream_consumer_next(&consumers, &consumer)) {
        begin_named(c, 3 + call_redis_74(c), consumer.name);
        pair_int(c, "pending", stream_pending_count(stream, group.name, &consumer.name));
        pair_int(c, "idle", (uint64_t)stream_idle_ms(c, consumer.seen_ms));
        if (!call_redis_74(c))
            continue;
        uint64_t active_ms = stream_activity_get(stream, group.name, consumer);
        reply_text(c, "inactive");
        reply_int(c, active_ms != STREAM_UNKNOWN ? stream_idle_ms(c, active_ms) : -1);
    }
}

void cmd_xinfo_help(struct call *c)
{
    reply_help(c);
}
