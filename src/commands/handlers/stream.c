#include "handlers/stream.h"

/* --- arguments --- */

static bool parse_id(struct call *c, struct slice text, uint64_t seq, struct stream_id *ret_id)
{
    if (stream_id_parse(text, seq, ret_id))
        return true;
    reply_error(c, STREAM_BAD_ID);
    return false;
}

bool stream_arg_id(struct call *c, int i, struct stream_id *ret_id)
{
    return parse_id(c, c->argv[i], 0, ret_id);
}

bool stream_arg_ids(struct call *c, int first)
{
    struct stream_id id;
    for (int i = first; i < c->argc; i++)
        if (!stream_arg_id(c, i, &id))
            return false;
    return true;
}

struct stream_id stream_checked_id(const struct call *c, int i)
{
    struct stream_id id;
    CHECK(stream_id_parse(c->argv[i], 0, &id));
    return id;
}

bool stream_arg_bound(struct call *c, int i, bool is_end, struct stream_id *ret_id)
{
    struct slice text = c->argv[i];
    bool excluded = text.len > 1 && text.data[0] == '(';
    if (stream_arg_is(c, i, "-") || stream_arg_is(c, i, "+")) {
        *ret_id = text.data[0] == '-' ? STREAM_ID_MIN : STREAM_ID_MAX;
        return true;
    }
    if (!parse_id(c, leaf_from(text, excluded), is_end ? UINT64_MAX : 0, ret_id))
        return false;
    if (!excluded || (is_end ? stream_id_previous : stream_id_next)(ret_id))
        return true;
    reply_error(c, "ERR invalid %s ID for the interval", is_end ? "end" : "start");
    return false;
}

/* --- groups --- */

bool stream_open_as_read(struct call *c, int key, struct open_key *ret_stream)
{
    if (!call_open(c, call_key(c, key), TYPE_STREAM, ret_stream))
        return false;
    call_source_read(c, ret_stream->key, ret_stream->found);
    return true;
}

bool stream_find_group(struct call *c, struct open_key *stream, int name,
                       struct stream_group *ret_group)
{
    if (stream_group_get(&stream->collection, c->argv[name], ret_group))
        return true;
    if (call_going(c))
        reply_error(c, "NOGROUP No such consumer group '%.*s' for key name '%.*s'",
                    STREAM_SHOWN(c->argv[name]), STREAM_SHOWN(stream->key->bytes));
    return false;
}

bool stream_find_key_and_group(struct call *c, struct open_key *stream, int name,
                               struct stream_group *ret_group)
{
    if (stream_group_get(&stream->collection, c->argv[name], ret_group))
        return true;
    if (call_going(c))
        reply_error(c, "NOGROUP No such key '%.*s' or consumer group '%.*s'%s",
                    STREAM_SHOWN(stream->key->bytes), STREAM_SHOWN(c->argv[name]),
                    call_arg_is(c, 0, "xreadgroup") ? " in XREADGROUP with GROUP option" : "");
    return false;
}

bool stream_see_consumer(struct call *c, struct collection *stream, struct slice group,
                         struct slice name, bool active)
{
    struct stream_consumer before, seen = {name, c->now_ms};
    if (!call_redis_74(c))
        return stream_consumer_put(stream, group, seen);
    uint64_t active_ms = active ? c->now_ms : STREAM_UNKNOWN;
    if (!active && stream_consumer_get(stream, group, name, &before))
        active_ms = stream_activity_get(stream, group, before);
    bool is_new = stream_consumer_put(stream, group, seen);
    if (active_ms != stream_activity_get(stream, group, seen))
        stream_activity_put(stream, group, seen, active_ms);
    return is_new;
}

/* --- replies --- */

void stream_reply_id(struct call *c, struct stream_id id)
{
    char text[STREAM_ID_TEXT_MAX];
    reply_bulk(c, stream_id_format(text, id));
}

void stream_reply_entry(struct call *c, struct stream_entry entry)
{
    struct slice word;
    reply_array(c, 2);
    stream_reply_id(c, entry.id);
    reply_array(c, entry.words);
    while (stream_entry_take(&entry, &word))
        reply_bulk(c, word);
}

void stream_reply_span(struct call *c, struct collection *stream, struct stream_span span,
                       bool reverse)
{
    struct collection_walk walk;
    struct stream_entry entry;
    reply_array(c, span.count);
    collection_walk(stream, span.first, span.count, reverse, &walk);
    while (type_stream_next(&walk, &entry))
        stream_reply_entry(c, entry);
}

void stream_reply_ids(struct call *c, struct slice ids)
{
    struct stream_id id;
    reply_array(c, ids.len / STREAM_ID_BYTES);
    while (stream_id_take(&ids, &id))
        stream_reply_id(c, id);
}

void stream_reply_entries(struct call *c, struct collection *stream, struct slice ids)
{
    struct stream_entry entry;
    struct stream_id id;
    reply_array(c, ids.len / STREAM_ID_BYTES);
    while (stream_id_take(&ids, &id)) {
        if (type_stream_get(stream, id, &entry)) {
            stream_reply_entry(c, entry);
            continue;
        }
        reply_array(c, 2);
        stream_reply_id(c, id);
        reply_null_array(c);
    }
}

void stream_reply_bad_subcommand(struct call *c, const char *container)
{
    reply_error(c, "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try %s HELP.",
                STREAM_SHOWN(c->argv[1]), container);
}
