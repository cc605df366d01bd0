#include "run/shard/stand_in.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/logger.h"
#include "base/mem.h"
#include "command/stranded.h"
#include "net/os.h"
#include "run/shard/conn_tls.h"
#include "tls/tls.h"
#include "wire/reply.h"
#include "wire/resp.h"

#define OUTPUT_BYTES_MAX (64u << 10) /* a client with more unread replies is closed */
#define TEXT_BYTES_MAX   400
#define IDS_FROM         (INT64_C(1) << 48) /* no real session has such an id */

struct client {
    int fd;
    bool authenticated, waits, closing, is_unix, of_etcd_port;
    bool refused; /* a command that only other nodes can serve */
    uint64_t connected_us;
    bool strayed; /* has state (SELECT, READONLY) that can't be passed back to a shard */
    bool heard;   /* the first byte has arrived, so `secure` is valid */
    bool secure;  /* uses TLS, so its input is not read here */
    int64_t id;
    /* The last reply is sent. Further input is discarded: closing with unread input could lose the
     * reply. */
    bool ended;
    struct resp_command command; /* deferred until the hang is certain, if `waits` */
    struct resp in;
    struct reply out;
};

struct stand_in {
    struct stand_in_handlers handlers;
    void *ctx;
    unsigned count, waits_ms;
    int64_t next_id;
    bool certain;
    bool closes;                                  /* stranded clients are closed */
    struct client *clients[STAND_IN_CLIENTS_MAX]; /* oldest first */
};

/* --- clients --- */

static void client_free(struct client *c)
{
    if (c->fd >= 0)
        close(c->fd);
    resp_free(&c->in);
    reply_free(&c->out);
    free(c);
}

static void client_remove(struct stand_in *s, unsigned at)
{
    client_free(s->clients[at]);
    s->count--;
    memmove(&s->clients[at], &s->clients[at + 1], (s->count - at) * sizeof(*s->clients));
}

void stand_in_take(struct stand_in *s, int fd, bool is_unix)
{
    struct resp_limits limits = {.bulk_bytes = STAND_IN_REQUEST_BYTES,
                                 .query_bytes = 2 * STAND_IN_REQUEST_BYTES};
    if (s->count == STAND_IN_CLIENTS_MAX)
        client_remove(s, 0);
    struct client *c = mem_zalloc(sizeof(*c));
    c->fd = fd;
    c->is_unix = is_unix;
    c->connected_us = os_mono_us();
    c->id = IDS_FROM + s->next_id++;
    c->authenticated = !s->handlers.needs_password(s->ctx);
    limits.unauthenticated = !c->authenticated;
    resp_init(&c->in, &limits);
    reply_init(&c->out);
    s->clients[s->count++] = c;
}

void stand_in_take_etcd(struct stand_in *s, int fd)
{
    stand_in_take(s, fd, false);
    s->clients[s->count - 1]->of_etcd_port = true;
}

void stand_in_close_refused(struct stand_in *s, uint64_t since_us, uint64_t now_us)
{
    s->closes = since_us != 0;
    for (unsigned i = 0; s->closes && i < s->count; i++) {
        struct client *c = s->clients[i];
        c->closing |= c->refused && now_us >= stranded_due_us(since_us, c->connected_us);
    }
}

/* --- commands --- */

static void error(struct client *c, const char *text)
{
    reply_write_error(&c->out, slice_str(text));
}

static void pair(struct client *c, const char *name, const char *value)
{
    reply_write_bulk(&c->out, slice_str(name));
    reply_write_bulk(&c->out, slice_str(value));
}

/* CLUSTERDOWN makes a library that asks for the cluster's slots try another node. redis-py 4 looks
 * for that word in the text after the error code. */
static void disk_error(const struct stand_in *s, struct client *c)
{
    char text[TEXT_BYTES_MAX];
    snprintf(text, sizeof(text),
             "CLUSTERDOWN the disk of this node has not answered for %u s: nothing is served "
             "here%s",
             (s->waits_ms + 999) / 1000,
             s->handlers.clustered(s->ctx) ? "; CLUSTERDOWN sends clients to other nodes" : "");
    error(c, text);
}

static bool let_in(const struct stand_in *s, struct client *c, struct slice user,
                   struct slice password)
{
    if (!s->handlers.knows_users(s->ctx)) {
        disk_error(s, c);
        c->refused = true;
        return false;
    }
    if (!slice_is_word(user, "default") || !s->handlers.matches(s->ctx, password)) {
        error(c, "WRONGPASS invalid username-password pair or user is disabled.");
        return false;
    }
    c->authenticated = true;
    c->in.limits.unauthenticated = false;
    return true;
}

static void hello(const struct stand_in *s, struct client *c, const struct slice *args,
                  unsigned argc)
{
    uint8_t version = c->out.version;
    if (argc > 1 && !slice_is_word(args[1], "2") && !slice_is_word(args[1], "3")) {
        error(c, "NOPROTO unsupported protocol version");
        return;
    }
    if (argc > 1)
        version = (uint8_t)(args[1].data[0] - '0');
    for (unsigned i = 2; i < argc; i++) {
        if (slice_is_word(args[i], "AUTH") && i + 2 < argc) {
            if (!let_in(s, c, args[i + 1], args[i + 2]))
                return;
            i += 2;
        } else if (slice_is_word(args[i], "SETNAME") && i + 1 < argc) {
            i++;
        } else {
            error(c, "ERR Syntax error in HELLO");
            return;
        }
    }
    if (!c->authenticated) {
        error(c, "NOAUTH HELLO must be called with the client already authenticated, otherwise the "
                 "HELLO AUTH <user> <pass> option can be used to authenticate the client and "
                 "select the RESP protocol version at the same time");
        return;
    }
    c->out.version = version;
    reply_write_map(&c->out, 7); /* as cmd_hello() */
    pair(c, "server", "redis");
    pair(c, "version", s->handlers.version(s->ctx));
    reply_write_bulk(&c->out, slice_str("proto"));
    reply_write_int(&c->out, version);
    reply_write_bulk(&c->out, slice_str("id"));
    reply_write_int(&c->out, c->id);
    pair(c, "mode", s->handlers.clustered(s->ctx) ? "cluster" : "standalone");
    pair(c, "role", "master");
    reply_write_bulk(&c->out, slice_str("modules"));
    reply_write_array(&c->out, 0);
}

static void info(const struct stand_in *s, struct client *c)
{
    char text[TEXT_BYTES_MAX];
    bool clustered = s->handlers.clustered(s->ctx);
    snprintf(text, sizeof(text),
             "# Server\r\nredis_version:%s\r\ntorc_version:" TORC_VERSION
             "\r\nredis_mode:%s\r\n\r\n# Persistence\r\nloading:0\r\n\r\n"
             "# Replication\r\nrole:master\r\n\r\n# Cluster\r\ncluster_enabled:%d\r\n\r\n"
             "# Torc\r\ndisk_hung:%d\r\ndisk_waits_ms:%u\r\n",
             s->handlers.version(s->ctx), clustered ? "cluster" : "standalone", clustered,
             s->certain, s->waits_ms);
    reply_write_verbatim(&c->out, slice_str(text));
}

/* Whether this is a setup command that libraries send on connect, and whose failure makes them
 * disconnect. The client's name is lost when it returns to a shard, but is only informational. */
static bool is_greeting(struct client *c, const struct slice *args, unsigned argc)
{
    if (slice_is_word(args[0], "CLIENT") && argc > 2)
        return slice_is_word(args[1], "SETNAME") || slice_is_word(args[1], "SETINFO");
    bool select = slice_is_word(args[0], "SELECT") && argc == 2,
         reads = slice_is_word(args[0], "READONLY") && argc == 1;
    c->strayed |= reads || (select && !slice_is_word(args[1], "0"));
    return select || reads;
}

static bool subscribes(struct slice name)
{
    return slice_is_word(name, "SUBSCRIBE") || slice_is_word(name, "PSUBSCRIBE") ||
           slice_is_word(name, "SSUBSCRIBE");
}

/* Returns false if the command must wait until the disk is certain to be hung. */
static bool answer(const struct stand_in *s, struct client *c, const struct slice *args,
                   unsigned argc)
{
    bool named = argc > 2 &&
                 /* the name should reach a shard's thread */
                 slice_is_word(args[argc - 2], "SETNAME");
    bool greets = slice_is_word(args[0], "HELLO") || slice_is_word(args[0], "AUTH");
    if (greets && !s->certain && !s->handlers.knows_users(s->ctx))
        return false;
    if (slice_is_word(args[0], "HELLO") && (s->certain || !named)) {
        hello(s, c, args, argc);
    } else if (slice_is_word(args[0], "AUTH") && (argc == 2 || argc == 3)) {
        if (let_in(s, c, argc == 3 ? args[1] : slice_str("default"), args[argc - 1]))
            reply_write_status(&c->out, "OK");
    } else if (slice_is_word(args[0], "QUIT")) {
        reply_write_status(&c->out, "OK");
        c->closing = true;
    } else if (slice_is_word(args[0], "SENTINEL") && s->certain) {
        c->closing = true; /* libraries ask the next Sentinel then, but not after an error reply */
    } else if (s->certain && s->closes && subscribes(args[0]) &&
               (c->authenticated || !s->handlers.knows_users(s->ctx))) {
        c->closing = true; /* an error to its own resubscription ends a program of ioredis */
    } else if (!c->authenticated) {
        error(c, "NOAUTH Authentication required.");
    } else if ((slice_is_word(args[0], "PING") || slice_is_word(args[0], "HEARTBEAT")) &&
               argc == 1) {
        reply_write_status(&c->out, "PONG");
    } else if (slice_is_word(args[0], "INFO")) {
        info(s, c);
    } else if (s->certain && is_greeting(c, args, argc)) {
        reply_write_status(&c->out, "OK");
    } else if (slice_is_word(args[0], "STATUS") ||
               (slice_is_word(args[0], "CLUSTER") && argc == 2 &&
                slice_is_word(args[1], "STATUS"))) {
        disk_error(s, c);
    } else if (s->certain) {
        disk_error(s, c);
        c->refused = true;
    } else {
        return false;
    }
    return true;
}

/* Runs all received commands in order. */
static void run(const struct stand_in *s, struct client *c)
{
    enum resp_result result = RESP_COMMAND;
    while (!c->closing) {
        if (!c->waits)
            result = resp_next(&c->in, &c->command);
        if (result != RESP_COMMAND)
            break;
        c->waits =
            c->command.argc > 0 && !answer(s, c, resp_args(&c->in, &c->command), c->command.argc);
        if (c->waits)
            return;
    }
    if (result == RESP_ERROR) { /* most likely the request exceeds STAND_IN_REQUEST_BYTES */
        disk_error(s, c);
        c->closing = true;
    } else if (result == RESP_MORE) {
        resp_release(&c->in);
    }
}

/* --- socket I/O --- */

/* Discards input. Returns false if the client has disconnected. */
static bool drop(const struct client *c)
{
    uint8_t bytes[4096];
    ssize_t n = recv(c->fd, bytes, sizeof(bytes), MSG_DONTWAIT);
    return n > 0 || (n < 0 && (errno == EAGAIN || errno == EINTR));
}

/* Best effort: the text is lost if the socket can't take it at once. */
static void refuse(int fd, const char *text)
{
    if (send(fd, text, strlen(text), MSG_NOSIGNAL | MSG_DONTWAIT) < 0)
        log_event(LOG_DEBUG, "client_not_told", "error=%s", strerror(errno));
}

/* Answers the first bytes of a client of the etcd port. Returns false if it must be closed. */
static bool hear_etcd(struct client *c)
{
    static const char body[] =
        "{\"health\":\"false\",\"reason\":\"the disk of this node does not answer\"}\n";
    char first[2] = "", text[TEXT_BYTES_MAX];
    if (recv(c->fd, first, sizeof(first), MSG_DONTWAIT) <= 0 || first[0] == TLS_FIRST_BYTE ||
        memcmp(first, "PR", sizeof(first)) == 0) /* HTTP/2 begins with PRI */
        return false;
    snprintf(text, sizeof(text),
             "HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/json\r\n"
             "Content-Length: %zu\r\nConnection: close\r\n\r\n%s",
             strlen(body), body);
    refuse(c->fd, text);
    c->heard = c->closing = true;
    return true;
}

/* Peeks at the first byte to detect TLS clients, which are left for a shard's thread. Returns false
 * after refusing a plaintext client because TLS is required. */
static bool hear(const struct stand_in *s, struct client *c)
{
    uint8_t first;
    enum config_tls tls = c->is_unix ? TLS_OFF : s->handlers.tls(s->ctx);
    if (c->heard || recv(c->fd, &first, 1, MSG_PEEK | MSG_DONTWAIT) != 1)
        return true;
    c->heard = true;
    c->secure = tls != TLS_OFF && first == TLS_FIRST_BYTE;
    if (c->secure || tls != TLS_REQUIRED)
        return true;
    refuse(c->fd, conn_tls_only);
    drop(c); /* closing with unread input could lose the refusal */
    return false;
}

/* Returns false if the client has disconnected. */
static bool receive(struct client *c)
{
    if (c->closing) /* accept no more commands, even while replies are pending */
        return drop(c);
    uint8_t *to;
    size_t len;
    resp_space(&c->in, &to, &len);
    ssize_t n = recv(c->fd, to, len, MSG_DONTWAIT);
    if (n > 0)
        resp_filled(&c->in, (size_t)n);
    return n > 0 || (n < 0 && (errno == EAGAIN || errno == EINTR));
}

/* Returns false if the client must be closed. */
static bool flush(struct client *c)
{
    struct iovec iov[8];
    int count;
    while ((count = reply_iovec(&c->out, UINT64_MAX, iov, 8)) > 0) {
        struct msghdr message = {.msg_iov = iov, .msg_iovlen = (size_t)count};
        ssize_t n = sendmsg(c->fd, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
        if (n < 0)
            return (errno == EAGAIN || errno == EINTR) && reply_pending(&c->out) < OUTPUT_BYTES_MAX;
        reply_sent(&c->out, (size_t)n);
    }
    if (c->closing && !c->ended)
        shutdown(c->fd, SHUT_WR);
    c->ended = c->closing;
    return true;
}

void stand_in_turn(struct stand_in *s, unsigned waits_ms, bool certain, int timeout_ms)
{
    struct pollfd fds[STAND_IN_CLIENTS_MAX];
    bool now_certain = certain && !s->certain;
    s->waits_ms = waits_ms;
    s->certain = certain;
    for (unsigned i = 0; i < s->count; i++) {
        const struct client *c = s->clients[i];
        short events = c->secure || (c->waits && !certain) ? 0 : POLLIN;
        fds[i] = (struct pollfd){.fd = c->fd, .events = events};
        if (reply_pending(&c->out) > 0)
            fds[i].events |= POLLOUT;
    }
    if (poll(fds, s->count, now_certain ? 0 : timeout_ms) < 0)
        return;
    for (unsigned i = s->count; i-- > 0;) {
        struct client *c = s->clients[i];
        bool there = (fds[i].revents & (POLLERR | POLLHUP)) == 0 && !(c->secure && certain);
        if (there && (fds[i].revents & POLLIN) && c->of_etcd_port && !c->heard)
            there = hear_etcd(c);
        else if (there && (fds[i].revents & POLLIN) && !c->waits)
            there = hear(s, c) && (c->secure || receive(c));
        if (there)
            run(s, c);
        if (!there || !flush(c))
            client_remove(s, i);
    }
}

/* --- lifecycle --- */

/* Appends the unanswered input to `out`. Returns false if the parser has consumed part of it. */
static bool unanswered(const struct client *c, struct buffer *out)
{
    if (c->waits) {
        const struct slice *args = resp_args(&c->in, &c->command);
        buffer_printf(out, "*%u\r\n", c->command.argc);
        for (unsigned i = 0; i < c->command.argc; i++) {
            buffer_printf(out, "$%zu\r\n", args[i].len);
            buffer_append_slice(out, args[i]);
            buffer_append(out, "\r\n", 2);
        }
    }
    return resp_rest(&c->in, out);
}

void stand_in_end(struct stand_in *s)
{
    for (; s->count > 0; client_remove(s, s->count - 1)) {
        struct client *c = s->clients[s->count - 1];
        BUFFER_AUTO struct buffer input = {0};
        if (c->closing || c->strayed || c->of_etcd_port || !flush(c) || reply_pending(&c->out) > 0)
            continue;
        if (!unanswered(c, &input)) {
            error(c, "TRYAGAIN the disk of this node was slow, and this was not carried out");
            flush(c);
            continue;
        }
        struct conn_talk talk = {c->authenticated, c->out.version, buffer_slice(&input)};
        if (c->secure || !c->heard) /* the shard must still be able to start TLS */
            talk = (struct conn_talk){0};
        s->handlers.give_back(s->ctx, c->fd, &talk);
        c->fd = -1;
    }
    s->certain = s->closes = false;
}

struct stand_in *stand_in_create(const struct stand_in_handlers *handlers, void *ctx)
{
    struct stand_in *s = mem_zalloc(sizeof(*s));
    s->handlers = *handlers;
    s->ctx = ctx;
    return s;
}

void stand_in_free(struct stand_in *s)
{
    if (s == NULL)
        return;
    while (s->count > 0)
        client_remove(s, s->count - 1);
    free(s);
}
