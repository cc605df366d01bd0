/* The pending entries of a group: XACK, XPENDING, XCLAIM and XAUTOCLAIM. */
#include "call/handlers.h"
#include "handlers/stream.h"

#define AUTOCLAIM_COUNT_DEFAULT 100
#define AUTOCLAIM_COUNT_MAX     (INT64_MAX / 16)
#define AUTOCLAIM_LOOKS         10 /* scans at most COUNT times this many pending entries */

enum { ARG_KEY = 1, ARG_GROUP, ARG_CONSUMER, ARG_MIN_IDLE, ARG_IDS };

void cmd_xack(struct call *c)
{
    OPEN_KEY_AUTO struct open_key stream;
    struct stream_group group;
    int64_t acknowledged = 0;
    if (!stream_open_as_read(c, ARG_KEY, &stream))
        return;
    if (stream_group_get(&stream.collection, c->argv[ARG_GROUP], &group)) {
        if (!stream_arg_ids(c, ARG_GROUP + 1))
            return;
        for (int i = ARG_GROUP + 1; i < c->argc; i++)
            acknowledged +=
                stream_pending_remove(&stream.collection, group.name, stream_checked_id(c, i));
    }
    reply_int(c, acknowledged);
    call_save(c, &stream, EVENT_NONE);
}

/* --- XPENDING --- */

static void reply_edge(struct call *c, struct collection *stream, struct slice group, bool last)
{
    struct stream_pending_query query = stream_pending_all(group, NULL);
    struct stream_pending pending;
    struct stream_walk walk;
    query.limit = 1;
    query.reverse = last;
    stream_pending_walk(stream, query, &walk);
    if (stream_pending_next(&walk, &pending))
        stream_reply_id(c, pending.id);
    else
        reply_null(c);
}

/* The consumers that have pending entries, and how many. */
static void reply_owners(struct call *c, struct collection *stream, struct slice group)
{
    struct owner {
        struct slice name;
        uint64_t count;
    };
    BUFFER_AUTO struct buffer found = {0};
    struct stream_consumer consumer;
    struct stream_walk walk;
    char text[NUMBER_TEXT_MAX];
    stream_consumer_walk(stream, group, &walk);
    while (stream_consumer_next(&walk, &consumer)) {
        struct owner owner = {consumer.name, stream_pending_count(stream, group, &consumer.name)};
        if (owner.count > 0)
            buffer_append(&found, &owner, sizeof(owner));
    }
    const struct owner *owners = (const void *)found.data;
    reply_array(c, found.len / sizeof(*owners));
    for (size_t i = 0; i < found.len / sizeof(*owners); i++) {
        reply_array(c, 2);
        reply_bulk(c, owners[i].name);
        reply_bulk(c, slice_make(text, number_format_u64(text, owners[i].count)));
    }
}

static void reply_summary(struct call *c, struct collection *stream, struct slice group)
{
    uint64_t count = stream_pending_count(stream, group, NULL);
    reply_array(c, 4);
    reply_int(c, (int64_t)count);
    reply_edge(c, stream, group, false);
    reply_edge(c, stream, group, true);
    if (count == 0)
        reply_null_array(c);
    else
        reply_owners(c, stream, group);
}

struct listing {
    struct stream_pending_query query;
    int64_t min_idle_ms, count;
};

static bool listing_parse(struct call *c, struct listing *l)
{
    int at = ARG_GROUP + 1;
    bool sized = c->argc >= at + 3 && c->argc <= at + 6;
    if (sized && call_arg_is(c, at, "idle")) {
        if (!call_arg_i64(c, at + 1, &l->min_idle_ms))
            return false;
        at += 2;
    }
    if (!sized || c->argc < at + 3) {
        reply_syntax_error(c);
        return false;
    }
    if (!call_arg_i64(c, at + 2, &l->count) ||
        !stream_arg_bound(c, at, false, &l->query.range.start) ||
        !stream_arg_bound(c, at + 1, true, &l->query.range.end))
        return false;
    if (l->count < 0)
        l->count = 0;
    l->query.group = c->argv[ARG_GROUP];
    l->query.consumer = at + 3 < c->argc ? &c->argv[at + 3] : NULL;
    l->query.search = l->min_idle_ms > 0;
    l->query.limit = l->query.search ? UINT64_MAX : (uint64_t)l->count;
    return true;
}

static void reply_listing(struct call *c, struct collection *stream, const struct listing *l)
{
    BUFFER_AUTO struct buffer found = {0};
    struct stream_pending pending;
    struct stream_walk walk;
    stream_pending_walk(stream, l->query, &walk);
    for (int64_t left = l->count; left > 0 && stream_pending_next(&walk, &pending);) {
        if (stream_idle_ms(c, pending.delivered_ms) < l->min_idle_ms)
            continue;
        buffer_append(&found, &pending, sizeof(pending));
        left--;
    }
    const struct stream_pending *all = (const void *)found.data;
    reply_array(c, found.len / sizeof(*all));
    for (size_t i = 0; i < found.len / sizeof(*all); i++) {
        reply_array(c, 4);
        stream_reply_id(c, all[i].id);
        reply_bulk(c, all[i].consumer);
        reply_int(c, stream_idle_ms(c, all[i].delivered_ms));
        reply_int(c, (int64_t)all[i].deliveries);
    }
}

void cmd_xpending(struct call *c)
{
    OPEN_KEY_AUTO struct open_key stream = {0};
    struct listing listing = {0};
    struct stream_group group;
    bool summary = c->argc == ARG_GROUP + 1;
    if ((!summary && !listing_parse(c, &listing)) ||
        !call_open(c, call_key(c, ARG_KEY), TYPE_STREAM, &stream) ||
        !stream_find_key_and_group(c, &stream, ARG_GROUP, &group))
        return;
    if (summary)
        reply_summary(c, &stream.collection, group.name);
    else
        reply_listing(c, &stream.collection, &listing);
}

/* --- claiming --- */

struct claim {
    struct open_key stream;
    struct stream_group group;
    int64_t min_idle_ms;
    int64_t deliveries; /* RETRYCOUNT; negative: increment the count, unless `just_ids` */
    uint64_t delivered_ms;
    bool just_ids, force;
    struct buffer claimed, deleted; /* ids */
};

#define CLAIM_AUTO __attribute__((cleanup(claim_free)))

static void claim_free(struct claim *claim)
{
    open_key_close(&claim->stream);
    buffer_free(&claim->claimed);
    buffer_free(&claim->deleted);
}

static bool claim_open(struct call *c, struct claim *claim)
{
    return stream_open_as_read(c, ARG_KEY, &claim->stream) &&
           stream_find_key_and_group(c, &claim->stream, ARG_GROUP, &claim->group);
}

static bool arg_number(struct call *c, int i, const char *what, const char *command,
                       int64_t *ret_value)
{
    if (number_parse_i64(c->argv[i], ret_value) == 0)
        return true;
    reply_error(c, "ERR Invalid %s argument for %s", what, command);
    return false;
}

static bool is_idle(const struct call *c, const struct claim *claim,
                    const struct stream_pending *pending)
{
    return stream_idle_ms(c, pending->delivered_ms) >= claim->min_idle_ms;
}

static void claim_take(struct call *c, struct claim *claim, struct stream_pending pending)
{
    pending.consumer = c->argv[ARG_CONSUMER];
    pending.delivered_ms = claim->delivered_ms;
    pending.deliveries = claim->deliveries >= 0 ? (uint64_t)claim->deliveries
                                                : pending.deliveries + !claim->just_ids;
    stream_pending_put(&claim->stream.collection, claim->group.name, pending);
}

/* Replies with the claimed entries. Redis 7.0 marks the consumer as seen only if it claimed any.
 * Returns the event for call_save(). */
static enum event claim_finish(struct call *c, struct claim *claim)
{
    struct collection *stream = &claim->stream.collection;
    bool active = claim->claimed.len > 0;
    bool is_new = (active || call_redis_74(c)) &&
                  stream_see_consumer(c, stream, claim->group.name, c->argv[ARG_CONSUMER], active);
    if (claim->just_ids)
        stream_reply_ids(c, buffer_slice(&claim->claimed));
    else
        stream_reply_entries(c, stream, buffer_slice(&claim->claimed));
    return is_new ? EVENT_XGROUP_CREATECONSUMER : EVENT_NONE;
}

/* IDLE or TIME. A moment before 1970 or in the future counts as now. */
static bool parse_moment(struct call *c, int i, struct claim *claim)
{
    bool ago = call_arg_is(c, i, "idle");
    int64_t ms;
    if (!arg_number(c, i + 1, ago ? "IDLE option" : "TIME option", "XCLAIM", &ms))
        return false;
    if (ms < 0 || (uint64_t)ms > c->now_ms)
        claim->delivered_ms = c->now_ms;
    else
        claim->delivered_ms = ago ? c->now_ms - (uint64_t)ms : (uint64_t)ms;
    return true;
}

static bool xclaim_parse(struct call *c, int i, struct claim *claim, struct stream_id *last)
{
    for (bool valid = true; i < c->argc; i++) {
        bool has_value = i + 1 < c->argc;
        if (call_arg_is(c, i, "force")) {
            claim->force = true;
        } else if (call_arg_is(c, i, "justid")) {
            claim->just_ids = true;
        } else if (has_value && (call_arg_is(c, i, "idle") || call_arg_is(c, i, "time"))) {
            valid = parse_moment(c, i++, claim);
        } else if (has_value && call_arg_is(c, i, "retrycount")) {
            valid = arg_number(c, ++i, "RETRYCOUNT option", "XCLAIM", &claim->deliveries);
        } else if (has_value && call_arg_is(c, i, "lastid")) {
            valid = stream_arg_id(c, ++i, last);
        } else {
            reply_error(c, "ERR Unrecognized XCLAIM option '%.*s'", STREAM_SHOWN(c->argv[i]));
            valid = false;
        }
        if (!valid)
            return false;
    }
    return true;
}

static void xclaim_one(struct call *c, struct claim *claim, struct stream_id id)
{
    struct collection *stream = &claim->stream.collection;
    struct stream_pending pending = {.id = id, .deliveries = 1};
    struct stream_entry entry;
    if (!type_stream_get(stream, id, &entry)) {
        stream_pending_remove(stream, claim->group.name, id);
    } else if (stream_pending_get(stream, claim->group.name, id, &pending)
                   ? is_idle(c, claim, &pending)
                   : claim->force) {
        claim_take(c, claim, pending);
        stream_id_append(&claim->claimed, id);
    }
}

void cmd_xclaim(struct call *c)
{
    CLAIM_AUTO struct claim claim = {.deliveries = -1, .delivered_ms = c->now_ms};
    struct stream_id id, last = STREAM_ID_MIN;
    int options = ARG_IDS;
    while (options < c->argc && stream_id_parse(c->argv[options], 0, &id))
        options++;
    if (!claim_open(c, &claim) ||
        !arg_number(c, ARG_MIN_IDLE, "min-idle-time", "XCLAIM", &claim.min_idle_ms) ||
        !xclaim_parse(c, options, &claim, &last))
        return;
    if (stream_id_less(claim.group.last, last)) {
        claim.group.last = last;
        stream_group_put(&claim.stream.collection, claim.group);
    }
    for (int i = ARG_IDS; i < options; i++)
        xclaim_one(c, &claim, stream_checked_id(c, i));
    call_save(c, &claim.stream, claim_finish(c, &claim));
}

static bool xautoclaim_parse(struct call *c, struct claim *claim, struct stream_id *start,
                             int64_t *count)
{
    if (!arg_number(c, ARG_MIN_IDLE, "min-idle-time", "XAUTOCLAIM", &claim->min_idle_ms) ||
        !stream_arg_bound(c, ARG_IDS, false, start))
        return false;
    for (int i = ARG_IDS + 1; i < c->argc; i++) {
        if (call_arg_is(c, i, "justid")) {
            claim->just_ids = true;
        } else if (!call_arg_is(c, i, "count") || ++i == c->argc) {
            reply_syntax_error(c);
            return false;
        } else if (!call_arg_range(c, i, 1, AUTOCLAIM_COUNT_MAX, "ERR COUNT must be > 0", count)) {
            return false;
        }
    }
    return true;
}

/* Finds up to `count` pending entries that are idle or deleted, and changes nothing. Returns the id
 * at which the next call goes on; 0-0 at the end. */
static struct stream_id xautoclaim_find(struct call *c, struct claim *claim, struct stream_id start,
                                        uint64_t count)
{
    struct collection *stream = &claim->stream.collection;
    uint64_t looks = count * AUTOCLAIM_LOOKS;
    struct stream_pending_query query = {.group = claim->group.name,
                                         .range = {start, STREAM_ID_MAX},
                                         .limit = looks + 1,
                                         .search = true};
    struct stream_pending pending;
    struct stream_entry entry;
    struct stream_walk walk;
    for (stream_pending_walk(stream, query, &walk); stream_pending_next(&walk, &pending); looks--) {
        if (count == 0 || looks == 0)
            return pending.id;
        bool exists = type_stream_get(stream, pending.id, &entry);
        if (exists && !is_idle(c, claim, &pending))
            continue;
        stream_id_append(exists ? &claim->claimed : &claim->deleted, pending.id);
        count--;
    }
    return STREAM_ID_MIN;
}

void cmd_xautoclaim(struct call *c)
{
    CLAIM_AUTO struct claim claim = {.deliveries = -1, .delivered_ms = c->now_ms};
    struct collection *stream = &claim.stream.collection;
    struct stream_pending pending;
    struct stream_id start, id;
    int64_t count = AUTOCLAIM_COUNT_DEFAULT;
    if (!xautoclaim_parse(c, &claim, &start, &count) || !claim_open(c, &claim))
        return;
    struct stream_id next = xautoclaim_find(c, &claim, start, (uint64_t)count);
    for (struct slice rest = buffer_slice(&claim.deleted); stream_id_take(&rest, &id);)
        stream_pending_remove(stream, claim.group.name, id);
    for (struct slice rest = buffer_slice(&claim.claimed); stream_id_take(&rest, &id);)
        if (stream_pending_get(stream, claim.group.name, id, &pending))
            claim_take(c, &claim, pending);
    reply_array(c, 3);
    stream_reply_id(c, next);
    enum event event = claim_finish(c, &claim);
    stream_reply_ids(c, buffer_slice(&claim.deleted));
    call_save(c, &claim.stream, event);
}
