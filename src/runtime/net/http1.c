#include "net/http1.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/status.h"
#include "wire/http_request.h"

#define PIPELINED_BYTES_MAX (64u << 10)

enum stage {
    STAGE_HEAD,
    STAGE_BODY,
    STAGE_WAIT,   /* for the call's first output */
    STAGE_ANSWER, /* the head of the response is out */
    STAGE_OVER,
};

struct http1 {
    struct grpc_client *client;
    struct grpc_call *call; /* NULL in STAGE_HEAD and STAGE_OVER */
    void (*wake)(void *owner);
    void *owner;
    enum stage stage;
    struct buffer in;  /* input that is not parsed yet */
    struct buffer own; /* output that is not from a call */
    struct http_body body;
    size_t line_left; /* unsent bytes of the response's current line */
    unsigned incomplete_s;
    bool old, chunked, last, aborted;
};

static void on_ready(void *stream)
{
    const struct http1 *h = stream;
    h->wake(h->owner);
}

static void on_abort(void *host)
{
    struct http1 *h = host;
    h->aborted = true;
    h->wake(h->owner);
}

static const struct grpc_host_ops host_ops = {.ready = on_ready, .close = on_abort};

static void end_request(struct http1 *h)
{
    grpc_call_free(h->call);
    h->call = NULL;
    h->incomplete_s = 0;
    h->stage = h->last ? STAGE_OVER : STAGE_HEAD;
}

static void put_head(const struct http1 *h, struct buffer *out, unsigned status, const char *type)
{
    buffer_printf(out,
                  "HTTP/1.1 %u %s\r\nContent-Type: %s\r\nX-Content-Type-Options: nosniff\r\n%s",
                  status, http_status_text(status), type, h->last ? "Connection: close\r\n" : "");
}

/* --- requests --- */

static void refuse(struct http1 *h, unsigned status, const char *text)
{
    h->last = true;
    end_request(h);
    put_head(h, &h->own, status, "text/plain");
    buffer_printf(&h->own, "Content-Length: %zu\r\n\r\n%s\n", strlen(text) + 1, text);
    h->wake(h->owner);
}

static int take_head(struct http1 *h, struct slice *rest)
{
    struct http_request r;
    while (rest->len > 0 && (rest->data[0] == '\r' || rest->data[0] == '\n')) /* RFC 9112, 2.2 */
        *rest = slice_make(rest->data + 1, rest->len - 1);
    int st = http_request_take(rest, &r, &h->body);
    if (st < 0)
        return st;
    const struct grpc_headers headers = {
        .path = r.target,
        .authorization = http_request_field(&r, "Authorization"),
        .needs_leader = slice_is_word(http_request_field(&r, "Grpc-Metadata-Hasleader"), "true"),
        .verb = r.method,
        .host = r.host,
        .origin = http_request_field(&r, "Origin"),
        .timeout = http_request_field(&r, "Grpc-Timeout")};
    h->old = r.old;
    h->last = r.old || slice_is_word(http_request_field(&r, "Connection"), "close");
    if (!r.old && slice_is_word(http_request_field(&r, "Expect"), "100-continue"))
        buffer_append_str(&h->own, "HTTP/1.1 100 Continue\r\n\r\n");
    h->call = grpc_call_create(h->client, &headers, h);
    h->stage = STAGE_BODY;
    return 0;
}

static void parse(struct http1 *h)
{
    struct slice rest = buffer_slice(&h->in), part;
    int st = h->stage == STAGE_HEAD ? take_head(h, &rest) : 0;
    while (h->stage == STAGE_BODY && (st = http_body_take(&h->body, &rest, &part)) == 0) {
        if (part.len > 0) {
            grpc_call_receive(h->call, part);
        } else {
            grpc_call_end(h->call);
            h->stage = STAGE_WAIT;
        }
    }
    if (st == ST_LIMIT)
        refuse(h, 431, "the head of a request may have 8192 bytes");
    else if (st < 0 && st != ST_AGAIN)
        refuse(h, 400, "this is neither a well-formed HTTP/1 request nor gRPC");
    h->last |= rest.len > PIPELINED_BYTES_MAX;
    if (rest.len == 0 || (h->last && h->stage > STAGE_BODY)) {
        buffer_free(&h->in);
    } else if (rest.len < h->in.len) {
        memmove(h->in.data, rest.data, rest.len);
        h->in.len = rest.len;
    }
}

void http1_receive(struct http1 *h, struct slice bytes)
{
    buffer_append_slice(&h->in, bytes);
    parse(h);
}

void http1_tick(struct http1 *h)
{
    bool incomplete = h->stage == STAGE_BODY || (h->stage == STAGE_HEAD && h->in.len > 0);
    if (incomplete && ++h->incomplete_s > GRPC_INCOMPLETE_S)
        refuse(h, 408, "the request was still incomplete after 10 s");
}

/* --- responses --- */

static void begin_answer(struct http1 *h, struct buffer *out)
{
    bool streamed = grpc_call_is_streamed(h->call);
    h->stage = STAGE_ANSWER;
    h->chunked = streamed && !h->old;
    put_head(h, out, grpc_call_http_status(h->call), "application/json");
    if (!streamed)
        buffer_printf(out, "Content-Length: %zu\r\n", grpc_call_output(h->call).len);
    buffer_append_str(out, h->chunked ? "Transfer-Encoding: chunked\r\n\r\n" : "\r\n");
}

static void put_line(struct http1 *h, struct buffer *out, size_t bytes_max)
{
    const struct slice lines = grpc_call_output(h->call);
    if (h->line_left == 0) {
        h->line_left =
            (size_t)((const uint8_t *)memchr(lines.data, '\n', lines.len) - lines.data) + 1;
        if (h->chunked)
            buffer_printf(out, "%zx\r\n", h->line_left);
    }
    size_t len = h->line_left < bytes_max ? h->line_left : bytes_max;
    buffer_append(out, lines.data, len);
    grpc_call_sent(h->call, len);
    h->line_left -= len;
    if (h->line_left == 0 && h->chunked)
        buffer_append_str(out, "\r\n");
}

void http1_output(struct http1 *h, struct buffer *out, size_t bytes_max)
{
    const char *text;
    int code;
    while (out->len < bytes_max) {
        if (h->own.len > 0) {
            buffer_append_slice(out, buffer_slice(&h->own));
            buffer_free(&h->own);
        } else if (h->stage == STAGE_WAIT && grpc_call_http_status(h->call) != 0) {
            begin_answer(h, out);
        } else if (h->stage == STAGE_ANSWER && grpc_call_output(h->call).len > 0) {
            put_line(h, out, bytes_max - out->len);
        } else if (h->stage == STAGE_ANSWER && grpc_call_status(h->call, &code, &text)) {
            buffer_append_str(out, h->chunked ? "0\r\n\r\n" : "");
            end_request(h);
            parse(h);
        } else {
            return;
        }
    }
}

/* --- the connection --- */

struct http1 *http1_create(struct grpc_port *port, const struct grpc_client_options *options,
                           void (*wake)(void *owner), void *owner)
{
    struct http1 *h = mem_alloc(sizeof(*h));
    struct grpc_client_options own = *options;
    *h = (struct http1){.wake = wake, .owner = owner};
    own.ops = &host_ops;
    own.host = h;
    h->client = grpc_client_create(port, &own);
    return h;
}

void http1_free(struct http1 *h)
{
    if (h == NULL)
        return;
    grpc_call_free(h->call);
    grpc_client_free(h->client);
    buffer_free(&h->in);
    buffer_free(&h->own);
    free(h);
}

void http1_drain(struct http1 *h)
{
    h->last = true;
    if (h->stage == STAGE_HEAD)
        h->stage = STAGE_OVER;
}

bool http1_is_idle(const struct http1 *h)
{
    return h->call == NULL;
}

bool http1_is_over(const struct http1 *h)
{
    return h->stage == STAGE_OVER && h->own.len == 0;
}

bool http1_is_aborted(const struct http1 *h)
{
    return h->aborted;
}
