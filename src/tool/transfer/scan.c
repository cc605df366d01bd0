#include "transfer/scan.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "client/interrupt.h"
#include "client/now.h"
#include "ring/slot.h"
#include "transfer/scan_collections.h"
#include "types/leaf.h"

#define COUNT             "1000"
#define SCAN_VALUES_BYTES "8388608"
#define VALUES_BYTES_MAX                                                                      \
    ((int64_t)16 << 20)                   /* asked for at once, unless a single one is longer \
                                           */
#define SIBLINGS_BYTES ((int64_t)1 << 20) /* what writes may leave in a key with siblings */
#define BITMAP_BYTES   ((int64_t)1 << 20) /* a guess: Kvrocks refuses STRLEN for a bitmap */

struct key_info {
    bool is_string, has_siblings;
    enum head_type type;  /* of a collection that is wanted; else 0 */
    int64_t bytes;        /* of the value */
    int64_t expiry;       /* since 1970; -1 none, -2 gone */
    uint64_t reread_rows; /* as in struct scan_key */
};

struct slot_progress {
    bool begun;
    struct buffer last_key;
};

struct scan {
    const struct scan_from *from;
    struct client *source; /* from->client */
    const char *match;
    entry_visit visit;
    names_visit visit_names; /* in place of `visit`; or NULL */
    void *ctx;
    struct scan_counts *counts;
    struct failure *failure;
    enum scan_times times;
    bool with_values, ended;
    struct slot_progress *slots; /* NULL, or SLOT_COUNT */
    struct scan_collections collections;
};

static void count_left(struct scan *s, struct slice key, struct slice type)
{
    struct scan_counts *counts = s->counts;
    size_t i = 0;
    while (i < counts->left_count && !slice_is_word(type, counts->left[i].type))
        i++;
    if (i == SCAN_TYPES_MAX)
        i--;
    if (i == counts->left_count) {
        counts->left_count++;
        snprintf(counts->left[i].type, sizeof(counts->left[i].type), "%.*s",
                 i == SCAN_TYPES_MAX - 1 ? 5 : (int)type.len,
                 i == SCAN_TYPES_MAX - 1 ? "other" : (const char *)type.data);
    }
    counts->left[i].keys++;
    if (s->from->skipped != NULL)
        s->from->skipped(s->ctx, key, counts->left[i].type);
}

static int status_of(const struct resp_reply *error)
{
    if (retry_helps(error))
        return ST_CLOSED;
    return client_error_is(error, "MOVED") || client_error_is(error, "ASK") ? SCAN_MOVED
                                                                            : ST_DENIED;
}

int scan_unexpected(const struct scan_from *from, const char *command,
                    const struct resp_reply *reply, struct failure *failure)
{
    if (reply->type == RESP_REPLY_ERROR)
        return failure_set(failure, status_of(reply), "%s refuses %s: %.*s%s", from->name, command,
                           (int)reply->len, reply->data, from->advice(reply));
    return failure_set(failure, ST_PROTOCOL, "%s answers %s in a way it should not.", from->name,
                       command);
}

static int unexpected(struct scan *s, const char *command, const struct resp_reply *reply)
{
    return scan_unexpected(s->from, command, reply, s->failure);
}

void scan_queue(const struct scan_from *from, size_t argc, const struct slice *argv)
{
    if (from->is_asking)
        connection_queue(from->client->connection, 1, (struct slice[]){slice_str("ASKING")});
    connection_queue(from->client->connection, argc, argv);
    if (from->repeats == NULL)
        return;
    buffer_append_varint(&from->repeats->requests, argc);
    for (size_t i = 0; i < argc; i++)
        leaf_append_word(&from->repeats->requests, argv[i]);
}

/* Takes the first of the kept requests, and queues it unless `connection` is NULL. */
static void take_request(struct slice *requests, struct connection *connection)
{
    uint64_t argc;
    CHECK(take_varint(requests, &argc));
    MEM_AUTO struct slice *argv = mem_alloc(argc * sizeof(*argv));
    for (size_t i = 0; i < argc; i++)
        CHECK(leaf_take_word(requests, &argv[i]));
    if (connection != NULL)
        connection_queue(connection, argc, argv);
}

static int receive_repeating(const struct scan_from *from, struct failure *failure,
                             struct resp_reply *ret_reply)
{
    struct scan_repeats *r = from->repeats;
    struct slice open = leaf_from(buffer_slice(&r->requests), r->answered_bytes);
    int st;
    while (retry_is_loss(st = connection_receive(from->client->connection, failure, ret_reply)) ||
           (st == 0 && retry_helps(ret_reply))) {
        if (st == 0) {
            scan_unexpected(from, "a read", ret_reply, failure);
            resp_reply_free(ret_reply);
        }
        if (retry_reconnect(&r->retry, from->client, false, failure) < 0)
            return failure->status;
        for (struct slice rest = open; rest.len > 0;)
            take_request(&rest, from->client->connection);
    }
    take_request(&open, NULL);
    if (open.len == 0)
        buffer_clear(&r->requests);
    r->answered_bytes = r->requests.len - open.len;
    r->retry.failures = 0;
    return st;
}

int scan_next(const struct scan_from *from, struct failure *failure, struct resp_reply *ret_reply)
{
    if (from->repeats != NULL)
        return receive_repeating(from, failure, ret_reply);
    REPLY_AUTO struct resp_reply asked = {0};
    int st = from->is_asking ? connection_receive(from->client->connection, failure, &asked) : 0;
    if (asked.type == RESP_REPLY_ERROR)
        return scan_unexpected(from, "ASKING", &asked, failure);
    return st < 0 ? st : connection_receive(from->client->connection, failure, ret_reply);
}

int scan_receive(const struct scan_from *from, const char *command, enum resp_reply_type type,
                 struct failure *failure, struct resp_reply *ret_reply)
{
    int st = scan_next(from, failure, ret_reply);
    if (st == 0 && ret_reply->type != type) {
        st = scan_unexpected(from, command, ret_reply, failure);
        resp_reply_free(ret_reply);
    }
    return st;
}

static void ask(struct scan *s, const char *command, struct slice key)
{
    scan_queue(s->from, 2, (struct slice[]){slice_str(command), key});
}

/* Kvrocks has types of its own. GET reads its bitmaps, but these have no form that Redis knows. */
static bool is_opaque(struct slice type)
{
    return slice_is_word(type, "hyperloglog") || slice_is_word(type, "sortedint");
}

static int refuse_opaque(struct scan *s, struct slice key, struct slice type)
{
    part_begin(&s->collections.maker, (struct entry_view){.key = key});
    return part_refuse(&s->collections.maker,
                       "a %.*s of Kvrocks can't be copied: build it again in Torc", (int)type.len,
                       (const char *)type.data);
}

/* Type, length and expiry of one key, asked for before. */
static int receive_info(struct scan *s, struct slice key, struct key_info *ret_info)
{
    struct resp_reply reply;
    struct key_info info = {0};
    int st = scan_receive(s->from, "TYPE", RESP_REPLY_STATUS, s->failure, &reply);
    if (st < 0)
        return st;
    bool is_bitmap = slice_is_word(resp_reply_text(&reply), "bitmap");
    info.bytes = is_bitmap ? BITMAP_BYTES : 0;
    info.is_string = is_bitmap || slice_is_word(resp_reply_text(&reply), "string");
    for (enum head_type type = TYPE_HASH; type <= TYPE_STREAM && !s->from->only_strings; type++)
        if (slice_is_word(resp_reply_text(&reply), head_type_name(type)))
            info.type = type;
    if (slice_is_word(resp_reply_text(&reply), "none"))
        s->counts->vanished++;
    else if (is_opaque(resp_reply_text(&reply)))
        st = refuse_opaque(s, key, resp_reply_text(&reply));
    else if (!info.is_string && info.type == 0)
        count_left(s, key, resp_reply_text(&reply));
    resp_reply_free(&reply);

    if (st == 0)
        st = scan_next(s->from, s->failure, &reply);
    if (st < 0)
        return st;
    if (reply.type == RESP_REPLY_INTEGER && reply.integer > 0) /* other types: an error */
        info.bytes = reply.integer < VALUES_BYTES_MAX ? reply.integer : VALUES_BYTES_MAX;
    info.has_siblings = client_error_is(&reply, "NEEDCONTEXT");
    if (info.has_siblings)
        info.bytes = SIBLINGS_BYTES;
    resp_reply_free(&reply);

    st = scan_receive(s->from, "PTTL", RESP_REPLY_INTEGER, s->failure, &reply);
    if (st < 0)
        return st;
    info.expiry = reply.integer;
    if (s->times != SCAN_TIMES_TOLD && info.expiry >= 0 && /* now, since the visitor may be slow */
        __builtin_add_overflow(reply.integer, wall_ms(), &info.expiry))
        info.expiry = INT64_MAX;
    *ret_info = info;
    return 0;
}

static struct entry_view entry_of(struct slice key, int64_t expiry)
{
    struct entry_view item = {.key = key};
    if (expiry >= 0) {
        item.expires_at_ms = expiry;
        item.ttl_ms = expiry - (int64_t)wall_ms();
        item.ttl_ms = item.ttl_ms < 1 ? 1 : item.ttl_ms; /* about to expire, not lasting */
    }
    return item;
}

/* `sibling` numbers a key's values from 1, or is 0 in a keyspace without SIBLINGS. */
static int deliver(struct scan *s, struct slice key, struct slice value, int64_t expiry,
                   size_t sibling)
{
    struct entry_view item = entry_of(key, expiry);
    item.value = value;
    item.keyspace_siblings = sibling > 0;
    item.is_sibling = sibling > 1;
    s->counts->strings++;
    return s->visit(s->ctx, &item, s->failure);
}

/* A reply of VGET: the context, the values, and their expiry times. */
static int deliver_siblings(struct scan *s, struct slice key, const struct resp_reply *reply)
{
    if (reply->type != RESP_REPLY_ARRAY || reply->count != 3 ||
        reply->items[1].count != reply->items[2].count)
        return unexpected(s, "VGET", reply);
    const struct resp_reply *values = &reply->items[1], *expiries = &reply->items[2];
    int st = 0;
    s->counts->vanished += values->count == 0;
    for (size_t i = 0; st == 0 && i < values->count; i++) {
        int64_t expiry = expiries->items[i].integer;
        st = deliver(s, key, resp_reply_text(&values->items[i]), expiry, i + 1);
    }
    return st;
}

static int fetch_collections(struct scan *s, const struct resp_reply *keys, struct key_info *info)
{
    MEM_AUTO struct scan_key *wanted = mem_alloc(keys->count * sizeof(wanted[0]));
    size_t count = 0;
    for (size_t i = 0; i < keys->count; i++)
        if (info[i].type != 0)
            wanted[count++] = (struct scan_key){
                info[i].type, entry_of(resp_reply_text(&keys->items[i]), info[i].expiry), 0};
    int st = scan_collections_read(&s->collections, wanted, count);
    for (size_t i = 0, at = 0; i < keys->count; i++)
        if (info[i].type != 0)
            info[i].reread_rows = wanted[at++].reread_rows;
    return st;
}

/* Values of keys[from, to), of which the strings are asked for. */
static int fetch_values(struct scan *s, const struct resp_reply *keys, struct key_info *info,
                        size_t from, size_t to)
{
    for (size_t i = from; i < to; i++) {
        if (info[i].is_string)
            ask(s, info[i].has_siblings ? "VGET" : "GET", resp_reply_text(&keys->items[i]));
    }
    int st = 0;
    for (size_t i = from; st == 0 && i < to; i++) {
        if (!info[i].is_string)
            continue;
        struct resp_reply reply;
        st = scan_next(s->from, s->failure, &reply);
        if (st < 0)
            return st;
        if (info[i].has_siblings)
            st = deliver_siblings(s, resp_reply_text(&keys->items[i]), &reply);
        else if (reply.type == RESP_REPLY_STRING)
            st = deliver(s, resp_reply_text(&keys->items[i]), resp_reply_text(&reply),
                         info[i].expiry, 0);
        else if (client_error_is(&reply, "WRONGTYPE") && s->collections.rereads < SCAN_REREADS_MAX)
            info[i].reread_rows = SCAN_FIRST_ROWS;
        else if (reply.type == RESP_REPLY_NIL || client_error_is(&reply, "WRONGTYPE"))
            s->counts->vanished++;
        else
            st = unexpected(s, "GET", &reply);
        resp_reply_free(&reply);
    }
    return st;
}

/* One portion of keys: what they are, then their values in bites of bounded size. A key that was
 * deleted or replaced meanwhile starts again, since its type and expiry may have changed. */
static int take_keys(struct scan *s, const struct resp_reply *keys)
{
    for (size_t i = 0; i < keys->count; i++) {
        if (keys->items[i].type != RESP_REPLY_STRING)
            return unexpected(s, "SCAN", keys);
    }
    int st = 0;
    if (s->times == SCAN_TIMES_UNASKED && keys->count > 0)
        st = scan_ask_times(s->from, resp_reply_text(&keys->items[0]), s->failure, &s->times);
    if (st < 0)
        return st;
    MEM_AUTO struct key_info *info = mem_zalloc(keys->count * sizeof(info[0]));
    s->counts->keys += s->collections.rereads == 0 ? keys->count : 0;
    for (size_t i = 0; i < keys->count; i++) {
        struct slice key = resp_reply_text(&keys->items[i]);
        ask(s, "TYPE", key);
        ask(s, "STRLEN", key);
        ask(s, s->times == SCAN_TIMES_TOLD ? "PEXPIRETIME" : "PTTL", key);
    }
    for (size_t i = 0; st == 0 && i < keys->count; i++)
        st = receive_info(s, resp_reply_text(&keys->items[i]), &info[i]);
    for (size_t from = 0, to; st == 0 && from < keys->count; from = to) {
        int64_t bytes = 0;
        for (to = from; to < keys->count; to++) {
            if (to > from && bytes + info[to].bytes > VALUES_BYTES_MAX)
                break;
            bytes += info[to].bytes;
        }
        st = fetch_values(s, keys, info, from, to);
    }
    if (st == 0)
        st = fetch_collections(s, keys, info);
    s->collections.rereads++;
    for (size_t i = 0; st == 0 && i < keys->count; i++) {
        s->collections.reread_rows = info[i].reread_rows;
        if (info[i].reread_rows > 0)
            st = take_keys(s, &(struct resp_reply){.items = &keys->items[i], .count = 1});
    }
    s->collections.rereads--;
    return st;
}

/* PEXPIRETIME came with Redis 7.0. A server checks the arity first, then the rights, and then the
 * slot. So only a real key shows the rights, and a redirection is no refusal. */
int scan_ask_times(const struct scan_from *from, struct slice key, struct failure *failure,
                   enum scan_times *ret_times)
{
    REPLY_AUTO struct resp_reply reply = {0};
    const struct slice argv[] = {slice_str("PEXPIRETIME"), key};
    scan_queue(from, ARRAY_SIZE(argv), argv);
    int st = scan_next(from, failure, &reply);
    if (st < 0)
        return st;
    if (reply.type == RESP_REPLY_INTEGER || status_of(&reply) != ST_DENIED)
        *ret_times = SCAN_TIMES_TOLD;
    else
        *ret_times =
            client_error_is(&reply, "ERR unknown") ? SCAN_TIMES_LACKING : SCAN_TIMES_DENIED;
    return 0;
}

static void ask_portion(struct scan *s, struct slice cursor)
{
    struct slice argv[8] = {slice_str("SCAN"), cursor, slice_str("COUNT"), slice_str(COUNT)};
    size_t argc = 4;
    if (s->match != NULL) {
        argv[argc++] = slice_str("MATCH");
        argv[argc++] = slice_str(s->match);
    }
    if (s->with_values) {
        argv[argc++] = slice_str("VALUES");
        argv[argc++] = slice_str(SCAN_VALUES_BYTES);
    }
    scan_queue(s->from, argc, argv);
}

/* Key, value and expiry time. */
static bool has_value(const struct resp_reply *item)
{
    return item->type == RESP_REPLY_ARRAY && item->count == 3 &&
           item->items[0].type == RESP_REPLY_STRING && item->items[1].type == RESP_REPLY_STRING &&
           item->items[2].type == RESP_REPLY_INTEGER;
}

/* SCAN lists such a key, but no client can read it. An abandoned migration leaves them behind. */
static bool is_foreign(const struct scan_from *from, const struct resp_reply *key)
{
    uint16_t owner = from->owners != NULL ? from->owners[slot_of(resp_reply_text(key))] : 0;
    return owner != 0 && owner != from->owner;
}

static int take_bare_keys(struct scan *s, const struct resp_reply *portion)
{
    MEM_AUTO struct resp_reply *items = mem_alloc(portion->count * sizeof(items[0]));
    struct resp_reply keys = {.type = RESP_REPLY_ARRAY, .items = items};
    for (size_t i = 0; i < portion->count; i++)
        if (is_foreign(s->from, &portion->items[i]))
            s->counts->foreign++;
        else if (!has_value(&portion->items[i]))
            items[keys.count++] = portion->items[i];
    return take_keys(s, &keys);
}

/* Torc's SCAN goes back when the keyspace spreads, or when a cursor's key is gone. In any layout it
 * returns the keys of a slot in ascending order. So a key that is not above the last one of its
 * slot has come before, or is newer than the scan. */
static void drop_repeats(struct scan *s, struct resp_reply *portion)
{
    size_t kept = 0;
    if (s->slots == NULL)
        s->slots = mem_zalloc(SLOT_COUNT * sizeof(s->slots[0]));
    for (size_t i = 0; i < portion->count; i++) {
        struct resp_reply *item = &portion->items[i];
        struct slice key = resp_reply_text(has_value(item) ? &item->items[0] : item);
        struct slot_progress *slot = &s->slots[slot_of(key)];
        if (slot->begun && slice_compare(key, buffer_slice(&slot->last_key)) <= 0) {
            resp_reply_free(item);
            continue;
        }
        slot->begun = true;
        buffer_clear(&slot->last_key);
        buffer_append_slice(&slot->last_key, key);
        portion->items[kept++] = *item;
    }
    portion->count = kept;
}

/* The server reads the next portion while the values of this one are delivered. */
static int take_portion(struct scan *s, struct slice cursor, struct resp_reply *portion)
{
    int st = s->visit_names != NULL ? s->visit_names(s->ctx, portion, s->failure)
                                    : take_bare_keys(s, portion);
    s->ended = slice_equal(cursor, slice_str("0"));
    if (st == 0 && !s->ended) {
        ask_portion(s, cursor);
        st = connection_send(s->source->connection, s->failure);
    }
    for (size_t i = 0; st == 0 && s->visit != NULL && i < portion->count; i++) {
        if (!has_value(&portion->items[i]))
            continue;
        const struct resp_reply *row = portion->items[i].items;
        s->counts->keys++;
        st = deliver(s, resp_reply_text(&row[0]), resp_reply_text(&row[1]), row[2].integer, 0);
    }
    return st;
}

static int next_portion(struct scan *s, bool first)
{
    struct resp_reply reply;
    int st = scan_next(s->from, s->failure, &reply);
    if (st < 0)
        return st;
    if (first && s->with_values && client_error_is(&reply, "ERR")) { /* an older server */
        s->with_values = false;
        ask_portion(s, slice_str("0"));
    } else if (reply.type != RESP_REPLY_ARRAY || reply.count != 2 ||
               reply.items[0].type != RESP_REPLY_STRING ||
               reply.items[1].type != RESP_REPLY_ARRAY) {
        st = unexpected(s, "SCAN", &reply);
    } else {
        if (s->with_values && s->visit != NULL) /* only Torc accepts VALUES */
            drop_repeats(s, &reply.items[1]);
        st = take_portion(s, resp_reply_text(&reply.items[0]), &reply.items[1]);
    }
    resp_reply_free(&reply);
    return st;
}

static struct scan scan_make(const struct scan_from *from, entry_visit visit, void *ctx,
                             struct scan_counts *counts, struct failure *failure)
{
    return (struct scan){
        .from = from,
        .source = from->client,
        .visit = visit,
        .ctx = ctx,
        .counts = counts,
        .failure = failure,
        .collections = {.from = from,
                        .counts = counts,
                        .maker = {.visit = visit, .ctx = ctx, .failure = failure}}};
}

static int take_portions(struct scan *s, const char *match)
{
    int st = 0;
    s->match = match;
    ask_portion(s, slice_str("0"));
    for (bool first = true; st == 0 && !s->ended; first = false) {
        st = next_portion(s, first);
        if (st == 0 && interrupt_pending())
            st = failure_set(s->failure, ST_AGAIN, "interrupted.");
    }
    return st;
}

static int scan_end(struct scan *s, int st)
{
    part_maker_free(&s->collections.maker);
    for (size_t i = 0; s->slots != NULL && i < SLOT_COUNT; i++)
        buffer_free(&s->slots[i].last_key);
    free(s->slots);
    if (st < 0)
        client_disconnect(s->source); /* answers may still be on their way */
    return st;
}

int scan_run(const struct scan_from *from, const char *match, entry_visit visit, void *ctx,
             struct scan_counts *counts, struct failure *failure)
{
    struct scan s = scan_make(from, visit, ctx, counts, failure);
    int st = client_connect(from->client, failure);
    s.with_values = from->is_torc; /* a user who may not run PEXPIRETIME gets no values */
    return scan_end(&s, st < 0 ? st : take_portions(&s, match));
}

int scan_names(const struct scan_from *from, const char *match, names_visit visit, void *ctx,
               struct failure *failure)
{
    struct scan s = scan_make(from, NULL, ctx, NULL, failure);
    s.visit_names = visit;
    s.with_values = from->is_torc;
    return scan_end(&s, take_portions(&s, match));
}

int scan_keys(const struct scan_from *from, const struct resp_reply *keys, entry_visit visit,
              void *ctx, struct failure *failure)
{
    struct scan_counts counts = {0};
    struct scan s = scan_make(from, visit, ctx, &counts, failure);
    int st = client_connect(from->client, failure);
    return scan_end(&s, st < 0 ? st : take_keys(&s, keys));
}

uint64_t scan_estimate(struct client *source)
{
    struct failure ignored;
    struct resp_reply reply;
    if (client_call_words(source, &ignored, &reply, 1, (const char *[]){"DBSIZE"}) < 0)
        return 0;
    uint64_t keys =
        reply.type == RESP_REPLY_INTEGER && reply.integer > 0 ? (uint64_t)reply.integer : 0;
    resp_reply_free(&reply);
    return keys;
}
