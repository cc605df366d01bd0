#include "net/http.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "net/loop.h"
#include "net/peer_address.h"
#include "net/thread.h"
#include "net/tls_port.h"

#define CONNECTIONS_MAX (2 * HTTP_READERS_MAX)
#define LISTENERS_MAX   16
#define BACKLOG         64
#define DROP_BYTES      4096
#define STOP_TURN_US    1000
#define POLL_MS         5

enum stage { STAGE_HEAD, STAGE_ANSWER, STAGE_END };

struct reader {
    struct loop_socket socket;
    struct env_timer timer;
    struct list_node link;
    struct http *http;
    enum stage stage;
    bool served; /* its response is being sent, and counts toward HTTP_READERS_MAX */
    bool closing, head_only;
    struct peer_address address;
    size_t head_len;
    uint8_t head[HTTP_HEAD_BYTES_MAX];
    char lines[1024]; /* the response's status line and headers */
    struct http_answer answer;
    struct iovec iov[2];
};

struct http {
    struct http_options options;
    struct loop *loop;
    struct tls_port tls;
    struct listener_set sockets;
    struct loop_listener listeners[LISTENERS_MAX];
    struct list_head readers;
    unsigned count, served;
    atomic_bool stop;
    pthread_t thread;
    uint8_t drop[DROP_BYTES];
};

void http_say(struct http_answer *a, unsigned status, const char *text)
{
    a->status = status;
    a->type = "text/plain";
    buffer_printf(&a->made, "%s\n", text);
}

/* --- a connection --- */

static void stage(struct reader *r, enum stage to, unsigned for_ms)
{
    struct loop *loop = r->http->loop;
    r->stage = to;
    loop_timer(loop, &r->timer, loop_now(loop).mono_us + (uint64_t)for_ms * 1000);
}

static void finish(struct reader *r)
{
    struct loop *loop = r->http->loop;
    if (r->closing)
        return;
    r->closing = true;
    if (r->answer.later != NULL)
        r->answer.later->release(r->answer.later);
    loop_timer_cancel(loop, &r->timer);
    loop_socket_close(loop, &r->socket);
}

/* Other sites can't read, frame or load what is sent, and a page loads nothing from others. */
#define GUARDS                                                                         \
    "X-Content-Type-Options: nosniff\r\nCross-Origin-Resource-Policy: same-origin\r\n" \
    "Referrer-Policy: no-referrer\r\nContent-Security-Policy: default-src 'none'; "    \
    "script-src 'self'; style-src 'self'; img-src data:; connect-src 'self'; "         \
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'\r\n"

static void send_answer(struct reader *r)
{
    struct http *http = r->http;
    struct http_answer *a = &r->answer;
    struct slice content = a->content.data != NULL ? a->content : buffer_slice(&a->made);
    int len = snprintf(
        r->lines, sizeof(r->lines),
        "HTTP/1.1 %u %s\r\nContent-Type: %s; charset=utf-8\r\nContent-Length: %zu\r\n"
        "Connection: close\r\nCache-Control: no-store\r\n%s" GUARDS "\r\n",
        a->status, http_status_text(a->status), a->type, content.len,
        a->status == 405   ? "Allow: GET, HEAD\r\n"
        : a->status == 401 ? "WWW-Authenticate: Basic realm=\"torc\", charset=\"UTF-8\"\r\n"
                           : "");
    CHECK(len > 0 && (size_t)len < sizeof(r->lines));
    r->iov[0] = (struct iovec){r->lines, (size_t)len};
    r->iov[1] = (struct iovec){(void *)(uintptr_t)content.data, r->head_only ? 0 : content.len};
    stage(r, STAGE_ANSWER, http->options.answer_ms);
    loop_send(http->loop, &r->socket, r->iov, 2);
}

static void refuse(struct reader *r, unsigned status, const char *text)
{
    r->answer = (struct http_answer){status, "text/plain", slice_str(text), {0}, NULL};
    send_answer(r);
}

static void send_when_ready(struct reader *r)
{
    struct http_later *later = r->answer.later;
    if (later != NULL && !later->poll(later, &r->answer)) {
        stage(r, STAGE_ANSWER, POLL_MS);
        return;
    }
    if (later != NULL)
        later->release(later);
    r->answer.later = NULL;
    send_answer(r);
}

static void take_request(struct reader *r)
{
    struct http_request request;
    const struct http_options *o = &r->http->options;
    int st = http_request_parse(slice_make(r->head, r->head_len), &request);
    if (st == ST_AGAIN) {
        loop_receive(r->http->loop, &r->socket);
    } else if (st == ST_LIMIT) {
        refuse(r, 431, "the head of a request may have 8192 bytes\n");
    } else if (st == ST_UNSUPPORTED) {
        refuse(r, 405, "there are pages to read here only: GET or HEAD\n");
    } else if (st == ST_VERSION) {
        refuse(r, 505, "HTTP/1.0 and 1.1 are spoken here\n");
    } else if (st < 0) {
        refuse(r, 400, "this is not an HTTP/1.1 request\n");
    } else if (r->http->served == HTTP_READERS_MAX) {
        refuse(r, 503, "too many readers at a time: try again\n");
    } else {
        r->served = true;
        r->http->served++;
        struct http_reader reader = {
            .from = peer_address_loopback(&r->address) ? HTTP_FROM_HERE
                    : r->socket.layer != NULL          ? HTTP_FROM_TLS
                                                       : HTTP_FROM_PLAIN,
            .address = r->address,
        };
        o->answer(o->ctx, &request, &reader, &r->answer);
        r->head_only = request.head_only;
        send_when_ready(r);
    }
}

static void on_space(struct loop_socket *socket, void **ret_data, size_t *ret_len)
{
    struct reader *r = container_of(socket, struct reader, socket);
    bool head = r->stage == STAGE_HEAD;
    *ret_data = head ? r->head + r->head_len : r->http->drop;
    *ret_len = head ? sizeof(r->head) - r->head_len : sizeof(r->http->drop);
}

static void on_received(struct loop_socket *socket, ssize_t result)
{
    struct reader *r = container_of(socket, struct reader, socket);
    if (result <= 0) {
        finish(r);
    } else if (r->stage == STAGE_HEAD) {
        r->head_len += (size_t)result;
        take_request(r);
    } else {
        loop_receive(r->http->loop, socket);
    }
}

static void on_sent(struct loop_socket *socket, ssize_t result)
{
    struct reader *r = container_of(socket, struct reader, socket);
    size_t sent = result > 0 ? (size_t)result : 0;
    if (result < 0) {
        finish(r);
        return;
    }
    for (unsigned i = 0; i < 2; i++) {
        size_t part = sent < r->iov[i].iov_len ? sent : r->iov[i].iov_len;
        r->iov[i].iov_base = (uint8_t *)r->iov[i].iov_base + part;
        r->iov[i].iov_len -= part;
        sent -= part;
    }
    if (r->iov[0].iov_len + r->iov[1].iov_len > 0) {
        loop_send(r->http->loop, socket, r->iov, 2);
        return;
    }
    r->http->served -= r->served;
    r->served = false;
    loop_socket_end(socket);
    stage(r, STAGE_END, HTTP_END_MS);
    loop_receive(r->http->loop, socket);
}

static void on_hung_up(struct loop_socket *socket)
{
    finish(container_of(socket, struct reader, socket));
}

static void on_closed(struct loop_socket *socket)
{
    struct reader *r = container_of(socket, struct reader, socket);
    list_remove(&r->link);
    r->http->count--;
    r->http->served -= r->served;
    buffer_free(&r->answer.made);
    free(r);
}

static const struct loop_socket_ops reader_ops = {
    .space = on_space,
    .received = on_received,
    .sent = on_sent,
    .hung_up = on_hung_up,
    .closed = on_closed,
};

static void on_timer(struct env_timer *timer)
{
    struct reader *r = container_of(timer, struct reader, timer);
    if (r->answer.later != NULL)
        send_when_ready(r);
    else
        finish(r);
}

/* --- the server --- */

/* At the limit, evicts the oldest connection that is not being answered. Otherwise idle connections
 * could lock out probes. */
static bool has_room(struct http *http)
{
    if (http->count < CONNECTIONS_MAX)
        return true;
    list_foreach (node, &http->readers) {
        struct reader *r = list_entry(node, struct reader, link);
        if (r->closing || r->stage == STAGE_ANSWER)
            continue;
        finish(r);
        return http->count < 2 * CONNECTIONS_MAX; /* evicted connections count until they close */
    }
    return false;
}

static void on_tls(struct tls_port *port, const struct loop_socket *socket, enum tls_event event,
                   const char *why)
{
    if (event == TLS_FAILED || event == TLS_EXPIRED || event == TLS_REFUSED)
        log_event(LOG_INFO, "http_tls_failed", "text=%s", why);
}

static void use_tls(struct reader *r)
{
    const struct http_options *o = &r->http->options;
    struct tls_context *context = o->tls != NULL ? o->tls(o->ctx) : NULL;
    if (context != NULL)
        tls_port_accept(&r->http->tls, &r->socket, context, NULL);
    tls_context_unref(context);
}

static void on_accepted(struct loop_listener *listener, int fd)
{
    struct http *http = listener->owner;
    if (fd < 0) {
        log_event(LOG_WARNING, "http_accept_failed", "error=%s", strerror(-fd));
        return;
    }
    struct peer_address from = {.len = sizeof(from.at)};
    /* else disconnected */
    bool known = getpeername(fd, (struct sockaddr *)&from.at, &from.len) == 0;
    struct reader *r = known && has_room(http) ? mem_zalloc(sizeof(*r)) : NULL;
    if (r == NULL || loop_socket_add(http->loop, &r->socket, fd, &reader_ops) < 0) {
        free(r);
        close(fd);
        return;
    }
    r->http = http;
    r->timer.fire = on_timer;
    r->address = from;
    use_tls(r);
    http->count++;
    list_push_back(&http->readers, &r->link);
    stage(r, STAGE_HEAD, http->options.head_ms);
    loop_receive(http->loop, &r->socket);
}

static bool idle(void *ctx)
{
    return !atomic_load(&((struct http *)ctx)->stop);
}

static void turn(struct http *http, uint64_t timeout_us)
{
    loop_wait(http->loop, timeout_us, idle, http);
    loop_dispatch(http->loop);
    loop_fire_timers(http->loop);
    loop_submit(http->loop);
}

static void *body(void *argument)
{
    struct http *http = argument;
    thread_name("torc-http");
    loop_clock_update(http->loop);
    while (!atomic_load(&http->stop))
        turn(http, UINT64_MAX);
    return NULL;
}

/* The thread must have exited, or never have started. */
static void tear_down(struct http *http)
{
    for (unsigned i = 0; i < LISTENERS_MAX; i++)
        if (http->listeners[i].loop != NULL)
            loop_unlisten(http->loop, &http->listeners[i]);
    list_foreach_safe (node, next, &http->readers)
        finish(list_entry(node, struct reader, link));
    while (!list_empty(&http->readers))
        turn(http, STOP_TURN_US);
    tls_port_free(&http->tls);
    loop_free(http->loop);
    listener_close(&http->sockets);
    free(http);
}

int http_start(const struct http_options *options, struct http **ret_http,
               char error[LISTENER_ERROR_BYTES])
{
    struct loop *loop;
    int st = loop_create(&loop);
    if (st < 0) {
        snprintf(error, LISTENER_ERROR_BYTES, "can't serve HTTP: %s", status_text(st));
        return st;
    }
    struct http *http = mem_zalloc(sizeof(*http));
    http->options = *options;
    http->options.head_ms = options->head_ms != 0 ? options->head_ms : HTTP_HEAD_MS;
    http->options.answer_ms = options->answer_ms != 0 ? options->answer_ms : HTTP_ANSWER_MS;
    http->loop = loop;
    tls_port_init(&http->tls, loop, NULL, on_tls);
    list_init(&http->readers);
    st = listener_open(options->addresses, options->port, BACKLOG, 1, "--http-port", &http->sockets,
                       error);
    if (st == 0 && http->sockets.count > LISTENERS_MAX) {
        snprintf(error, LISTENER_ERROR_BYTES, "http-address: at most %u addresses", LISTENERS_MAX);
        st = ST_LIMIT;
    }
    for (unsigned i = 0; st == 0 && i < http->sockets.count; i++) {
        st = loop_listen(loop, &http->listeners[i], http->sockets.fds[i], on_accepted, http);
        if (st < 0)
            snprintf(error, LISTENER_ERROR_BYTES, "can't serve HTTP: %s", status_text(st));
    }
    int err = st == 0 ? thread_start(&http->thread, body, http) : 0;
    if (err != 0) {
        st = status_from_errno(err);
        snprintf(error, LISTENER_ERROR_BYTES, "can't start threads: %s", status_text(st));
    }
    if (st < 0) {
        tear_down(http);
        return st;
    }
    *ret_http = http;
    return 0;
}

unsigned http_port(const struct http *http)
{
    return http->sockets.port;
}

void http_stop(struct http *http)
{
    if (http == NULL)
        return;
    atomic_store(&http->stop, true);
    loop_wake(http->loop);
    pthread_join(http->thread, NULL);
    tear_down(http);
}
