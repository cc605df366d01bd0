#include "client/sink.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "client/keyspaces.h"
#include "client/quote.h"

#define SEND_BYTES      (64u << 10) /* queued before the socket is troubled */
#define KEY_SHOWN_BYTES 40          /* at most four times as long when quoted */

struct request {
    struct sink_mark mark;
    bool follows; /* the one before it, and is not told of */
    bool is_step, ends_steps;
    bool probes; /* its reply tells the keyspace's kind */
    size_t bytes;
};

enum keyspace_kind { KIND_UNKNOWN, KIND_PLAIN, KIND_SIBLINGS };

struct sink {
    struct client *client;
    const struct sink_ops *ops;
    void *ctx;
    sink_predict predict; /* NULL: commands are sent */
    void *predict_ctx;
    struct request ring[SINK_REQUESTS_MAX];
    size_t first, count, bytes;
    bool is_full; /* -OOM has ended the run */
    /* The keyspace that was written last, named as in struct client: */
    int keyspace;
    char keyspace_name[CLIENT_KEYSPACE_BYTES_MAX + 1];
    enum keyspace_kind kind;
    /* Of the record whose steps are being answered: */
    struct buffer error;
    uint64_t empty_steps;
    uint64_t empty_replies; /* of all that were stored */
};

void sink_mark_key(struct sink_mark *mark, struct slice key)
{
    BUFFER_AUTO struct buffer text = {0};
    bool cut = key.len > KEY_SHOWN_BYTES;
    quote_append(&text, cut ? slice_make(key.data, KEY_SHOWN_BYTES) : key);
    snprintf(mark->key, sizeof(mark->key), "%.*s%s", (int)text.len, (const char *)text.data,
             cut ? "..." : "");
}

struct sink *sink_create(struct client *client, const struct sink_ops *ops, void *ctx)
{
    struct sink *s = mem_zalloc(sizeof(*s));
    s->client = client;
    s->ops = ops;
    s->ctx = ctx;
    return s;
}

void sink_free(struct sink *s)
{
    if (s != NULL)
        buffer_free(&s->error);
    free(s);
}

void sink_reset(struct sink *s)
{
    s->first = s->count = s->bytes = 0;
    s->empty_steps = 0;
    buffer_clear(&s->error);
}

void sink_spoil(struct sink *s, struct slice error)
{
    if (s->error.len == 0)
        buffer_append_slice(&s->error, error.len > 0 ? error : slice_str("ERR"));
}

bool sink_is_spoiled(const struct sink *s)
{
    return s->error.len > 0;
}

uint64_t sink_empty_replies(const struct sink *s)
{
    return s->empty_replies;
}

static void answer_steps(struct sink *s, const struct sink_mark *mark)
{
    if (sink_is_spoiled(s)) {
        s->ops->refused(s->ctx, mark, buffer_slice(&s->error));
    } else {
        s->empty_replies += s->empty_steps;
        s->ops->stored(s->ctx, mark);
    }
    s->empty_steps = 0;
    buffer_clear(&s->error);
}

/* Errors after which no other write would fare better. */
static bool is_fatal(const struct resp_reply *reply)
{
    static const char *const codes[] = {
        "DISKFULL", "OOM",        "LOADING", "NOAUTH",      "NOPERM",     "READONLY", "MISCONF",
        "BUSY",     "MASTERDOWN", "DENIED",  "CLUSTERDOWN", "NOREPLICAS", "MOVED"};
    for (size_t i = 0; i < ARRAY_SIZE(codes); i++) {
        if (client_error_is(reply, codes[i]))
            return true;
    }
    return false;
}

static int take(struct sink *s, struct resp_reply *reply, struct failure *failure)
{
    struct request *request = &s->ring[s->first];
    int st = 0;
    if (request->probes && reply->type != RESP_REPLY_ERROR)
        s->kind = KIND_PLAIN;
    if (request->probes && client_error_is(reply, "NEEDCONTEXT")) {
        s->kind = KIND_SIBLINGS;
    } else if (is_fatal(reply)) {
        s->is_full = client_error_is(reply, "OOM");
        /* a server that is starting is as good as one that can't be reached yet */
        st = failure_set(failure, client_error_is(reply, "LOADING") ? ST_CLOSED : ST_DENIED,
                         "the server accepts no writes: %.*s%s", (int)reply->len, reply->data,
                         client_advice(reply));
    } else if (request->is_step) {
        if (reply->type == RESP_REPLY_ERROR)
            sink_spoil(s, resp_reply_text(reply));
        s->empty_steps += reply->type == RESP_REPLY_ARRAY && reply->count == 0;
        if (request->ends_steps)
            answer_steps(s, &request->mark);
    } else if (reply->type == RESP_REPLY_ERROR) {
        s->ops->refused(s->ctx, &request->mark, resp_reply_text(reply));
    } else if (reply->type == RESP_REPLY_NIL && s->ops->skipped != NULL) {
        s->ops->skipped(s->ctx, &request->mark);
    } else if (!request->follows) {
        s->ops->stored(s->ctx, &request->mark);
    }
    s->first = (s->first + 1) % SINK_REQUESTS_MAX;
    s->count--;
    s->bytes -= request->bytes;
    resp_reply_free(reply);
    return st;
}

static int wait_one(struct sink *s, struct failure *failure)
{
    struct resp_reply reply;
    int st = connection_receive(s->client->connection, failure, &reply);
    return st < 0 ? st : take(s, &reply, failure);
}

/* Takes the answers that are there. */
static int drain(struct sink *s, struct failure *failure)
{
    struct resp_reply reply;
    int st = 0;
    while (st == 0 && s->count > 0) {
        st = connection_try_receive(s->client->connection, failure, &reply);
        if (st == 0)
            st = take(s, &reply, failure);
    }
    return st == ST_AGAIN ? 0 : st;
}

void sink_set_dry(struct sink *s, sink_predict predict, void *ctx)
{
    s->predict = predict;
    s->predict_ctx = ctx;
}

static int take_prediction(struct sink *s, size_t argc, const struct slice *argv,
                           struct request request, struct failure *failure)
{
    struct buffer error = {0};
    struct resp_reply reply = {.type = RESP_REPLY_INTEGER};
    int st = s->predict(s->predict_ctx, argc, argv, &error, failure);
    if (st < 0 || error.len == 0) {
        buffer_free(&error);
    } else { /* the reply owns the bytes */
        buffer_append_u8(&error, '\0');
        reply =
            (struct resp_reply){.type = RESP_REPLY_ERROR, .data = error.data, .len = error.len - 1};
    }
    if (st < 0)
        return st;
    CHECK(s->count == 0);
    s->ring[s->first] = request;
    s->count++;
    return take(s, &reply, failure);
}

static int queue(struct sink *s, size_t argc, const struct slice *argv, struct request request,
                 struct failure *failure)
{
    if (s->predict != NULL)
        return take_prediction(s, argc, argv, request, failure);
    for (size_t i = 1; i < argc; i++)
        request.bytes += argv[i].len;
    int st = client_connect(s->client, failure);
    while (st == 0 && (s->count == SINK_REQUESTS_MAX ||
                       (s->count > 0 && s->bytes + request.bytes > SINK_BYTES_MAX)))
        st = wait_one(s, failure);
    if (st < 0)
        return st;
    connection_queue(s->client->connection, argc, argv);
    s->ring[(s->first + s->count++) % SINK_REQUESTS_MAX] = request;
    s->bytes += request.bytes;
    return connection_unsent_bytes(s->client->connection) < SEND_BYTES ? 0 : drain(s, failure);
}

int sink_command(struct sink *s, size_t argc, const struct slice *argv, bool counts,
                 const struct sink_mark *mark, struct failure *failure)
{
    return queue(s, argc, argv, (struct request){.mark = *mark, .follows = !counts}, failure);
}

int sink_step(struct sink *s, size_t argc, const struct slice *argv, struct failure *failure)
{
    return queue(s, argc, argv, (struct request){.is_step = true}, failure);
}

void sink_end_steps(struct sink *s, const struct sink_mark *mark)
{
    if (s->count == 0) {
        answer_steps(s, mark);
        return;
    }
    struct request *last = &s->ring[(s->first + s->count - 1) % SINK_REQUESTS_MAX];
    CHECK(last->is_step && !last->ends_steps);
    last->ends_steps = true;
    last->mark = *mark;
}

static enum keyspace_kind kind_of_current(const struct sink *s)
{
    const struct client *c = s->client;
    if (c->keyspace_name[0] == '\0' && c->keyspace < KEYSPACES_NUMBERED)
        return KIND_PLAIN;
    bool same = c->keyspace == s->keyspace && strcmp(c->keyspace_name, s->keyspace_name) == 0;
    return same ? s->kind : KIND_UNKNOWN;
}

bool sink_adds_siblings(const struct sink *s)
{
    return kind_of_current(s) == KIND_SIBLINGS;
}

/* Sends the SET and waits for its reply. In a keyspace with SIBLINGS the caller hears nothing. */
static int probe(struct sink *s, size_t argc, const struct slice *set, struct request request,
                 struct failure *failure)
{
    s->keyspace = s->client->keyspace;
    memcpy(s->keyspace_name, s->client->keyspace_name, sizeof(s->keyspace_name));
    s->kind = KIND_UNKNOWN;
    request.probes = true;
    int st = queue(s, argc, set, request, failure);
    return st == 0 ? sink_finish(s, failure) : st;
}

int sink_put(struct sink *s, const struct sink_write *write, const struct sink_mark *mark,
             struct failure *failure)
{
    char number[24];
    int64_t expiry = write->expires_at_ms ? write->expires_at_ms : write->ttl_ms;
    snprintf(number, sizeof(number), "%" PRId64, expiry);
    const struct slice set[] = {slice_str("SET"), write->key, write->value,
                                slice_str(write->expires_at_ms ? "PXAT" : "PX"), slice_str(number)};
    const struct slice persist[] = {slice_str("PERSIST"), write->key};
    const struct request request = {.mark = *mark, .follows = write->uncounted};
    enum keyspace_kind kind = kind_of_current(s);
    int st = 0;
    if (kind != KIND_SIBLINGS)
        st = (kind == KIND_PLAIN ? queue : probe)(s, expiry ? 5 : 3, set, request, failure);
    if (st < 0)
        return st;
    if (kind == KIND_PLAIN || s->kind != KIND_SIBLINGS)
        return write->for_good ? sink_command(s, 2, persist, false, mark, failure) : 0;
    const struct slice vset[] = {slice_str("VSET"),
                                 write->key,
                                 slice_str(""),
                                 write->value,
                                 expiry ? set[3] : persist[0],
                                 set[4]};
    return queue(s, expiry ? 6 : write->for_good ? 5 : 4, vset, request, failure);
}

int sink_put_missing(struct sink *s, const struct sink_write *write, const struct sink_mark *mark,
                     struct failure *failure)
{
    /* A separate PERSIST could remove the TTL of another client's write. */
    static const char script[] =
        "return redis.call('SET', KEYS[1], ARGV[1], 'NX') and redis.call('PERSIST', KEYS[1])";
    char number[24];
    snprintf(number, sizeof(number), "%" PRId64, write->expires_at_ms);
    const struct slice set[] = {slice_str("SET"), write->key,        write->value,
                                slice_str("NX"),  slice_str("PXAT"), slice_str(number)};
    const struct slice eval[] = {slice_str("EVAL"), slice_str(script), slice_str("1"), write->key,
                                 write->value};
    if (write->for_good)
        return sink_command(s, ARRAY_SIZE(eval), eval, true, mark, failure);
    return sink_command(s, write->expires_at_ms ? 6 : 4, set, true, mark, failure);
}

static int delete_key(struct sink *s, struct slice key, struct failure *failure)
{
    REPLY_AUTO struct resp_reply reply = {0};
    int st = client_call(s->client, 2, (struct slice[]){slice_str("DEL"), key}, failure, &reply);
    if (st == 0 && reply.type == RESP_REPLY_ERROR)
        st = failure_set(failure, ST_DENIED, "a key that is stored in part can't be deleted: %s",
                         (const char *)reply.data);
    return st;
}

int sink_put_parts(struct sink *s, const struct sink_write *write, size_t part_bytes, bool evicts,
                   const struct sink_mark *mark, struct failure *failure)
{
    char number[24];
    const struct slice value = write->value;
    struct sink_write first = *write;
    CHECK(s->predict == NULL);
    CHECK(part_bytes > 0 && part_bytes < value.len);
    first.value.len = part_bytes;
    if (!evicts) /* the TTL comes last: SETRANGE would pad an expired key with zeros */
        first = (struct sink_write){.key = first.key, .value = first.value, .for_good = true};
    int st = sink_put(s, &first, mark, failure);
    if (st == 0)
        st = sink_finish(s, failure);
    for (size_t at = part_bytes; st == 0 && at < value.len; at += part_bytes) {
        REPLY_AUTO struct resp_reply length = {0};
        size_t len = value.len - at < part_bytes ? value.len - at : part_bytes;
        snprintf(number, sizeof(number), "%zu", at);
        const struct slice part = slice_make(value.data + at, len);
        const struct slice append[] = {slice_str("APPEND"), write->key, part};
        const struct slice set[] = {slice_str("SETRANGE"), write->key, slice_str(number), part};
        st = evicts ? client_call(s->client, ARRAY_SIZE(append), append, failure, &length)
                    : client_call(s->client, ARRAY_SIZE(set), set, failure, &length);
        if (st == 0 && length.type == RESP_REPLY_ERROR)
            s->ops->refused(s->ctx, mark, resp_reply_text(&length));
        if (st == 0 && length.integer != (int64_t)(at + len))
            return delete_key(s, write->key, failure);
    }
    if (st < 0 || evicts || write->expires_at_ms == 0)
        return st;
    snprintf(number, sizeof(number), "%" PRId64, write->expires_at_ms);
    const struct slice expire[] = {slice_str("PEXPIREAT"), write->key, slice_str(number)};
    st = sink_command(s, ARRAY_SIZE(expire), expire, false, mark, failure);
    return st == 0 ? sink_finish(s, failure) : st;
}

void sink_abandon_key(struct sink *s, struct slice key)
{
    struct failure ignored; /* the caller reports the first failure */
    if (!s->is_full || s->predict != NULL)
        return;
    for (; s->count > 0; s->count--) {
        REPLY_AUTO struct resp_reply reply = {0};
        if (connection_receive(s->client->connection, &ignored, &reply) < 0)
            return;
    }
    sink_reset(s);
    delete_key(s, key, &ignored);
}

int sink_finish(struct sink *s, struct failure *failure)
{
    int st = 0;
    while (st == 0 && s->count > 0)
        st = wait_one(s, failure);
    return st;
}
