/* A call: gRPC's framing, the stream's window, its memory, and how it ends.
 *
 * A small message fits in the default flow-control window. A large message is granted a window for
 * its full size at once, while the client's grants total less than LARGE_BYTES_MAX. So interleaved
 * requests can't fill the memory with partial messages that never complete. */
#include <stdlib.h>
#include <zlib.h>

#include "acl/user.h"
#include "base/mem.h"
#include "grpc/gateway.h"
#include "grpc/lock.h"
#include "grpc/watch.h"

#define CALL_BYTES       1024        /* approximate memory per stream, including HTTP/2 */
#define SMALL_BYTES_MAX  (32u << 10) /* longer messages count as large */
#define LARGE_BYTES_MAX  (16u << 20)
#define OUTPUT_BYTES_MAX (256u << 10) /* with more unsent output, a stream starts no response */
#define TINY_BYTES       64           /* replaces OUTPUT_BYTES_MAX with debug-tiny-nodes */
#define BUFFER_KEEP      1024
#define GZIP_EXTRA_BYTES 1024 /* what gzip may add to a message that does not compress */
#define GZIP_STEP_BYTES  4096
#define DEFER_S          5
#define HEAD_BYTES_MAX   64 /* a response's gRPC prefix plus its Header */

_Static_assert(SMALL_BYTES_MAX + GRPC_WINDOW_STEP < GRPC_WINDOW_BYTES, "it needs no update");

/* Maps commands' error replies, by prefix, to gRPC statuses. */
static const struct {
    const char *begin;
    enum grpc_code code;
    const char *text; /* NULL: use the reply's text */
} errors[] = {
    {"UNCERTAIN ", GRPC_UNAVAILABLE, "etcdserver: request timed out"},
    {"CLUSTERDOWN ", GRPC_UNAVAILABLE, NO_LEADER_TEXT},
    {"TRYAGAIN ", GRPC_UNAVAILABLE, NULL},
    {"LOADING ", GRPC_UNAVAILABLE, "torc: this node is starting"},
    {"CLOCKSKEW ", GRPC_UNAVAILABLE, NULL},
    {"MOVED ", GRPC_UNAVAILABLE, "torc: " REMOVED_TEXT},
    {"MISCONF ", GRPC_UNAVAILABLE, NULL},
    {"DISKFULL ", GRPC_RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded"},
    {"OOM ", GRPC_RESOURCE_EXHAUSTED, "etcdserver: mvcc: database space exceeded"},
    {"NOPERM ", GRPC_PERMISSION_DENIED, DENIED_TEXT},
    {"WRONGPASS ", GRPC_INVALID_ARGUMENT,
     "etcdserver: authentication failed, invalid user ID or password"},
    {"WRONGTYPE ", GRPC_FAILED_PRECONDITION,
     "torc: the key `" ETCD_STORE_KEY "` in etcd-keyspace is not an etcd store"},
    {"NEEDSTRONG ", GRPC_FAILED_PRECONDITION, NULL},
    {"ERR The command ran for longer ", GRPC_RESOURCE_EXHAUSTED,
     "torc: the request took too long, and has changed nothing: try again, or with fewer keys"},
};

static struct slice input_of(const struct grpc_call *call)
{
    return call->in.len == 0
               ? slice_str("")
               : slice_make(call->in.data + call->in_taken, call->in.len - call->in_taken);
}

void grpc_call_count(struct grpc_call *call)
{
    uint64_t bytes =
        CALL_BYTES + call->unzipped.len + (call->large > call->in.len ? call->large : call->in.len);
    grpc_client_count(call->client, (int64_t)(bytes - call->counted));
    grpc_client_count_output(call->client, (int64_t)(call->out.len - call->counted_out),
                             (int64_t)(call->body.len - call->counted_body));
    call->counted = bytes;
    call->counted_out = call->out.len;
    call->counted_body = call->body.len;
}

/* Drops the first *inout_used bytes once they are at least half of the buffer, which amortizes the
 * copy. */
static void buffer_drop(struct buffer *b, size_t *inout_used)
{
    size_t left = b->len - *inout_used;
    if (*inout_used == 0 || left > *inout_used)
        return;
    memmove(b->data, b->data + *inout_used, left);
    b->len = left;
    *inout_used = 0;
    if (left == 0 && b->cap > BUFFER_KEEP)
        buffer_free(b);
}

/* --- flow control --- */

static void allow(struct grpc_call *call)
{
    size_t most = call->large > 0 ? call->large + 2 * GRPC_WINDOW_STEP : GRPC_WINDOW_BYTES;
    size_t has = call->route != NULL ? 0 : input_of(call).len; /* JSON waits for its end */
    if (most > has && call->client->ops->allow != NULL)
        call->client->ops->allow(call->stream, most - has);
}

static void allow_large(struct grpc_client *client)
{
    for (struct list_node *node; client->large_bytes < LARGE_BYTES_MAX &&
                                 (node = list_pop_front(&client->large)) != NULL;) {
        struct grpc_call *call = list_entry(node, struct grpc_call, large_link);
        call->large = GRPC_PREFIX_BYTES + bytes_get_be32(input_of(call).data + 1);
        client->large_bytes += call->large;
        grpc_call_count(call);
        allow(call);
    }
}

static void end_large(struct grpc_call *call)
{
    list_remove(&call->large_link);
    call->client->large_bytes -= call->large;
    call->large = 0;
    allow_large(call->client);
}

/* --- requests --- */

static void refuse_oversized(struct grpc_call *call)
{
    grpc_call_exceeded(call, REFUSED_ARGUMENTS);
    if (call->route != NULL && call->oversized) /* etcd's code for what it does not even decode */
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, etcd_error_text(ETCD_ERROR_TOO_LARGE));
    else
        grpc_call_refuse(call, ETCD_ERROR_TOO_LARGE);
}

/* An early status is followed by a reset, which a client that still sends may report instead. */
static void discard_oversized(struct grpc_call *call)
{
    call->oversized = true;
    buffer_free(&call->in);
    grpc_call_count(call);
    allow(call);
}

/* For the same reason, the refusal of a JSON request waits for the end of its body, which is
 * discarded. The usual limits on a request's time and a client's memory bound the wait. */
static void announce_status(struct grpc_call *call)
{
    if (call->route != NULL && !call->ended && call->incomplete_s <= GRPC_INCOMPLETE_S &&
        !call->port->draining && grpc_client_fits(call->client, 0))
        allow(call);
    else
        call->client->ops->ready(call->stream);
}

/* Replaces the message with its uncompressed bytes. Returns false if the call is refused. */
static bool unzip(struct grpc_call *call, struct slice *inout_message)
{
    struct buffer *out = &call->unzipped;
    z_stream z = {.next_in = (uint8_t *)inout_message->data, .avail_in = (uInt)inout_message->len};
    int st = inflateInit2(&z, MAX_WBITS + 16); /* 16: with gzip's header */
    while (st == Z_OK && out->len <= call->method->bytes_max) {
        z.next_out = buffer_reserve(out, GZIP_STEP_BYTES);
        z.avail_out = GZIP_STEP_BYTES;
        st = inflate(&z, Z_NO_FLUSH);
        out->len = z.total_out;
    }
    inflateEnd(&z);
    if (out->len > call->method->bytes_max)
        refuse_oversized(call);
    else if (st != Z_STREAM_END || z.avail_in > 0)
        grpc_call_finish(call, GRPC_INTERNAL, "torc: the message is not well-formed gzip");
    else if (!grpc_client_fits(call->client, out->len))
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, TOO_MANY_TEXT);
    *inout_message = buffer_slice(out);
    return !call->finished;
}

/* Validates the prefix of the next message. Returns false if the call is refused. */
static bool check_prefix(struct grpc_call *call, struct slice input)
{
    size_t len = bytes_get_be32(input.data + 1), bytes = GRPC_PREFIX_BYTES + len;
    bool begins_large = len > SMALL_BYTES_MAX && input.len < bytes && call->large == 0 &&
                        !list_linked(&call->large_link);
    bool zipped = call->gzip && input.data[0] == 1;
    if (input.data[0] != 0 && !zipped) {
        grpc_call_finish(call, GRPC_UNIMPLEMENTED, "torc: compressed messages are not supported");
    } else if (len > call->method->bytes_max + (zipped ? GZIP_EXTRA_BYTES : 0)) {
        if (call->method->streams == 0 && input.len < bytes)
            discard_oversized(call);
        else
            refuse_oversized(call);
        return false;
    } else if (begins_large && !grpc_client_fits(call->client, bytes - input.len)) {
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, TOO_MANY_TEXT);
    } else if (begins_large) {
        list_push_back(&call->client->large, &call->large_link);
        allow_large(call->client);
    }
    return !call->finished;
}

/* Returns false if no complete message is buffered, or the call is refused. */
static bool take_message(struct grpc_call *call)
{
    struct slice rest = input_of(call), message;
    if (rest.len < GRPC_PREFIX_BYTES || !check_prefix(call, rest) ||
        !grpc_message_take(&rest, &message))
        return false;
    if (input_of(call).data[0] != 0 && !unzip(call, &message))
        return false;
    call->incomplete_s = 0;
    list_remove(&call->large_link);
    if (call->method->streams == 0) {
        call->request = message;
    } else {
        call->in_taken = call->in.len - rest.len;
        end_large(call);
    }
    call->method->take(call, message);
    if (call->method->streams > 0)
        buffer_free(&call->unzipped);
    return true;
}

bool grpc_call_has_room(const struct grpc_call *call)
{
    size_t most = grpc_settings(call->port)->debug_tiny_nodes ? TINY_BYTES : OUTPUT_BYTES_MAX;
    return call->out.len - call->out_sent < most;
}

/* Whether the call is waiting for the client's next message. */
static bool wants_message(const struct grpc_call *call)
{
    return !call->finished && call->request.data == NULL && call->asker.count == 0 &&
           !list_linked(&call->deferred_link) && grpc_call_has_room(call);
}

void grpc_call_pump(struct grpc_call *call)
{
    if (!wants_message(call))
        return;
    while (take_message(call) && !call->finished && call->asker.count < call->method->streams &&
           grpc_call_has_room(call))
        continue;
    if (call->finished)
        return;
    if (call->method->streams > 0) {
        buffer_drop(&call->in, &call->in_taken);
        allow(call);
    }
    grpc_call_count(call);
    if (!call->ended || !wants_message(call))
        return;
    if (call->method->streams == 0 || input_of(call).len > 0)
        grpc_call_finish(call, GRPC_INTERNAL, "torc: the stream ended before its request did");
    else if (call->watch == NULL) /* a watch continues after the client half-closes */
        grpc_call_finish(call, GRPC_OK, "");
}

void grpc_call_receive(struct grpc_call *call, struct slice bytes)
{
    if (call->finished && call->route != NULL)
        announce_status(call);
    if (call->finished || call->request.data != NULL)
        return;
    if (call->oversized ||
        (call->route != NULL && call->in.len + bytes.len > GATEWAY_BODY_BYTES_MAX)) {
        discard_oversized(call);
        return;
    }
    size_t len = call->in.len + bytes.len;
    if (len > call->large && !(len <= SMALL_BYTES_MAX ? grpc_client_fits_short : grpc_client_fits)(
                                 call->client, bytes.len)) {
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, TOO_MANY_TEXT);
        return;
    }
    buffer_append_slice(&call->in, bytes);
    grpc_call_count(call);
    if (call->route != NULL)
        allow(call);
    else
        grpc_call_pump(call);
}

void grpc_call_end(struct grpc_call *call)
{
    call->ended = true;
    if (call->finished)
        announce_status(call);
    else if (call->oversized)
        refuse_oversized(call);
    else if (call->route != NULL)
        gateway_convert_request(call, input_of(call));
    grpc_call_pump(call);
}

/* After these errors the command has had no effect, and never will. */
bool grpc_call_defer(struct grpc_call *call, const struct resp_reply *error)
{
    const struct slice text = resp_reply_text(error);
    bool passes = reply_begins(text, "LOADING ") || reply_begins(text, "TRYAGAIN ") ||
                  reply_begins(text, "NOREPLICA ") || reply_begins(text, "BEHIND ") ||
                  (reply_begins(text, "CLUSTERDOWN ") && !call->needs_leader);
    if (!passes || call->port->draining || (call->watch == NULL && call->age_s >= DEFER_S))
        return false;
    buffer_free(&call->body);
    grpc_call_count(call);
    list_push_back(&call->port->deferred, &call->deferred_link);
    return true;
}

void grpc_call_resume(struct grpc_call *call)
{
    if (call->method->take == watch_take)
        watch_ask_revision(call);
    else
        call->method->take(call, call->request);
}

void grpc_call_tick(struct grpc_call *call)
{
    call->age_s++;
    call->unread_s += call->out.len > 0;
    if (call->finished && call->route != NULL && !call->ended) {
        call->incomplete_s++;
        announce_status(call);
    }
    if (!wants_message(call) || list_linked(&call->large_link) ||
        (call->method->streams > 0 && input_of(call).len == 0 &&
         (call->route == NULL || call->ended)))
        return;
    if (++call->incomplete_s <= GRPC_INCOMPLETE_S)
        return;
    if (call->oversized)
        refuse_oversized(call);
    else
        grpc_call_finish(call, GRPC_DEADLINE_EXCEEDED,
                         "torc: the request was still incomplete after 10 s");
}

/* --- responses --- */

static void put_head(const struct grpc_call *call, struct buffer *out, int64_t revision)
{
    buffer_append(out, "\0\0\0\0", GRPC_PREFIX_BYTES);
    grpc_put_header(call->port, out, revision);
}

size_t grpc_reply_begin(struct grpc_call *call, int64_t revision)
{
    size_t begun = call->out.len;
    put_head(call, &call->out, revision);
    return begun;
}

void grpc_reply_end(struct grpc_call *call, size_t begun)
{
    bytes_put_be32(call->out.data + begun + 1,
                   (uint32_t)(call->out.len - begun - GRPC_PREFIX_BYTES));
    if (call->route != NULL)
        gateway_convert_response(call, begun);
    grpc_call_count(call);
    call->client->ops->ready(call->stream);
}

void grpc_reply_add_page(struct grpc_call *call, struct slice fields)
{
    if (call->body.len == 0) {
        buffer_reserve(&call->body, HEAD_BYTES_MAX);
        call->body.len = HEAD_BYTES_MAX;
    }
    buffer_append_slice(&call->body, fields);
    grpc_call_count(call);
}

void grpc_reply_pages(struct grpc_call *call, int64_t revision)
{
    put_head(call, &call->out, revision);
    CHECK(call->out.len <= HEAD_BYTES_MAX);
    call->out_sent = HEAD_BYTES_MAX - call->out.len;
    memcpy(call->body.data + call->out_sent, call->out.data, call->out.len);
    buffer_free(&call->out);
    call->out = call->body;
    call->body = (struct buffer){0};
    grpc_reply_end(call, call->out_sent);
}

struct slice grpc_call_output(const struct grpc_call *call)
{
    return call->out.len == 0
               ? slice_str("")
               : slice_make(call->out.data + call->out_sent, call->out.len - call->out_sent);
}

void grpc_call_sent(struct grpc_call *call, size_t bytes)
{
    bool had_room = grpc_call_has_room(call);
    CHECK(bytes <= call->out.len - call->out_sent);
    if (bytes == 0)
        return;
    call->out_sent += bytes;
    call->unread_s = 0;
    if (!call->finished || call->out_sent == call->out.len)
        buffer_drop(&call->out, &call->out_sent);
    grpc_call_count(call);
    if (had_room || !grpc_call_has_room(call))
        return;
    grpc_call_pump(call);
    if (call->watch != NULL)
        watch_stream_wake(call->watch);
}

/* --- finishing, creating and freeing --- */

static void release(struct grpc_call *call)
{
    struct env *env = call->port->front->shard->env;
    if (call->deadline.armed)
        env->ops->timer_cancel(env, &call->deadline);
    call->finished = true;
    list_remove(&call->deferred_link);
    pool_cancel(&call->asker);
    watch_stream_free(call->watch);
    call->watch = NULL;
    lock_waiter_leave(call->waiter);
    call->waiter = NULL;
    buffer_free(&call->in);
    buffer_free(&call->body);
    buffer_free(&call->unzipped);
    call->in_taken = 0;
    end_large(call);
}

void grpc_call_finish(struct grpc_call *call, enum grpc_code code, const char *text)
{
    if (call->finished)
        return;
    call->code = code;
    call->text = text[0] != '\0' ? mem_strdup(text) : NULL;
    metrics_add(&call->port->metrics->etcd_calls_failed, code != GRPC_OK);
    if (call->route != NULL)
        gateway_put_status(call);
    release(call);
    grpc_call_count(call);
    announce_status(call);
}

void grpc_call_exceeded(const struct grpc_call *call, enum refused_limit limit)
{
    const struct front *f = call->port->front;
    BUFFER_AUTO struct buffer details = {0};
    if (!call->client->admitted) /* strangers raise no alert */
        return;
    buffer_printf(&details, "from %s", call->client->peer);
    refused_add(f->node->refused, limit, front_now_us(f), slice_str("etcd"),
                buffer_slice(&details));
}

void grpc_call_refuse(struct grpc_call *call, enum etcd_error error)
{
    grpc_call_finish(call, etcd_error_code(error), etcd_error_text(error));
}

void grpc_call_fail(struct grpc_call *call, const struct resp_reply *error)
{
    const struct slice reply = resp_reply_text(error);
    BUFFER_AUTO struct buffer own = {0};
    char *end;
    size_t i = 0;
    CHECK(error->type == RESP_REPLY_ERROR);
    if (reply_begins(reply, "ETCD ")) {
        long code = strtol((const char *)reply.data + strlen("ETCD "), &end, 10);
        grpc_call_finish(call, code > 0 ? (enum grpc_code)code : GRPC_UNKNOWN, end + (*end == ' '));
        return;
    }
    if (reply_begins(reply, "NOKEYSPACE ") || reply_begins(reply, "ERR there is no keyspace ")) {
        grpc_call_refuse(call, ETCD_ERROR_NO_STORE);
        return;
    }
    while (i < ARRAY_SIZE(errors) && !reply_begins(reply, errors[i].begin))
        i++;
    bool known = i < ARRAY_SIZE(errors);
    buffer_printf(&own, "torc: %.*s%c", (int)reply.len, (const char *)reply.data, 0);
    grpc_call_finish(call, known ? errors[i].code : GRPC_UNKNOWN,
                     known && errors[i].text != NULL ? errors[i].text : (const char *)own.data);
}

bool grpc_error_is_transient(const struct resp_reply *error)
{
    for (size_t i = 0; i < ARRAY_SIZE(errors); i++)
        if (reply_begins(resp_reply_text(error), errors[i].begin))
            return errors[i].code == GRPC_UNAVAILABLE;
    return false;
}

bool grpc_call_status(const struct grpc_call *call, int *ret_code, const char **ret_text)
{
    if (!call->finished)
        return false;
    *ret_code = (int)call->code;
    *ret_text = call->text != NULL ? call->text : "";
    return true;
}

static void admit(struct grpc_call *call, const struct grpc_headers *headers)
{
    if (call->method == NULL)
        grpc_call_finish(call, GRPC_UNIMPLEMENTED, grpc_method_instead(headers->path));
    else if (call->port->draining)
        grpc_call_finish(call, GRPC_UNAVAILABLE, STOPPED_TEXT);
    else if (!grpc_client_fits_short(call->client, 0))
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, TOO_MANY_TEXT);
    else if (!call->method->is_public)
        grpc_login_call(call, headers->token, headers->authorization);
    if (grpc_port_is_unsafe(call->port))
        grpc_call_finish(call, GRPC_FAILED_PRECONDITION,
                         "torc: a standalone node serves etcd's API only with `fsync always`, "
                         "since a power cut must not undo revisions");
}

struct grpc_call *grpc_call_create(struct grpc_client *client, const struct grpc_headers *headers,
                                   void *stream)
{
    struct grpc_call *call = mem_alloc(sizeof(*call));
    *call = (struct grpc_call){.client = client,
                               .port = client->port,
                               .gzip = headers->gzip,
                               .stream = stream,
                               .needs_leader = headers->needs_leader};
    list_node_init(&call->large_link);
    list_node_init(&call->deferred_link);
    list_push_back(&client->calls, &call->link);
    pool_asker_init(&call->asker, NULL);
    metrics_add(&call->port->metrics->etcd_calls, 1);
    grpc_call_count(call);
    if (headers->verb.len > 0)
        gateway_route(call, headers);
    else
        call->method = grpc_method_find(headers->path);
    call->asker.done = call->method != NULL ? call->method->done : NULL;
    if (!call->finished)
        admit(call, headers);
    return call;
}

void grpc_call_free(struct grpc_call *call)
{
    if (call == NULL)
        return;
    release(call);
    buffer_free(&call->out);
    grpc_call_count(call);
    grpc_client_count(call->client, -(int64_t)call->counted);
    list_remove(&call->link);
    user_unref(call->user);
    free(call->text);
    free(call);
}
