#include "client/connection.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/buffer.h"
#include "base/mem.h"
#include "client/interrupt.h"
#include "client/now.h"
#include "client/service.h"

#define RECEIVE_BYTES   (64u << 10)
#define BACKLOG_POLL_MS 10
#define TIMEOUT_MS_MAX  (1u << 30) /* what poll can take */

struct connection {
    int fd;
    uint64_t timeout_ms;
    char name[ADDRESS_HOST_BYTES_MAX + 16]; /* host:port, for messages */
    struct tls *tls;                        /* NULL: none */
    struct buffer out;
    size_t sent; /* bytes of `out`, to the socket or to `tls` */
    struct resp_reply_reader *reader;
    bool takes_pushes;
    struct buffer *raw; /* takes the input in place of the reader; or NULL */
};

static int timed_out(const struct connection *c, const char *doing, struct failure *failure)
{
    return failure_set(failure, ST_TIMEOUT,
                       "%s %s within %llu ms. Is the address right, and the server healthy? "
                       "--timeout waits longer.",
                       c->name, doing, (unsigned long long)c->timeout_ms);
}

/* Waits for events on the socket; at most timeout_ms since `since_ms`. */
static int wait_for(struct connection *c, short events, uint64_t since_ms, const char *doing,
                    struct failure *failure)
{
    for (;;) {
        uint64_t passed = now_ms() - since_ms;
        int left = -1;
        if (c->timeout_ms > 0) {
            if (passed >= c->timeout_ms)
                return timed_out(c, doing, failure);
            uint64_t rest = c->timeout_ms - passed;
            left = rest > TIMEOUT_MS_MAX ? (int)TIMEOUT_MS_MAX : (int)rest;
        }
        struct pollfd fd = {.fd = c->fd, .events = events};
        int n = interrupt_poll(&fd, 1, left);
        if (n > 0)
            return 0;
        if (n < 0 && interrupt_pending())
            return failure_set(failure, ST_AGAIN, "interrupted.");
        if (n < 0 && errno != EINTR)
            return failure_errno(failure, errno, "can't wait for", c->name);
    }
}

static bool is_this_machine(const struct sockaddr *at)
{
    if (at->sa_family == AF_INET)
        return ntohl(((const struct sockaddr_in *)at)->sin_addr.s_addr) >> 24 == 127;
    return at->sa_family == AF_INET6 &&
           IN6_IS_ADDR_LOOPBACK(&((const struct sockaddr_in6 *)at)->sin6_addr);
}

static int refused(const struct connection *c, const struct sockaddr *at, int err,
                   struct failure *failure)
{
    if (err != ECONNREFUSED)
        return failure_set(failure, status_from_errno(err), "can't connect to %s: %s.", c->name,
                           strerror(err));
    const char *start = !is_this_machine(at)  ? "Is torcd running there? If so, name its port"
                        : service_installed() ? "Is torcd running there? Here it is a service: "
                                                "`systemctl start torcd` starts it, `journalctl -u "
                                                "torcd` says why it ended. Or name another server"
                                              : "Is torcd running there? Start it with `torcd`, or "
                                                "name another server";
    return failure_set(failure, ST_CLOSED, "%s refuses connections. %s with -h host:port.", c->name,
                       start);
}

/* Tries one address of the host. */
static int try_address(struct connection *c, const struct addrinfo *info, struct failure *failure)
{
    c->fd = socket(info->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (c->fd < 0)
        return refused(c, info->ai_addr, errno, failure);
    int err = connect(c->fd, info->ai_addr, info->ai_addrlen) < 0 ? errno : 0, st = 0;
    if (err == EINPROGRESS) {
        st = wait_for(c, POLLOUT, now_ms(), "did not take the connection", failure);
        socklen_t len = sizeof(err);
        if (st == 0 && getsockopt(c->fd, SOL_SOCKET, SO_ERROR, &err, &len) < 0)
            err = errno;
    }
    if (st == 0 && err != 0)
        st = refused(c, info->ai_addr, err, failure);
    if (st == 0) {
        int one = 1;
        setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
        setsockopt(c->fd, SOL_SOCKET, SO_KEEPALIVE, &one, sizeof(one));
        return 0;
    }
    close(c->fd);
    c->fd = -1;
    return st;
}

/* Sends what the socket takes. *ret_moved is set when a byte moved. */
static int push_out(struct connection *c, struct failure *failure, bool *ret_moved);

/* The text of what was fed. */
static int read_text(struct connection *c, struct failure *failure);

/* Who refuses a connection may say so before it begins. To leave out --tls would then show the
 * password to whoever listens. */
static int answered_plainly(const struct connection *c, struct slice line, struct failure *failure)
{
    size_t len = 0;
    while (len < line.len && line.data[len] >= ' ')
        len++;
    return failure_set(failure, ST_PROTOCOL,
                       "%s answered without TLS: %.*s. Only if it speaks no TLS, leave out --tls.",
                       c->name, (int)(len < 300 ? len : 300), (const char *)line.data);
}

static int shake(struct connection *c, struct failure *failure)
{
    uint8_t bytes[4096];
    uint64_t since_ms = now_ms();
    for (bool first = true;; first = false) {
        bool moved;
        int shaken = tls_handshake(c->tls), st = push_out(c, failure, &moved);
        if (st < 0)
            return st;
        if (shaken == 0) /* tickets may have come with it */
            return read_text(c, failure);
        if (shaken == ST_CLOSED)
            return failure_set(failure, ST_CLOSED,
                               "%s " CONNECTION_HANDSHAKE_CLOSED ". See its log. A node of Torc "
                               "does that while its disk hangs: then ask another node.",
                               c->name);
        if (shaken != ST_AGAIN)
            return secure_refused(c->tls, c->name, failure);
        st = wait_for(c, POLLIN, since_ms, "speaks no TLS, or is slow: nothing came", failure);
        if (st < 0)
            return st;
        ssize_t n = recv(c->fd, bytes, sizeof(bytes), 0);
        if (n > 0 && first && bytes[0] == '-')
            return answered_plainly(c, slice_make(bytes, (size_t)n), failure);
        if (n <= 0)
            tls_feed_end(c->tls);
        tls_feed(c->tls, slice_make(bytes, n > 0 ? (size_t)n : 0));
        tls_keep(c->tls);
    }
}

static int open_tcp(struct connection *c, const struct address *address,
                    const struct secure *secure, struct failure *failure)
{
    char port[8];
    snprintf(port, sizeof(port), "%u", address->port);
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM}, *found = NULL;
    int code = getaddrinfo(address->host, port, &hints, &found);
    int st = 0;
    if (code != 0)
        st = failure_set(failure, ST_NOTFOUND, "can't find the host \"%s\": %s.", address->host,
                         code == EAI_SYSTEM ? strerror(errno) : gai_strerror(code));
    for (const struct addrinfo *info = found; info != NULL && c->fd < 0; info = info->ai_next) {
        st = try_address(c, info, failure);
        if (st == ST_AGAIN) /* interrupted */
            break;
    }
    if (found != NULL)
        freeaddrinfo(found);
    if (c->fd >= 0)
        st = secure->on ? secure_create(secure, address->host, failure, &c->tls) : 0;
    if (c->tls != NULL)
        st = shake(c, failure);
    return st;
}

/* While the server's backlog is full, connect() fails, and no event tells when it has room. */
static int open_socket(struct connection *c, const char *path, struct failure *failure)
{
    struct sockaddr_un at = {.sun_family = AF_UNIX};
    snprintf(at.sun_path, sizeof(at.sun_path), "%.*s", (int)sizeof(at.sun_path) - 1, path);
    uint64_t since_ms = now_ms();
    c->fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    while (c->fd < 0 || connect(c->fd, (const struct sockaddr *)&at, sizeof(at)) < 0) {
        if (errno == ENOENT || errno == ECONNREFUSED)
            return failure_set(failure, ST_CLOSED,
                               "no server listens on socket %s. Is torcd running, with this path "
                               "as its unixsocket?",
                               path);
        if (errno != EAGAIN)
            return failure_errno(failure, errno, "can't connect to socket", path);
        if (c->timeout_ms > 0 && now_ms() - since_ms >= c->timeout_ms)
            return timed_out(c, "did not take the connection", failure);
        if (interrupt_poll(NULL, 0, BACKLOG_POLL_MS) < 0 && interrupt_pending())
            return failure_set(failure, ST_AGAIN, "interrupted.");
    }
    return 0;
}

int connection_open(const struct address *address, const struct secure *secure, uint64_t timeout_ms,
                    struct failure *failure, struct connection **ret_connection)
{
    struct connection *c = mem_zalloc(sizeof(*c));
    c->fd = -1;
    c->timeout_ms = timeout_ms;
    c->reader = resp_reply_reader_create(&resp_reply_default_limits);
    BUFFER_AUTO struct buffer name = {0};
    address_append(&name, address);
    snprintf(c->name, sizeof(c->name), "%.*s", (int)name.len, (char *)name.data);

    int st = address->is_socket ? open_socket(c, address->host, failure)
                                : open_tcp(c, address, secure, failure);
    if (st < 0) {
        connection_close(c);
        return st;
    }
    *ret_connection = c;
    return 0;
}

void connection_take_pushes(struct connection *c)
{
    c->takes_pushes = true;
}

void connection_set_timeout(struct connection *c, uint64_t timeout_ms)
{
    c->timeout_ms = timeout_ms;
}

void connection_close(struct connection *c)
{
    if (c == NULL)
        return;
    if (c->fd >= 0)
        close(c->fd);
    tls_free(c->tls);
    buffer_free(&c->out);
    resp_reply_reader_free(c->reader);
    free(c);
}

int connection_take_socket(struct connection *c, struct tls **ret_tls)
{
    int fd = c->fd;
    *ret_tls = c->tls;
    c->fd = -1;
    c->tls = NULL;
    connection_close(c);
    return fd;
}

void connection_queue(struct connection *c, size_t argc, const struct slice *argv)
{
    /* A pipeline to a slower server never drains, so sent bytes are dropped before that. */
    size_t unsent = connection_unsent_bytes(c);
    if (c->sent > unsent) {
        memmove(c->out.data, c->out.data + c->sent, unsent);
        c->out.len = unsent;
        c->sent = 0;
    }
    buffer_printf(&c->out, "*%zu\r\n", argc);
    for (size_t i = 0; i < argc; i++) {
        buffer_printf(&c->out, "$%zu\r\n", argv[i].len);
        buffer_append_slice(&c->out, argv[i]);
        buffer_append(&c->out, "\r\n", 2);
    }
}

size_t connection_unsent_bytes(const struct connection *c)
{
    return c->out.len - c->sent;
}

static int lost(const struct connection *c, int err, struct failure *failure)
{
    return failure_set(failure, ST_CLOSED, "%s closed the connection%s%s.", c->name,
                       err ? ": " : "", err ? strerror(err) : "");
}

static bool has_output(const struct connection *c)
{
    return c->sent < c->out.len || (c->tls != NULL && tls_output(c->tls).len > 0);
}

static int push_out(struct connection *c, struct failure *failure, bool *ret_moved)
{
    struct slice next;
    while ((next = tls_next_out(c->tls, buffer_slice(&c->out), &c->sent)).len > 0) {
        ssize_t n = send(c->fd, next.data, next.len, MSG_NOSIGNAL);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK))
            return 0;
        if (n < 0) {
            /* A server that refuses says why before it closes: let the reader find that. */
            if (errno != EPIPE && errno != ECONNRESET)
                return lost(c, errno, failure);
            c->sent = c->out.len;
            n = (ssize_t)next.len;
        }
        if (c->tls != NULL)
            tls_sent(c->tls, (size_t)n);
        else
            c->sent = c->sent + (size_t)n < c->out.len ? c->sent + (size_t)n : c->out.len;
        *ret_moved = true;
    }
    return 0;
}

static void feed(struct connection *c, struct slice bytes)
{
    if (c->raw != NULL)
        buffer_append_slice(c->raw, bytes);
    else
        resp_reply_reader_feed(c->reader, bytes);
}

static int read_text(struct connection *c, struct failure *failure)
{
    uint8_t text[TLS_RECORD_BYTES];
    size_t len;
    int st;
    while ((st = tls_read(c->tls, text, sizeof(text), &len)) == 0)
        feed(c, slice_make(text, len));
    if (st == ST_AGAIN)
        return 0;
    return st == ST_CLOSED ? lost(c, 0, failure) : secure_refused(c->tls, c->name, failure);
}

static int pull_in(struct connection *c, struct failure *failure, bool *ret_moved)
{
    uint8_t bytes[RECEIVE_BYTES];
    ssize_t n;
    do {
        n = recv(c->fd, bytes, sizeof(bytes), 0);
    } while (n < 0 && errno == EINTR);
    if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK))
        return 0;
    if (n <= 0)
        return lost(c, n < 0 ? errno : 0, failure);
    *ret_moved = true;
    if (c->tls != NULL) {
        tls_feed(c->tls, slice_make(bytes, (size_t)n));
        return read_text(c, failure);
    }
    feed(c, slice_make(bytes, (size_t)n));
    return 0;
}

int connection_send(struct connection *c, struct failure *failure)
{
    bool moved;
    return push_out(c, failure, &moved);
}

bool connection_is_closed(struct connection *c)
{
    struct failure why;
    bool moved;
    return pull_in(c, &why, &moved) < 0;
}

/* The server says this in place of the first reply, whatever was asked, and closes. */
static bool wants_tls(const struct connection *c, const struct resp_reply *reply)
{
    return c->tls == NULL && reply->type == RESP_REPLY_ERROR &&
           slice_equal(slice_make(reply->data, reply->len),
                       slice_str("ERR this port takes TLS only"));
}

/* A reply that is there already. */
static int take_reply(struct connection *c, struct failure *failure, struct resp_reply *ret_reply)
{
    for (;;) {
        int st = resp_reply_reader_next(c->reader, ret_reply);
        if (st == 0 && ret_reply->type == RESP_REPLY_PUSH && !c->takes_pushes) {
            resp_reply_free(ret_reply);
            continue;
        }
        if (st == 0 && wants_tls(c, ret_reply)) {
            resp_reply_free(ret_reply);
            return failure_set(failure, ST_DENIED,
                               "%s: this port takes TLS only: add --tls, and --cacert FILE if its "
                               "CA is not one of the system's. A source of import needs rediss://.",
                               c->name);
        }
        if (st == 0 || st == ST_AGAIN)
            return st;
        return failure_set(failure, st,
                           "%s does not answer as a Torc or Redis server would (%s). Is this its "
                           "port for clients?",
                           c->name, resp_reply_reader_error(c->reader));
    }
}

/* With TLS a reply and the end may come in one. st: what is to be told if there is no reply. */
static int take_last(struct connection *c, int st, struct resp_reply *ret_reply)
{
    struct failure ignored;
    return take_reply(c, &ignored, ret_reply) == 0 ? 0 : st;
}

int connection_try_receive(struct connection *c, struct failure *failure,
                           struct resp_reply *ret_reply)
{
    bool moved;
    int st = take_reply(c, failure, ret_reply);
    if (st != ST_AGAIN)
        return st;
    st = push_out(c, failure, &moved);
    if (st == 0)
        st = pull_in(c, failure, &moved);
    return st < 0 ? take_last(c, st, ret_reply) : take_reply(c, failure, ret_reply);
}

int connection_receive(struct connection *c, struct failure *failure, struct resp_reply *ret_reply)
{
    uint64_t since_ms = now_ms();
    for (;;) {
        int st = take_reply(c, failure, ret_reply);
        if (st != ST_AGAIN)
            return st;
        bool moved = false;
        st = push_out(c, failure, &moved);
        if (moved)
            since_ms = now_ms();
        if (st == 0)
            st = wait_for(c, has_output(c) ? POLLIN | POLLOUT : POLLIN, since_ms, "did not answer",
                          failure);
        if (st < 0)
            return st;
        st = pull_in(c, failure, &moved);
        if (st < 0)
            return take_last(c, st, ret_reply);
        if (moved)
            since_ms = now_ms();
    }
}

int connection_receive_bytes(struct connection *c, int wait_ms, int wake_fd, struct buffer *out,
                             struct failure *failure)
{
    bool moved;
    int st = push_out(c, failure, &moved);
    struct pollfd fds[] = {{.fd = c->fd, .events = POLLIN}, {.fd = wake_fd, .events = POLLIN}};
    if (st < 0 || poll(fds, 2, wait_ms) <= 0 || fds[0].revents == 0)
        return st;
    c->raw = out;
    st = pull_in(c, failure, &moved);
    c->raw = NULL;
    return st;
}
