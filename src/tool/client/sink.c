#include "client/sink.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "client/keyspaces.h"
#include "client/quote.h"
#include "client/retry.h"

#define SEND_BYTES      (64u << 10) /* queued before the socket is troubled */
#define KEY_SHOWN_BYTES 40          /* at most four times as long when quoted */

/* What becomes of a request that is under way when it, or an earlier one, has to be sent again. */
enum repeat {
    REPEAT_ALWAYS,       /* it overwrites, so the last one for a key must come last again */
    REPEAT_WITH_RECORD,  /* it appends, so its record starts again, with the DEL */
    REPEAT_UNANSWERED,   /* its first reply counts, if there was one */
    REPEAT_IF_UNAPPLIED, /* the same, but it fails if its outcome is unknown */
};

struct request {
    struct request *next;
    struct sink_mark mark;
    bool follows; /* the one before it, and is not told of */
    bool is_step, ends_steps;
    bool probes; /* its reply tells the keyspace's kind */
    enum repeat repeat;
    bool was_uncertain, was_taken; /* in an earlier attempt */
    bool has_reply;                /* none is awaited */
    struct resp_reply reply;
    size_t bytes, argc;
    struct slice *argv; /* the words are copies, unless `bytes` exceeds SINK_BYTES_MAX */
};

enum keyspace_kind { KIND_UNKNOWN, KIND_PLAIN, KIND_SIBLINGS };

struct sink {
    struct client *client;
    const struct sink_ops *ops;
    void *ctx;
    sink_predict predict; /* NULL: commands are sent */
    void *predict_ctx;
    /* A list. Those before `awaited` are the answered steps of its record. */
    struct request *oldest, *awaited, *newest;
    size_t count, bytes; /* from `awaited` on */
    size_t answered_bytes;
    bool lacks_start; /* that record was too long to keep */
    struct retry retry;
    bool rereads;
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
    if (s == NULL)
        return;
    sink_reset(s);
    buffer_free(&s->error);
    free(s);
}

static void forget_answered(struct sink *s)
{
    for (struct request *r; (r = s->oldest) != s->awaited; free(r)) {
        s->oldest = r->next;
        resp_reply_free(&r->reply);
    }
    s->answered_bytes = 0;
}

void sink_reset(struct sink *s)
{
    s->awaited = NULL;
    forget_answered(s);
    s->count = s->bytes = 0;
    s->lacks_start = false;
    s->empty_steps = 0;
    buffer_clear(&s->error);
}

void sink_set_rereading(struct sink *s)
{
    s->rereads = true;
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

static int refuse_writes(const struct resp_reply *error, struct failure *failure)
{
    return failure_set(failure, ST_DENIED, "the server accepts no writes: %.*s%s", (int)error->len,
                       error->data, client_advice(error));
}

/* Tells the caller of a final reply. */
static int answer(struct sink *s, const struct request *request, const struct resp_reply *reply,
                  struct failure *failure)
{
    if (request->probes && reply->type != RESP_REPLY_ERROR)
        s->kind = KIND_PLAIN;
    if (request->probes && client_error_is(reply, "NEEDCONTEXT")) {
        s->kind = KIND_SIBLINGS;
    } else if (retry_class_of(reply) != RETRY_OWN) {
        s->is_full = client_error_is(reply, "OOM");
        return refuse_writes(reply, failure);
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
    return 0;
}

static int receive(struct sink *s, struct request *r, bool waits, struct failure *failure)
{
    if (r->has_reply)
        return 0;
    int st = (waits ? connection_receive : connection_try_receive)(s->client->connection, failure,
                                                                   &r->reply);
    r->has_reply = st == 0;
    if (r->was_uncertain)
        retry_accept_applied(&r->reply);
    return st;
}

/* --- sending again --- */

static bool leaves_record_open(const struct request *r)
{
    return r->is_step && !r->ends_steps;
}

/* Takes the request's reply away, so that it is sent again. An `error` fails it instead. */
static void replace_reply(struct request *r, const char *error)
{
    resp_reply_free(&r->reply);
    r->has_reply = error != NULL;
    if (error != NULL)
        r->reply = (struct resp_reply){
            .type = RESP_REPLY_ERROR, .data = (uint8_t *)mem_strdup(error), .len = strlen(error)};
}

/* Returns whether the request's outcome is unknown. */
static bool prepare_repeat(struct request *r)
{
    enum retry_class class = r->has_reply ? retry_class_of(&r->reply) : RETRY_UNCERTAIN;
    r->was_uncertain |= class == RETRY_UNCERTAIN;
    if (class == RETRY_UNCERTAIN && r->repeat == REPEAT_IF_UNAPPLIED)
        replace_reply(r, "the value got no answer, and sending it again could add it twice: check "
                         "the key with VGET");
    else if (class != RETRY_OWN || r->repeat < REPEAT_UNANSWERED)
        replace_reply(r, NULL);
    return class == RETRY_UNCERTAIN;
}

/* Goes back to the start of the first record, if its remaining steps append. These steps fail
 * instead if the record has failed anyway, or if its start is forgotten. Returns false for the
 * latter. */
static bool rewind_record(struct sink *s)
{
    bool appends = false, gives_up = s->lacks_start || sink_is_spoiled(s);
    for (struct request *r = s->awaited; r != NULL; r = leaves_record_open(r) ? r->next : NULL) {
        appends |= r->repeat == REPEAT_WITH_RECORD;
        if (r->repeat == REPEAT_WITH_RECORD && gives_up)
            replace_reply(r, "its transfer was interrupted, and it is too large to be sent again, "
                             "so it is not stored: import it again");
    }
    if (!appends || gives_up)
        return !appends || sink_is_spoiled(s);
    for (const struct request *r = s->oldest; r != s->awaited; r = r->next) {
        s->count++;
        s->bytes += r->bytes;
    }
    s->awaited = s->oldest;
    s->answered_bytes = s->empty_steps = 0;
    return true;
}

/* It never returns ST_CLOSED, so that the caller does not try again after the deadline. */
static int reconnect(struct sink *s, struct retry *retry, bool is_lost, bool is_uncertain,
                     struct failure *failure)
{
    retry->timeout_ms = s->client->timeout_ms;
    int st = is_lost && !s->client->retries
                 ? failure->status
                 : retry_reconnect(retry, s->client, is_uncertain, failure);
    if (st == 0 && s->ops->reconnected != NULL)
        st = s->ops->reconnected(s->ctx, failure);
    return st == ST_CLOSED ? (failure->status = ST_DENIED) : st;
}

/* The awaited request has failed as `failure` says. On failure the sink is empty. */
static int resend(struct sink *s, bool is_lost, struct failure *failure)
{
    struct failure ignored; /* the first one is reported */
    bool is_uncertain = false;
    for (struct request *r = s->awaited; r != NULL; r = r->next) {
        is_lost = is_lost || receive(s, r, true, &ignored) < 0;
        is_uncertain |= prepare_repeat(r);
    }
    int st = reconnect(s, &s->retry, is_lost, is_uncertain, failure);
    if (st == 0 && !rewind_record(s) && s->rereads)
        st = failure->status = ST_CLOSED;
    if (st < 0)
        sink_reset(s);
    for (const struct request *r = s->awaited; r != NULL; r = r->next)
        if (!r->has_reply)
            connection_queue(s->client->connection, r->argc, r->argv);
    return st;
}

/* --- the pipeline --- */

/* Takes the next reply, or sends the requests again. */
static int take(struct sink *s, bool waits, struct failure *failure)
{
    struct request *r = s->awaited;
    int st = receive(s, r, waits, failure);
    if (st < 0)
        return retry_is_loss(st) ? resend(s, true, failure) : st;
    if (retry_helps(&r->reply)) {
        refuse_writes(&r->reply, failure);
        if (s->retry.failures == 0) /* prints it now: the other replies may take long */
            retry_wait(&s->retry, failure);
        return resend(s, false, failure);
    }
    st = answer(s, r, &r->reply, failure);
    replace_reply(r, NULL);
    if (!r->was_taken)
        s->retry.failures = 0;
    r->was_taken = true;
    s->awaited = r->next;
    s->count--;
    s->bytes -= r->bytes;
    s->answered_bytes += sizeof(*r) + r->argc * sizeof(*r->argv) + r->bytes;
    s->lacks_start =
        leaves_record_open(r) && (s->lacks_start || s->answered_bytes > SINK_BYTES_MAX);
    if (!leaves_record_open(r) || s->lacks_start)
        forget_answered(s);
    return st;
}

/* Takes the answers that are there. */
static int drain(struct sink *s, struct failure *failure)
{
    int st = 0;
    while (st == 0 && s->count > 0)
        st = take(s, false, failure);
    return st == ST_AGAIN && s->count > 0 ? 0 : st; /* else resend() was interrupted */
}

void sink_set_dry(struct sink *s, sink_predict predict, void *ctx)
{
    s->predict = predict;
    s->predict_ctx = ctx;
}

static int take_prediction(struct sink *s, size_t argc, const struct slice *argv,
                           const struct request *request, struct failure *failure)
{
    BUFFER_AUTO struct buffer error = {0};
    struct resp_reply reply = {.type = RESP_REPLY_INTEGER};
    int st = s->predict(s->predict_ctx, argc, argv, &error, failure);
    if (error.len > 0) {
        buffer_append_u8(&error, '\0');
        reply =
            (struct resp_reply){.type = RESP_REPLY_ERROR, .data = error.data, .len = error.len - 1};
    }
    return st < 0 ? st : answer(s, request, &reply, failure);
}

static void keep(struct sink *s, const struct request *request, const struct slice *argv)
{
    size_t copied = request->bytes <= SINK_BYTES_MAX ? request->bytes : 0;
    struct request *r = mem_alloc(sizeof(*r) + request->argc * sizeof(*argv) + copied);
    *r = *request;
    r->argv = memcpy(r + 1, argv, r->argc * sizeof(*argv));
    uint8_t *at = (uint8_t *)(r->argv + r->argc);
    for (size_t i = 0; copied > 0 && i < r->argc; at += argv[i++].len)
        r->argv[i].data = argv[i].len > 0 ? memcpy(at, argv[i].data, argv[i].len) : at;
    *(s->oldest == NULL ? &s->oldest : &s->newest->next) = r;
    s->newest = r;
    s->awaited = s->awaited != NULL ? s->awaited : r;
    s->count++;
    s->bytes += r->bytes;
}

static int queue(struct sink *s, size_t argc, const struct slice *argv, struct request request,
                 struct failure *failure)
{
    if (s->predict != NULL)
        return take_prediction(s, argc, argv, &request, failure);
    request.argc = argc;
    for (size_t i = 0; i < argc; i++)
        request.bytes += argv[i].len;
    if (slice_is_word(argv[0], "restorerows"))
        request.repeat = REPEAT_UNANSWERED;
    int st = client_connect(s->client, failure);
    if (retry_is_loss(st))
        st = reconnect(s, &s->retry, true, false, failure);
    while (st == 0 && (s->count >= SINK_REQUESTS_MAX ||
                       (s->count > 0 && s->bytes + request.bytes > SINK_BYTES_MAX)))
        st = take(s, true, failure);
    if (st < 0)
        return st;
    connection_queue(s->client->connection, argc, argv);
    keep(s, &request, argv);
    if (request.bytes > SINK_BYTES_MAX) /* its words are borrowed */
        return sink_finish(s, failure);
    return connection_unsent_bytes(s->client->connection) < SEND_BYTES ? 0 : drain(s, failure);
}

int sink_command(struct sink *s, size_t argc, const struct slice *argv, bool counts,
                 const struct sink_mark *mark, struct failure *failure)
{
    return queue(s, argc, argv, (struct request){.mark = *mark, .follows = !counts}, failure);
}

int sink_step(struct sink *s, size_t argc, const struct slice *argv, struct failure *failure)
{
    struct request request = {.is_step = true};
    if (slice_is_word(argv[0], "rpush") || slice_is_word(argv[0], "xadd") ||
        slice_is_word(argv[0], "xgroup"))
        request.repeat = REPEAT_WITH_RECORD;
    return queue(s, argc, argv, request, failure);
}

void sink_end_steps(struct sink *s, const struct sink_mark *mark)
{
    if (s->count == 0) {
        answer_steps(s, mark);
        sink_reset(s);
        return;
    }
    CHECK(leaves_record_open(s->newest));
    s->newest->ends_steps = true;
    s->newest->mark = *mark;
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
    struct request request = {.mark = *mark, .follows = write->uncounted};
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
    request.repeat = REPEAT_IF_UNAPPLIED;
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
    const struct request request = {.mark = *mark, .repeat = REPEAT_UNANSWERED};
    if (write->for_good)
        return queue(s, ARRAY_SIZE(eval), eval, request, failure);
    return queue(s, write->expires_at_ms ? 6 : 4, set, request, failure);
}

static int delete_key(struct sink *s, struct slice key, struct failure *failure)
{
    REPLY_AUTO struct resp_reply reply = {0};
    int st = retry_call(s->client, 2, (struct slice[]){slice_str("DEL"), key}, failure, &reply);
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
    struct retry retry = {0};
    int st = 0;
    for (size_t at = 0; st == 0 && at < value.len;) {
        REPLY_AUTO struct resp_reply length = {0};
        if (at == 0) {
            st = sink_put(s, &first, mark, failure);
            st = st < 0 ? st : sink_finish(s, failure);
            first.uncounted = true;
            at = part_bytes;
            continue;
        }
        size_t len = value.len - at < part_bytes ? value.len - at : part_bytes;
        snprintf(number, sizeof(number), "%zu", at);
        const struct slice part = slice_make(value.data + at, len);
        const struct slice append[] = {slice_str("APPEND"), write->key, part};
        const struct slice set[] = {slice_str("SETRANGE"), write->key, slice_str(number), part};
        st = evicts ? client_call(s->client, ARRAY_SIZE(append), append, failure, &length)
                    : client_call(s->client, ARRAY_SIZE(set), set, failure, &length);
        if (retry_is_loss(st) || retry_helps(&length)) { /* the value starts again */
            if (st == 0)
                refuse_writes(&length, failure);
            st = reconnect(s, &retry, st < 0, retry_class_of(&length) != RETRY_TEMPORARY, failure);
            at = 0;
            continue;
        }
        if (st == 0 && length.type == RESP_REPLY_ERROR)
            s->ops->refused(s->ctx, mark, resp_reply_text(&length));
        if (st == 0 && length.integer != (int64_t)(at + len))
            return delete_key(s, write->key, failure);
        at += len;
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
    for (struct request *r = s->awaited; r != NULL; r = r->next)
        if (receive(s, r, true, &ignored) < 0)
            return;
    sink_reset(s);
    delete_key(s, key, &ignored);
}

int sink_finish(struct sink *s, struct failure *failure)
{
    int st = 0;
    while (st == 0 && s->count > 0)
        st = take(s, true, failure);
    return st;
}
