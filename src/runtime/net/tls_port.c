#include "net/tls_port.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "tls/tls.h"

#define RECEIVE_BYTES    (64u << 10)  /* receive buffer, shared by a port's connections */
#define RECORD_MORE      256          /* largest overhead of a TLS record */
#define SEND_BYTES       (64u << 10)  /* encrypted ahead of the socket */
#define OUTPUT_BYTES_MAX (256u << 10) /* close a peer that leaves this much TLS output unread */
#define SHAKE_BYTES      4096
#define SHAKES_MAX       1000

enum stage { STAGE_FIRST, STAGE_SHAKE, STAGE_OPEN, STAGE_FAILED };

struct tls_socket {
    struct loop_layer layer;
    struct tls_port *port;
    struct loop_socket *socket; /* NULL: the socket closed while `work` was running */
    struct tls_context *context;
    const char *refusal;
    bool selects_h2;
    enum stage stage;
    struct tls *tls; /* owned by `work` while it runs */
    size_t carried;  /* plaintext bytes that are encrypted but not fully sent */
    int error;       /* errno of STAGE_FAILED */
    struct list_node link;
    struct list_node open_link;
    uint64_t since_us;
    struct work work;
    bool at_work;
    int shaken; /* result of tls_handshake() in `work` */
};

static struct tls_socket *of_layer(struct loop_layer *layer)
{
    return container_of(layer, struct tls_socket, layer);
}

/* --- handshakes under way --- */

static void count_out(struct tls_socket *s)
{
    if (!list_linked(&s->link))
        return;
    list_remove(&s->link);
    s->port->shake_count--;
}

/* The socket's owner gets the error from its next receive. */
static int fail(struct tls_socket *s, int error, enum tls_event event, const char *why)
{
    count_out(s);
    s->stage = STAGE_FAILED;
    s->error = error;
    s->port->told(s->port, s->socket, event, why);
    return -error;
}

static void end_late(struct tls_socket *s, const char *why)
{
    fail(s, ETIMEDOUT, TLS_LATE, why);
    loop_layer_ready(s->port->loop, s->socket);
}

/* Tracks a handshake that waits for its peer. Handshakes on a worker finish soon, and don't
 * count. */
static void count_in(struct tls_socket *s)
{
    struct tls_port *port = s->port;
    if (list_linked(&s->link))
        return;
    list_push_back(&port->shakes, &s->link);
    if (++port->shake_count > port->shakes_max)
        end_late(list_entry(list_first(&port->shakes), struct tls_socket, link),
                 "too many others have begun since");
}

void tls_port_tick(struct tls_port *port)
{
    uint64_t now_us = loop_now(port->loop).mono_us;
    list_foreach_safe (node, spare, &port->shakes) {
        struct tls_socket *s = list_entry(node, struct tls_socket, link);
        if (now_us - s->since_us >= TLS_SHAKE_MS * 1000ull)
            end_late(s, "it took more than 10 s");
    }
}

/* --- open connections --- */

void tls_port_end_revoked(struct tls_port *port, struct tls_context *context)
{
    if (context == port->checked && !port->unchecked)
        return;
    tls_context_ref(context);
    tls_context_unref(port->checked);
    port->checked = context;
    port->unchecked = false;
    list_foreach_safe (node, spare, &port->open) {
        struct tls_socket *s = list_entry(node, struct tls_socket, open_link);
        if (!tls_peer_revoked(s->tls, context))
            continue;
        list_remove(&s->open_link);
        port->told(port, s->socket, TLS_FAILED, "certificate revoked");
        shutdown(s->socket->fd, SHUT_RDWR);
    }
}

/* --- sending --- */

static ssize_t send_output(struct tls_socket *s)
{
    for (;;) {
        struct slice out = tls_output(s->tls);
        s->layer.output = out.len > 0;
        if (out.len == 0)
            return 0;
        ssize_t n = send(s->socket->fd, out.data, out.len, MSG_NOSIGNAL | MSG_DONTWAIT);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return -errno;
        tls_sent(s->tls, (size_t)n);
    }
}

/* Sends TLS's own messages, such as handshakes and alerts. */
static void send_own(struct tls_socket *s)
{
    if (tls_output(s->tls).len > 0 && s->carried == 0 && send_output(s) == -EAGAIN)
        s->socket->writable = false;
}

/* Encrypts the owner's bytes, unless earlier ones are still being sent. */
static ssize_t carry(struct tls_socket *s, const struct iovec *iov, int count)
{
    if (s->carried > 0 || count == 0)
        return 0;
    ssize_t n = tls_write(s->tls, iov, count, SEND_BYTES);
    if (n < 0)
        return -EPROTO;
    s->carried = (size_t)n;
    return 0;
}

static ssize_t carried(struct tls_socket *s)
{
    ssize_t n = (ssize_t)s->carried;
    s->carried = 0;
    return n;
}

static ssize_t layer_fill(struct loop_layer *layer, const struct iovec *iov, int count)
{
    struct tls_socket *s = of_layer(layer);
    ssize_t st = carry(s, iov, count);
    struct slice out = tls_output(s->tls);
    layer->out = (struct iovec){(void *)(uintptr_t)out.data, out.len};
    return st;
}

static ssize_t layer_took(struct loop_layer *layer, size_t bytes)
{
    struct tls_socket *s = of_layer(layer);
    tls_sent(s->tls, bytes);
    layer->output = tls_output(s->tls).len > 0;
    return layer->output ? -EAGAIN : carried(s);
}

static ssize_t layer_send(struct loop_layer *layer, const struct iovec *iov, int count)
{
    struct tls_socket *s = of_layer(layer);
    if (s->stage == STAGE_FAILED)
        return -s->error;
    if (s->stage == STAGE_SHAKE && !s->at_work) /* sends the ClientHello once connected */
        send_output(s);
    if (s->stage != STAGE_OPEN)
        return -EAGAIN;
    ssize_t st = carry(s, iov, count);
    if (st == 0)
        st = send_output(s);
    return st < 0 ? st : carried(s);
}

static void layer_end(struct loop_layer *layer)
{
    struct tls_socket *s = of_layer(layer);
    if (s->stage != STAGE_OPEN || s->carried > 0)
        return; /* no close_notify, so that the peer notices the truncation */
    tls_end(s->tls);
    send_own(s);
}

/* --- the handshake --- */

static void work_run(struct work *work)
{
    struct tls_socket *s = container_of(work, struct tls_socket, work);
    s->shaken = tls_handshake(s->tls);
}

/* Handles a handshake step's result. Returns 0 when done, -EAGAIN if more input is needed. */
static int shaken(struct tls_socket *s)
{
    if (s->stage == STAGE_FAILED) /* timed out meanwhile */
        return -s->error;
    send_own(s);
    if (s->shaken == ST_AGAIN) {
        count_in(s);
        return -EAGAIN;
    }
    if (s->shaken < 0)
        return fail(s, EPROTO,
                    s->shaken == ST_TIMEOUT ? TLS_EXPIRED
                    : tls_refused(s->tls)   ? TLS_REFUSED
                                            : TLS_FAILED,
                    tls_error(s->tls));
    count_out(s);
    s->stage = STAGE_OPEN;
    list_push_back(&s->port->open, &s->open_link);
    s->port->unchecked |= s->context != s->port->checked;
    s->layer.ringed = true;
    s->port->told(s->port, s->socket, TLS_OPENED, "");
    if (s->socket->sending) /* a send waited for the handshake */
        loop_layer_ready(s->port->loop, s->socket);
    return 0;
}

static void layer_drop(struct tls_socket *s)
{
    tls_free(s->tls);
    tls_context_unref(s->context);
    free(s);
}

static void work_done(struct work *work)
{
    struct tls_socket *s = container_of(work, struct tls_socket, work);
    s->at_work = false;
    if (s->socket == NULL) {
        layer_drop(s);
        return;
    }
    shaken(s);
    loop_layer_ready(s->port->loop, s->socket);
}

static int shake(struct tls_socket *s, struct slice received)
{
    tls_feed(s->tls, received);
    tls_keep(s->tls);
    s->work = (struct work){.run = work_run, .done = work_done, .klass = WORK_READ};
    if (s->port->work != NULL) {
        s->at_work = true;
        count_out(s);
        s->port->work->submit(s->port->work, &s->work);
        return -EAGAIN;
    }
    work_run(&s->work);
    return shaken(s);
}

/* --- receiving --- */

static ssize_t receive(const struct tls_socket *s, void *to, size_t len)
{
    return loop_layer_receive(s->port->loop, s->socket, to, len);
}

static ssize_t refuse_plain(struct tls_socket *s)
{
    if (send(s->socket->fd, s->refusal, strlen(s->refusal), MSG_NOSIGNAL | MSG_DONTWAIT) < 0)
        return fail(s, errno, TLS_PLAIN, "");
    return fail(s, EPROTO, TLS_PLAIN, "");
}

/* Removes the TLS layer from a connection that turns out to be plaintext. */
static void step_aside(struct tls_socket *s)
{
    struct loop_socket *socket = s->socket;
    struct loop *loop = s->port->loop;
    s->port->told(s->port, s->socket, TLS_ASIDE, "");
    count_out(s);
    socket->layer = NULL;
    layer_drop(s);
    if (socket->sending) /* a send waited for this decision */
        loop_layer_ready(loop, socket);
}

/* Detects TLS by the first byte. For an accepted plaintext connection, frees `s` and returns the
 * number of bytes received. */
static ssize_t receive_first(struct tls_socket *s, void *data, size_t len)
{
    ssize_t n = receive(s, data, len);
    if (n <= 0)
        return n;
    if (*(const uint8_t *)data != TLS_FIRST_BYTE) {
        if (s->port->answers != NULL &&
            s->port->answers(s->port, s->socket->fd, slice_make(data, (size_t)n)))
            return -ECONNABORTED;
        if (s->refusal != NULL)
            return refuse_plain(s);
        step_aside(s);
        return n;
    }
    s->stage = STAGE_SHAKE;
    s->tls = tls_create_server(s->context);
    if (s->selects_h2)
        tls_select_h2(s->tls);
    if (s->refusal == NULL) /* otherwise the timeout has run since the accept */
        s->since_us = loop_now(s->port->loop).mono_us;
    return shake(s, slice_make(data, (size_t)n));
}

/* Returns 0 once the handshake is done. */
static ssize_t receive_shake(struct tls_socket *s)
{
    while (!s->at_work) {
        uint8_t bytes[SHAKE_BYTES];
        ssize_t n = receive(s, bytes, sizeof(bytes));
        if (n < 0)
            return n;
        if (n == 0)
            return fail(s, ECONNRESET, TLS_FAILED, TLS_PORT_GONE);
        int st = shake(s, slice_make(bytes, (size_t)n));
        if (st != -EAGAIN)
            return st;
    }
    return -EAGAIN;
}

/* Reads the available plaintext, up to `len`. Data may stay buffered in `tls` only if `len` was
 * filled, since otherwise the loop would not call again. */
static ssize_t receive_open(struct tls_socket *s, uint8_t *data, size_t len)
{
    struct loop_socket *socket = s->socket;
    bool drained = false;
    size_t have = 0, n;
    while (have < len) {
        int st = tls_read(s->tls, data + have, len - have, &n);
        if (st == 0) {
            have += n;
            continue;
        }
        if (st == ST_CLOSED) { /* if there is data, the next receive reports the EOF */
            socket->ended = socket->readable = true;
            return (ssize_t)have;
        }
        if (st != ST_AGAIN) {
            if (tls_refused(s->tls))
                s->port->told(s->port, s->socket, TLS_REFUSED, tls_error(s->tls));
            return -EPROTO;
        }
        if (drained)
            break;
        size_t want = len - have + RECORD_MORE;
        want = want < RECEIVE_BYTES ? want : RECEIVE_BYTES;
        ssize_t got = receive(s, s->port->buffer, want);
        if (got == -EAGAIN)
            break;
        if (got < 0)
            return have > 0 ? (ssize_t)have : got;
        if (got == 0)
            tls_feed_end(s->tls);
        drained = (size_t)got < want && !socket->ended;
        tls_feed(s->tls, slice_make(s->port->buffer, (size_t)got));
    }
    return have > 0 ? (ssize_t)have : -EAGAIN;
}

static ssize_t layer_receive(struct loop_layer *layer, void *data, size_t len)
{
    struct tls_socket *s = of_layer(layer);
    ssize_t n;
    if (s->stage == STAGE_FIRST) {
        n = receive_first(s, data, len);
        if (n != -EAGAIN || s->stage == STAGE_FIRST)
            return n;
    }
    if (s->stage == STAGE_SHAKE && (n = receive_shake(s)) < 0)
        return n;
    if (s->stage == STAGE_FAILED)
        return -s->error;
    n = receive_open(s, data, len);
    tls_keep(s->tls); /* the next connection reuses the port's buffer */
    send_own(s);
    return tls_output(s->tls).len > OUTPUT_BYTES_MAX ? -EPROTO : n;
}

static void layer_free(struct loop_layer *layer)
{
    struct tls_socket *s = of_layer(layer);
    layer_end(layer);
    count_out(s);
    if (list_linked(&s->open_link))
        list_remove(&s->open_link);
    if (s->stage == STAGE_OPEN)
        s->port->told(s->port, s->socket, TLS_CLOSED, "");
    s->socket = NULL;
    if (!s->at_work)
        layer_drop(s);
}

/* --- the port --- */

void tls_port_init(struct tls_port *port, struct loop *loop, struct work_queue *work,
                   tls_port_told *told)
{
    *port = (struct tls_port){.loop = loop, .work = work, .told = told, .shakes_max = SHAKES_MAX};
    list_init(&port->shakes);
    list_init(&port->open);
}

void tls_port_free(struct tls_port *port)
{
    CHECK(port->shake_count == 0);
    tls_context_unref(port->checked);
    port->checked = NULL;
    free(port->buffer);
    port->buffer = NULL;
}

static struct tls_socket *layer_make(struct tls_port *port, struct loop_socket *socket,
                                     struct tls_context *context)
{
    struct tls_socket *s = mem_zalloc(sizeof(*s));
    if (port->buffer == NULL)
        port->buffer = mem_alloc(RECEIVE_BYTES);
    s->layer = (struct loop_layer){.receive = layer_receive,
                                   .send = layer_send,
                                   .end = layer_end,
                                   .free = layer_free,
                                   .fill = layer_fill,
                                   .took = layer_took};
    s->port = port;
    s->socket = socket;
    s->context = tls_context_ref(context);
    s->since_us = loop_now(port->loop).mono_us;
    list_node_init(&s->link);
    list_node_init(&s->open_link);
    socket->layer = &s->layer;
    return s;
}

void tls_port_accept(struct tls_port *port, struct loop_socket *socket, struct tls_context *context,
                     const char *refusal)
{
    struct tls_socket *s = layer_make(port, socket, context);
    s->refusal = refusal;
    if (refusal != NULL)
        count_in(s);
}

void tls_port_select_h2(struct loop_socket *socket)
{
    of_layer(socket->layer)->selects_h2 = true;
}

void tls_port_dial(struct tls_port *port, struct loop_socket *socket, struct tls_context *context)
{
    struct tls_socket *s = layer_make(port, socket, context);
    s->stage = STAGE_SHAKE;
    s->tls = tls_create_client(context, NULL);
    tls_handshake(s->tls); /* produces the ClientHello */
    s->layer.output = true;
    count_in(s);
}

bool tls_port_peer_name(const struct loop_socket *socket, char *ret_name)
{
    return socket->layer != NULL && tls_peer_name(of_layer(socket->layer)->tls, ret_name);
}

bool tls_port_binding(const struct loop_socket *socket, uint8_t *ret_binding)
{
    if (socket->layer == NULL)
        return false;
    tls_binding(of_layer(socket->layer)->tls, ret_binding);
    return true;
}

size_t tls_port_unread_bytes(const struct loop_socket *socket)
{
    return socket->layer != NULL ? tls_unread_bytes(of_layer(socket->layer)->tls) : 0;
}
