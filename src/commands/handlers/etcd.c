/* The ETCD commands. etcd/commands.h has their arguments and replies. */
#include "base/planted.h"
#include "call/call_collection.h"
#include "call/etcd_notes.h"
#include "call/etcd_read.h"
#include "call/handlers.h"
#include "etcd/history.h"
#include "etcd/request.h"
#include "node/config.h"

#define KEEP_S_MAX        INT32_MAX
#define TINY_GRACE_MS     1000 /* the TINY_ values apply with debug-tiny-nodes */
#define TINY_PAGE_ENTRIES 8
#define REVISION_TEXT     "ERR A revision is a number from 1 to 2^62"

enum { ARG_KEY = 2, ARG_FIRST };

struct open_store {
    struct open_key key;
    struct etcd store;
};

#define OPEN_STORE_AUTO __attribute__((cleanup(store_close)))

static void store_close(struct open_store *s)
{
    etcd_close(&s->store);
    open_key_close(&s->key);
}

/* Returns true if it has replied with an error. */
static bool reply_if_error(struct call *c, enum etcd_error error)
{
    if (error != ETCD_OK)
        reply_error(c, "ETCD %d %s", etcd_error_code(error), etcd_error_text(error));
    return error != ETCD_OK;
}

/* Returns false if the handler must stop. */
static bool store_open(struct call *c, bool creates, struct open_store *s)
{
    if (!call_open(c, call_key(c, ARG_KEY), TYPE_ETCD, &s->key))
        return false;
    if (!s->key.found && !creates)
        return !reply_if_error(c, ETCD_ERROR_NO_STORE);
    if (!s->key.found)
        s->key.expire_ms = 0; /* the store ignores the keyspace's TTL */
    etcd_open(&s->store, &s->key.collection, c->now_ms);
    s->store.notes = s->key.found ? etcd_notes_of(c, &s->key) : NULL;
    /* Steps stay short: they follow the setting, but not its default for large members. */
    s->store.step_bytes = (uint64_t)call_settings(c)->cluster_command_bytes_max / 2;
    /* The body is copied into the reply, so a standalone node too gets a cluster's limit. */
    uint64_t fits = large_reply_bytes_max(c->node, true);
    s->store.body_bytes_max = fits < ETCD_BODY_BYTES_MAX ? fits : ETCD_BODY_BYTES_MAX;
    if (call_settings(c)->debug_tiny_nodes) {
        s->store.grace_ms = TINY_GRACE_MS;
        s->store.page_entries = TINY_PAGE_ENTRIES;
    }
    return !etcd_failed(&s->store);
}

/* --- calls of etcd's API --- */

static void run_call(struct call *c, enum etcd_subcommand allowed)
{
    OPEN_STORE_AUTO struct open_store s = {0};
    ETCD_REPLY_AUTO struct etcd_reply reply = {0};
    const struct slice request = call_arg(c, ARG_FIRST + 1);
    const struct slice cursor =
        c->argc > ARG_FIRST + 2 ? call_arg(c, ARG_FIRST + 2) : slice_str("");
    enum etcd_call call = 0;
    while (call < ETCD_CALL_COUNT && !call_arg_is(c, ARG_FIRST, etcd_call_name(call)))
        call++;
    if (call == ETCD_CALL_COUNT || c->argc > ARG_FIRST + 3) {
        reply_syntax_error(c);
        return;
    }
    if (allowed != ETCD_WRITE && etcd_subcommand(call, request) > allowed) {
        reply_if_error(c, ETCD_ERROR_WRONG_SUBCOMMAND);
        return;
    }
    if (!store_open(c, false, &s))
        return;
    enum etcd_error error = etcd_request_run(&s.store, call, request, cursor, &reply);
    if (!reply_if_error(c, error)) {
        reply_array(c, 3);
        reply_int(c, reply.revision);
        reply_bulk(c, buffer_slice(&reply.body));
        reply_bulk(c, buffer_slice(&reply.cursor));
    }
    if (allowed != ETCD_READ && (error == ETCD_OK || PLANTED(etcd_failed_txn_half_applied)))
        call_save(c, &s.key, EVENT_NONE);
}

void cmd_etcd_read(struct call *c)
{
    run_call(c, ETCD_READ);
}

void cmd_etcd_free(struct call *c)
{
    run_call(c, ETCD_FREE);
}

void cmd_etcd_write(struct call *c)
{
    run_call(c, ETCD_WRITE);
}

void cmd_etcd_events(struct call *c)
{
    OPEN_STORE_AUTO struct open_store s = {0};
    BUFFER_AUTO struct buffer events = {0};
    struct etcd_read read;
    const char *error = etcd_read_parse(c->argv, c->argc, &read);
    if (error != NULL) {
        reply_error(c, "%s", error);
        return;
    }
    if (!store_open(c, false, &s))
        return;
    if (read.blocks && read.from.revision > s.store.head.revision) {
        reply_null_array(c);
        return;
    }
    etcd_history_read(&s.store, read.keys, &read.from, &events);
    reply_array(c, 5);
    reply_int(c, s.store.head.revision);
    reply_int(c, s.store.head.compacted);
    reply_int(c, read.from.revision);
    reply_int(c, read.from.position);
    reply_bulk(c, buffer_slice(&events));
}

/* ETCD DUE is a dry run of ETCD UPKEEP. */
static void run_upkeep(struct call *c, bool saves)
{
    OPEN_STORE_AUTO struct open_store s = {0};
    int64_t keep_s;
    if (!call_arg_range(c, ARG_FIRST, 0, KEEP_S_MAX, NULL, &keep_s) || !store_open(c, false, &s))
        return;
    bool more = etcd_request_upkeep(&s.store, keep_s * 1000);
    reply_int(c, saves ? more : s.store.nodes->changed);
    if (saves)
        call_save(c, &s.key, EVENT_NONE);
}

void cmd_etcd_due(struct call *c)
{
    run_upkeep(c, false);
}

void cmd_etcd_upkeep(struct call *c)
{
    run_upkeep(c, true);
}

/* --- commands for interactive use --- */

/* Parses [REVISION n], and [LIMIT n] unless `limit` is NULL. Returns false after an error reply. */
static bool parse_options(struct call *c, int first, int64_t *revision, int64_t *limit)
{
    for (int i = first; i < c->argc; i += 2) {
        if (i + 1 < c->argc && call_arg_is(c, i, "REVISION")) {
            if (!call_arg_range(c, i + 1, 1, ETCD_REVISION_MAX, REVISION_TEXT, revision))
                return false;
        } else if (i + 1 < c->argc && limit != NULL && call_arg_is(c, i, "LIMIT")) {
            if (!call_arg_range(c, i + 1, 1, INT64_MAX, "ERR LIMIT must be positive", limit))
                return false;
        } else {
            reply_syntax_error(c);
            return false;
        }
    }
    return true;
}

void cmd_etcd_init(struct call *c)
{
    OPEN_STORE_AUTO struct open_store s = {0};
    int64_t revision = 0;
    if (!parse_options(c, ARG_FIRST, &revision, NULL) || !store_open(c, true, &s))
        return;
    if (revision != 0 && revision < s.store.head.revision) {
        reply_error(c, "ERR The store is at revision %lld, and a revision can only be raised",
                    (long long)s.store.head.revision);
        return;
    }
    if (revision > s.store.head.revision)
        etcd_head_raise(&s.store.head, revision);
    etcd_commit(&s.store);
    reply_int(c, s.store.head.revision);
    call_save(c, &s.key, EVENT_NONE);
}

/* Fills `pairs` with the fields of a RangeReply. Returns false if the handler must stop. */
static bool read_range(struct call *c, const Etcd__Range *range, struct buffer *pairs)
{
    OPEN_STORE_AUTO struct open_store s = {0};
    return !reply_if_error(c, etcd_range_check(range)) && store_open(c, false, &s) &&
           !reply_if_error(c, etcd_range(&s.store, range, pairs));
}

/* Takes the next Pair of a RangeReply. ret_fields is indexed by the numbers of its fields. */
static bool take_pair(struct slice *rest, struct proto_field ret_fields[7])
{
    struct proto_field pair, field;
    if (!proto_next(rest, &pair) || pair.number != 2)
        return false;
    memset(ret_fields, 0, 7 * sizeof(*ret_fields));
    while (proto_next(&pair.bytes, &field) && field.number < 7)
        ret_fields[field.number] = field;
    return true;
}

void cmd_etcd_get(struct call *c)
{
    BUFFER_AUTO struct buffer pairs = {0};
    struct proto_field fields[7];
    Etcd__Range range = ETCD__RANGE__INIT;
    range.key = proto_binary(call_arg(c, ARG_FIRST));
    if (!parse_options(c, ARG_FIRST + 1, &range.revision, NULL) || !read_range(c, &range, &pairs))
        return;
    struct slice rest = buffer_slice(&pairs);
    if (take_pair(&rest, fields))
        reply_bulk(c, fields[5].bytes);
    else
        reply_null(c);
}

void cmd_etcd_range(struct call *c)
{
    BUFFER_AUTO struct buffer pairs = {0};
    struct proto_field fields[7];
    uint64_t count = 0;
    Etcd__Range range = ETCD__RANGE__INIT;
    const struct slice unbounded = slice_make("", 1), first = call_arg(c, ARG_FIRST),
                       end = call_arg(c, ARG_FIRST + 1);
    range.key = proto_binary(first.len > 0 ? first : unbounded);
    range.end = proto_binary(end.len > 0 ? end : unbounded);
    if (!parse_options(c, ARG_FIRST + 2, &range.revision, &range.limit) ||
        !read_range(c, &range, &pairs))
        return;
    for (struct slice rest = buffer_slice(&pairs); take_pair(&rest, fields);)
        count++;
    reply_array(c, count);
    for (struct slice rest = buffer_slice(&pairs); take_pair(&rest, fields);) {
        reply_array(c, 3);
        reply_bulk(c, fields[1].bytes);
        reply_bulk(c, fields[5].bytes);
        reply_int(c, fields[3].value);
    }
}

void cmd_etcd_help(struct call *c)
{
    reply_help(c);
}
