/* XGROUP: groups and consumers are created and removed. */
#include "call/handlers.h"
#include "handlers/stream.h"

enum { ARG_KEY = 2, ARG_GROUP, ARG_ID, ARG_CONSUMER = ARG_ID, ARG_OPTIONS };

static bool open_stream(struct call *c, bool may_be_absent, struct open_key *ret_stream)
{
    if (!call_open(c, call_key(c, ARG_KEY), TYPE_STREAM, ret_stream))
        return false;
    if (ret_stream->found || may_be_absent)
        return true;
    reply_error(c, "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you "
                   "may want to use the MKSTREAM option to create an empty stream automatically.");
    return false;
}

/* `mkstream` is NULL where that option is not allowed. */
static bool parse_options(struct call *c, struct stream_group *group, bool *mkstream)
{
    int64_t read = -1;
    for (int i = ARG_OPTIONS; i < c->argc; i++) {
        if (mkstream != NULL && call_arg_is(c, i, "mkstream")) {
            *mkstream = true;
        } else if (!call_arg_is(c, i, "entriesread") || ++i == c->argc) {
            stream_reply_bad_subcommand(c, "XGROUP");
            return false;
        } else if (!call_arg_i64(c, i, &read) ||
                   !call_arg_range(c, i, -1, INT64_MAX,
                                   "ERR value for ENTRIESREAD must be positive or -1", &read)) {
            return false;
        }
    }
    group->read = read < 0 ? STREAM_UNKNOWN : (uint64_t)read;
    return true;
}

/* Parses the group's last-delivered id. `options_max` limits the arguments after it, including
 * option values. */
static bool parse_last(struct call *c, struct open_key *stream, int options_max,
                       struct stream_id *ret_id)
{
    if (c->argc - ARG_OPTIONS > options_max) {
        stream_reply_bad_subcommand(c, "XGROUP");
        return false;
    }
    if (stream_arg_is(c, ARG_ID, "$")) {
        *ret_id = type_stream_counters(&stream->collection).last;
        return true;
    }
    if (call_arg_is(c, 1, "setid") &&
        (stream_arg_is(c, ARG_ID, "-") || stream_arg_is(c, ARG_ID, "+")))
        return stream_arg_bound(c, ARG_ID, false, ret_id);
    return stream_arg_id(c, ARG_ID, ret_id);
}

void cmd_xgroup_create(struct call *c)
{
    OPEN_KEY_AUTO struct open_key stream = {0};
    struct stream_group group = {.name = c->argv[ARG_GROUP]}, existing;
    bool mkstream = false;
    if (!parse_options(c, &group, &mkstream) || !open_stream(c, mkstream, &stream) ||
        !parse_last(c, &stream, 3, &group.last))
        return;
    if (stream_group_get(&stream.collection, group.name, &existing)) {
        reply_error(c, "BUSYGROUP Consumer Group name already exists");
        return;
    }
    stream_group_put(&stream.collection, group);
    reply_ok(c);
    call_save(c, &stream, EVENT_XGROUP_CREATE);
}

void cmd_xgroup_setid(struct call *c)
{
    OPEN_KEY_AUTO struct open_key stream = {0};
    struct stream_group group = {.name = c->argv[ARG_GROUP]}, existing;
    if (!parse_options(c, &group, NULL) || !open_stream(c, false, &stream) ||
        !stream_find_group(c, &stream, ARG_GROUP, &existing) ||
        !parse_last(c, &stream, 2, &group.last))
        return;
    stream_group_put(&stream.collection, group);
    reply_ok(c);
    call_save(c, &stream, EVENT_XGROUP_SETID);
}

void cmd_xgroup_destroy(struct call *c)
{
    OPEN_KEY_AUTO struct open_key stream;
    if (!open_stream(c, false, &stream))
        return;
    reply_int(c, stream_group_remove(&stream.collection, c->argv[ARG_GROUP]));
    call_save(c, &stream, EVENT_XGROUP_DESTROY);
}

void cmd_xgroup_createconsumer(struct call *c)
{
    OPEN_KEY_AUTO struct open_key stream;
    struct stream_group group;
    struct stream_consumer existing;
    struct slice name = c->argv[ARG_CONSUMER];
    if (!open_stream(c, false, &stream) || !stream_find_group(c, &stream, ARG_GROUP, &group))
        return;
    reply_int(c, !stream_consumer_get(&stream.collection, group.name, name, &existing) &&
                     stream_see_consumer(c, &stream.collection, group.name, name, false));
    call_save(c, &stream, EVENT_XGROUP_CREATECONSUMER);
}

void cmd_xgroup_delconsumer(struct call *c)
{
    OPEN_KEY_AUTO struct open_key stream;
    struct stream_group group;
    if (!open_stream(c, false, &stream) || !stream_find_group(c, &stream, ARG_GROUP, &group))
        return;
    uint64_t owned = stream_consumer_remove(&stream.collection, group.name, c->argv[ARG_CONSUMER]);
    reply_int(c, (int64_t)owned);
    call_save(c, &stream, EVENT_XGROUP_DELCONSUMER);
}

void cmd_xgroup_help(struct call *c)
{
    reply_help(c);
}
