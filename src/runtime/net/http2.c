#include "net/http2.h"

#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/list.h"
#include "base/mem.h"
#include "wire/reply.h"

#define WINDOW_BYTES      (16 << 20) /* the connection's flow-control window */
#define HEADER_BYTES_MAX  512        /* a longer path or token is truncated, and so invalid */
#define INPUT_BYTES_FIRST 1024       /* read size until a call has authenticated */
#define QUEUED_FRAMES_MAX (4 * HTTP2_STREAMS_MAX)
#define PING_FRAME_BYTES  17
#define FRAME_TYPE_AT     3
/* Stream resets are common: gRPC cancels calls with them, and each wait for a lock cancels a
 * watch. */
#define RESETS_BURST 100000
#define RESETS_PER_S 20000

const char http2_tls_only[] = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\n"
                              "Connection: close\r\n\r\nThis port takes TLS only.\n";

enum { PATH, METHOD, AUTHORITY, TOKEN, AUTHORIZATION, ORIGIN, TIMEOUT, KEPT_COUNT };
static const char *const kept_names[KEPT_COUNT] = {
    ":path", ":method", ":authority", "token", "authorization", "origin", "grpc-timeout"};

struct stream {
    struct http2 *h;
    struct grpc_call *call;
    struct list_node link, ready_link;
    int32_t id;
    bool responded; /* the response headers were submitted */
};

struct http2 {
    nghttp2_session *session;
    struct grpc_client *client;
    void (*wake)(void *owner);
    void *owner;
    struct list_head streams, ready;
    size_t preface_bytes; /* bytes of the client preface received */
    bool begun, broken, aborted;

    /* The headers of the request being read. Header blocks never interleave. */
    struct buffer kept[KEPT_COUNT];
    bool is_grpc, gzip, needs_leader;
};

static nghttp2_nv header(const char *name, struct slice value)
{
    return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value.data, strlen(name), value.len,
                        NGHTTP2_NV_FLAG_NO_COPY_NAME};
}

/* --- callbacks from gRPC calls --- */

static void on_ready(void *stream)
{
    struct stream *s = stream;
    if (!list_linked(&s->ready_link))
        list_push_back(&s->h->ready, &s->ready_link);
    s->h->wake(s->h->owner);
}

static void on_allow(void *stream, size_t bytes)
{
    const struct stream *s = stream;
    int32_t has = nghttp2_session_get_stream_local_window_size(s->h->session, s->id);
    if (has < 0 || bytes < (size_t)has + GRPC_WINDOW_STEP)
        return;
    s->h->broken |= nghttp2_submit_window_update(s->h->session, NGHTTP2_FLAG_NONE, s->id,
                                                 (int32_t)bytes - has) < 0;
    s->h->wake(s->h->owner);
}

static void on_abort(void *host)
{
    struct http2 *h = host;
    h->aborted = true;
    h->wake(h->owner);
}

static const struct grpc_host_ops host_ops = {
    .ready = on_ready, .allow = on_allow, .close = on_abort};

/* --- responses --- */

struct status_fields {
    char code[12];
    struct buffer text;
};

/* Writes one or two headers, and returns how many. The text is percent-encoded. */
static size_t put_status(nghttp2_nv *to, struct status_fields *fields, int code, const char *text)
{
    snprintf(fields->code, sizeof(fields->code), "%d", code);
    for (const uint8_t *at = (const uint8_t *)text; *at != 0; at++) {
        if (*at < ' ' || *at > '~' || *at == '%' || (*at == ' ' && at[1] == 0))
            buffer_printf(&fields->text, "%%%02X", *at);
        else
            buffer_append_u8(&fields->text, *at);
    }
    to[0] = header("grpc-status", slice_str(fields->code));
    to[1] = header("grpc-message", buffer_slice(&fields->text));
    return fields->text.len > 0 ? 2 : 1;
}

static ssize_t on_read(nghttp2_session *session, int32_t id, uint8_t *to, size_t len,
                       uint32_t *flags, nghttp2_data_source *source, void *user)
{
    const struct stream *s = source->ptr;
    struct slice output = grpc_call_output(s->call);
    struct status_fields fields = {0};
    nghttp2_nv trailers[2];
    const char *text;
    int code;
    len = len < output.len ? len : output.len;
    memcpy(to, output.data, len);
    grpc_call_sent(s->call, len);
    if (grpc_call_output(s->call).len > 0 || !grpc_call_status(s->call, &code, &text))
        return len > 0 ? (ssize_t)len : NGHTTP2_ERR_DEFERRED;
    *flags |= NGHTTP2_DATA_FLAG_EOF;
    if (grpc_call_http_status(s->call) != 0)
        return (ssize_t)len;
    *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
    int st =
        nghttp2_submit_trailer(session, id, trailers, put_status(trailers, &fields, code, text));
    buffer_free(&fields.text);
    return st < 0 ? NGHTTP2_ERR_CALLBACK_FAILURE : (ssize_t)len;
}

/* A call without output sends its status in the headers. */
static void respond(struct stream *s)
{
    const nghttp2_data_provider body = {.source.ptr = s, .read_callback = on_read};
    nghttp2_nv headers[4] = {header(":status", slice_str("200")),
                             header("content-type", slice_str("application/grpc"))};
    struct status_fields fields = {0};
    const char *text;
    int code;
    bool ends = grpc_call_output(s->call).len == 0 && grpc_call_status(s->call, &code, &text);
    size_t count = 2;
    if (grpc_call_http_status(s->call) != 0) {
        snprintf(fields.code, sizeof(fields.code), "%u", grpc_call_http_status(s->call));
        headers[0] = header(":status", slice_str(fields.code));
        headers[1] = header("content-type", slice_str("application/json"));
    } else if (ends) {
        count += put_status(headers + 2, &fields, code, text);
    }
    s->responded = true;
    s->h->broken |=
        nghttp2_submit_response(s->h->session, s->id, headers, count, ends ? NULL : &body) < 0;
    buffer_free(&fields.text);
}

/* After the response, resets the stream if the client is still sending (RFC 9113, 8.1). */
static int on_frame_sent(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    int32_t id = frame->hd.stream_id;
    if ((frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA) &&
        (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) &&
        nghttp2_session_get_stream_remote_close(session, id) == 0)
        return nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, id, NGHTTP2_NO_ERROR);
    return 0;
}

/* --- requests --- */

static bool is_request(const nghttp2_frame *frame)
{
    return frame->hd.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST;
}

static int on_headers_begin(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    struct http2 *h = user;
    for (unsigned i = 0; i < KEPT_COUNT; i++)
        buffer_clear(&h->kept[i]);
    h->gzip = h->is_grpc = h->needs_leader = false;
    return 0;
}

static void keep(struct buffer *to, struct slice value)
{
    buffer_clear(to);
    buffer_append(to, value.data, value.len < HEADER_BYTES_MAX ? value.len : HEADER_BYTES_MAX);
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name_data,
                     size_t name_len, const uint8_t *value_data, size_t value_len, uint8_t flags,
                     void *user)
{
    struct http2 *h = user;
    const struct slice name = slice_make(name_data, name_len),
                       value = slice_make(value_data, value_len);
    for (unsigned i = 0; i < KEPT_COUNT; i++)
        if (slice_equal(name, slice_str(kept_names[i])))
            keep(&h->kept[i], value);
    if (slice_equal(name, slice_str("content-type")))
        h->is_grpc = slice_equal(value, slice_str("application/grpc")) ||
                     slice_equal(value, slice_str("application/grpc+proto")) ||
                     reply_begins(value, "application/grpc;");
    else if (slice_equal(name, slice_str("grpc-encoding")))
        h->gzip = slice_equal(value, slice_str("gzip"));
    else if (slice_equal(name, slice_str("hasleader")) ||
             slice_equal(name, slice_str("grpc-metadata-hasleader")))
        h->needs_leader = slice_equal(value, slice_str("true"));
    return 0;
}

static void stream_open(struct http2 *h, int32_t id)
{
    const struct slice verb = buffer_slice(&h->kept[METHOD]);
    bool is_grpc = h->is_grpc && slice_equal(verb, slice_str("POST"));
    const struct grpc_headers headers = {.path = buffer_slice(&h->kept[PATH]),
                                         .token = buffer_slice(&h->kept[TOKEN]),
                                         .authorization = buffer_slice(&h->kept[AUTHORIZATION]),
                                         .verb = is_grpc ? slice_str("") : verb,
                                         .host = buffer_slice(&h->kept[AUTHORITY]),
                                         .origin = buffer_slice(&h->kept[ORIGIN]),
                                         .timeout = buffer_slice(&h->kept[TIMEOUT]),
                                         .gzip = h->gzip,
                                         .needs_leader = h->needs_leader};
    /* Round-robin. By default, nghttp2 starves later streams while an earlier one has output. */
    const nghttp2_extpri in_turns = {.urgency = NGHTTP2_EXTPRI_DEFAULT_URGENCY, .inc = 1};
    struct stream *s = mem_alloc(sizeof(*s));
    *s = (struct stream){.h = h, .id = id};
    list_node_init(&s->ready_link);
    list_push_back(&h->streams, &s->link);
    CHECK(nghttp2_session_set_stream_user_data(h->session, id, s) == 0);
    h->broken |= nghttp2_session_change_extpri_stream_priority(h->session, id, &in_turns, 1) < 0;
    s->call = grpc_call_create(h->client, &headers, s);
}

static void stream_free(struct stream *s)
{
    grpc_call_free(s->call);
    list_remove(&s->link);
    list_remove(&s->ready_link);
    free(s);
}

static struct grpc_call *call_of(nghttp2_session *session, int32_t id)
{
    const struct stream *s = nghttp2_session_get_stream_user_data(session, id);
    return s != NULL ? s->call : NULL;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    bool may_end = frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA;
    struct http2 *h = user;
    struct grpc_call *call;
    h->begun = true;
    if (is_request(frame) &&
        nghttp2_session_get_stream_local_close(session, frame->hd.stream_id) == 0)
        stream_open(h, frame->hd.stream_id);
    if (may_end && (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) &&
        (call = call_of(session, frame->hd.stream_id)) != NULL)
        grpc_call_end(call);
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data,
                   size_t len, void *user)
{
    struct grpc_call *call = call_of(session, id);
    if (call != NULL)
        grpc_call_receive(call, slice_make(data, len));
    return nghttp2_session_consume_connection(session, len) < 0 ? NGHTTP2_ERR_CALLBACK_FAILURE : 0;
}

static int on_stream_closed(nghttp2_session *session, int32_t id, uint32_t error, void *user)
{
    struct stream *s = nghttp2_session_get_stream_user_data(session, id);
    if (s != NULL)
        stream_free(s);
    return 0;
}

/* --- the connection --- */

static nghttp2_session *session_create(struct http2 *h)
{
    static const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, HTTP2_STREAMS_MAX},
        {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
    };
    nghttp2_session_callbacks *callbacks;
    nghttp2_option *option;
    nghttp2_session *session;
    CHECK(nghttp2_session_callbacks_new(&callbacks) == 0);
    CHECK(nghttp2_option_new(&option) == 0);
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_headers_begin);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_frame_sent);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_closed);
    nghttp2_option_set_no_auto_window_update(option, 1);
    /* The library's checks would refuse "#initially=[...]", the :authority of etcd's client 3.5.0.
     */
    nghttp2_option_set_no_http_messaging(option, 1);
    nghttp2_option_set_no_closed_streams(option, 1);
    nghttp2_option_set_stream_reset_rate_limit(option, RESETS_BURST, RESETS_PER_S);
    CHECK(nghttp2_session_server_new2(&session, callbacks, h, option) == 0);
    nghttp2_option_del(option);
    nghttp2_session_callbacks_del(callbacks);
    CHECK(nghttp2_submit_settings(session, NGHTTP2_FLAG_NONE, settings, ARRAY_SIZE(settings)) == 0);
    CHECK(nghttp2_session_set_local_window_size(session, NGHTTP2_FLAG_NONE, 0, WINDOW_BYTES) == 0);
    return session;
}

struct http2 *http2_create(struct grpc_port *port, const struct grpc_client_options *options,
                           void (*wake)(void *owner), void *owner)
{
    struct http2 *h = mem_zalloc(sizeof(*h));
    struct grpc_client_options own = *options;
    own.ops = &host_ops;
    own.host = h;
    h->wake = wake;
    h->owner = owner;
    list_init(&h->streams);
    list_init(&h->ready);
    h->session = session_create(h);
    h->client = grpc_client_create(port, &own);
    return h;
}

void http2_free(struct http2 *h)
{
    if (h == NULL)
        return;
    for (struct list_node *node; (node = list_last(&h->streams)) != NULL;)
        stream_free(list_entry(node, struct stream, link));
    nghttp2_session_del(h->session);
    grpc_client_free(h->client);
    for (unsigned i = 0; i < KEPT_COUNT; i++)
        buffer_free(&h->kept[i]);
    free(h);
}

void http2_receive(struct http2 *h, struct slice bytes)
{
    if (h->broken)
        return;
    ssize_t st = nghttp2_session_mem_recv(h->session, bytes.data, bytes.len);
    if (h->preface_bytes < NGHTTP2_CLIENT_MAGIC_LEN)
        h->preface_bytes += bytes.len;
    h->broken |= st < 0;
}

/* Limits unauthenticated input: a few bytes start a call, which holds memory until its refusal is
 * sent. */
size_t http2_input_max(const struct http2 *h)
{
    return h != NULL && grpc_client_is_admitted(h->client) ? SIZE_MAX : INPUT_BYTES_FIRST;
}

bool http2_wants_input(const struct http2 *h, bool is_sending)
{
    return !h->broken && (!is_sending || grpc_client_is_admitted(h->client)) &&
           nghttp2_session_get_outbound_queue_size(h->session) < QUEUED_FRAMES_MAX;
}

static void submit_ready(struct http2 *h)
{
    for (struct list_node *node; (node = list_pop_front(&h->ready)) != NULL;) {
        struct stream *s = list_entry(node, struct stream, ready_link);
        if (!s->responded)
            respond(s);
        else /* fails harmlessly if the stream was not deferred */
            nghttp2_session_resume_data(h->session, s->id);
    }
}

void http2_output(struct http2 *h, struct buffer *out, size_t bytes_max)
{
    while (h->preface_bytes >= NGHTTP2_CLIENT_MAGIC_LEN && out->len < bytes_max && !h->broken) {
        const uint8_t *data;
        submit_ready(h);
        ssize_t len = nghttp2_session_mem_send(h->session, &data);
        h->broken |= len < 0;
        if (len > 0)
            buffer_append(out, data, (size_t)len);
        else if (list_empty(&h->ready))
            return;
    }
}

bool http2_may_wait(struct slice output)
{
    return output.len == PING_FRAME_BYTES && output.data[FRAME_TYPE_AT] == NGHTTP2_PING;
}

void http2_drain(struct http2 *h)
{
    h->broken |= h->preface_bytes < NGHTTP2_CLIENT_MAGIC_LEN ||
                 nghttp2_submit_goaway(h->session, NGHTTP2_FLAG_NONE,
                                       nghttp2_session_get_last_proc_stream_id(h->session),
                                       NGHTTP2_NO_ERROR, NULL, 0) < 0;
}

bool http2_has_begun(const struct http2 *h)
{
    return h->begun;
}

bool http2_is_idle(const struct http2 *h)
{
    return list_empty(&h->streams);
}

bool http2_is_over(const struct http2 *h)
{
    return h->broken ||
           (!nghttp2_session_want_read(h->session) && !nghttp2_session_want_write(h->session));
}

bool http2_is_aborted(const struct http2 *h)
{
    return h->aborted;
}
