#include "run/shard/grpc_conns.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/logger.h"
#include "base/mem.h"
#include "base/status.h"
#include "command/front_state.h"
#include "log/disk.h"
#include "net/http1.h"
#include "net/http2.h"
#include "net/listener.h"
#include "net/os.h"
#include "net/peer_address.h"
#include "net/peers.h"
#include "run/shard/conn_admit.h"
#include "run/shard/shard_thread.h"
#include "tls/tls.h"

#define INPUT_BYTES       (64u << 10)  /* read per connection and turn */
#define OUTPUT_BYTES      (256u << 10) /* output buffered ahead of the socket */
#define OUTPUT_KEEP_BYTES 4096
#define WAIT_US           50000 /* longest delay of output that http2_may_wait() allows */
#define TICK_US           1000000
#define PREFACE_S         10
#define PREFACE_START     "PRI " /* of HTTP/2; anything else is taken for HTTP/1 */
#define TOKEN_KEY_FILE    "token-key"
/* A refusal by protected mode can be explained only in the reply to a call. So a few denied
 * connections stay open briefly. */
#define DENIED_MAX 16
#define DENIED_S   2

struct grpc_conn {
    struct loop_socket socket;
    struct sever_socket sever;
    struct grpc_conns *all;
    /* The first bytes choose one of these. Until then, a TLS handshake may be running. */
    struct http1 *http1;
    struct http2 *http2;
    size_t matched; /* bytes of PREFACE_START received before that choice */
    unsigned preface_s;
    struct list_node link, output_link;
    struct buffer out;
    struct iovec iov; /* the unsent part of `out`; empty while `out` is delayed */
    struct env_timer wait;
    struct conn_ends ends;
    unsigned idle_s; /* since its last call or input; if denied, since it was accepted */
    uint64_t connected_us;
    bool denied, stranded;
};

struct grpc_conns {
    struct shard_thread *thread;
    struct grpc_port *port; /* NULL while the node loads */
    struct listener_set sockets;
    struct loop_listener listeners[LISTENERS_MAX];
    unsigned listening, denied;
    struct env_timer tick;
    struct list_head conns, output;
    struct buffer secret; /* kept until `port` is created */
    struct cluster_token_key token_key;
    uint8_t input[INPUT_BYTES];
};

static struct grpc_conn *conn_of(struct loop_socket *socket)
{
    return container_of(socket, struct grpc_conn, socket);
}

static void want_flush(void *owner)
{
    struct grpc_conn *c = owner;
    if (!list_linked(&c->output_link))
        list_push_back(&c->all->output, &c->output_link);
}

static void conn_close(struct grpc_conn *c)
{
    struct shard_thread *t = c->all->thread;
    if (c->socket.closing)
        return;
    if (sever_remove(&t->sockets, &c->sever) || c->stranded)
        metrics_add(&t->metrics->stranded_disconnections, 1);
    loop_socket_close(t->loop, &c->socket);
}

static void conn_drain(struct grpc_conn *c)
{
    if (c->http1 != NULL) {
        http1_drain(c->http1);
    } else if (c->http2 != NULL) {
        http2_drain(c->http2);
    } else {
        conn_close(c);
        return;
    }
    want_flush(c);
}

static void on_closed(struct loop_socket *socket)
{
    struct grpc_conn *c = conn_of(socket);
    http1_free(c->http1);
    http2_free(c->http2);
    loop_timer_cancel(c->all->thread->loop, &c->wait);
    list_remove(&c->link);
    list_remove(&c->output_link);
    conn_count_out(c->all->thread);
    c->all->denied -= c->denied;
    buffer_free(&c->out);
    free(c);
}

static void on_hung_up(struct loop_socket *socket)
{
    conn_close(conn_of(socket));
}

/* --- input --- */

static void on_space(struct loop_socket *socket, void **ret_data, size_t *ret_len)
{
    const struct grpc_conn *c = conn_of(socket);
    size_t most = c->http1 != NULL ? INPUT_BYTES : http2_input_max(c->http2);
    *ret_data = c->all->input;
    *ret_len = most < INPUT_BYTES ? most : INPUT_BYTES;
}

static void conn_receive(struct grpc_conn *c, struct slice bytes)
{
    if (c->http1 != NULL)
        http1_receive(c->http1, bytes);
    else
        http2_receive(c->http2, bytes);
    want_flush(c);
}

/* Returns false if more bytes are needed to tell the protocol. */
static bool choose_protocol(struct grpc_conn *c, struct slice bytes)
{
    size_t missing = strlen(PREFACE_START) - c->matched;
    bool matches = memcmp(bytes.data, &PREFACE_START[c->matched],
                          bytes.len < missing ? bytes.len : missing) == 0;
    if (matches && bytes.len < missing) {
        c->matched += bytes.len;
        return false;
    }
    const struct node *node = c->all->thread->shared->node;
    const struct settings *s = __atomic_load_n(&node->settings, __ATOMIC_ACQUIRE);
    char name[TLS_NAME_BYTES];
    bool named = s->tls_auth_clients_user == TLS_USER_CN && tls_port_peer_name(&c->socket, name);
    const struct grpc_client_options options = {.peer = c->ends.peer,
                                                .local = c->ends.local,
                                                .peer_local = c->ends.is_local,
                                                .tls = c->socket.layer != NULL,
                                                .certificate = named ? name : NULL,
                                                .severed = &c->sever.severed};
    if (matches)
        c->http2 = http2_create(c->all->port, &options, want_flush, c);
    else
        c->http1 = http1_create(c->all->port, &options, want_flush, c);
    conn_receive(c, slice_make(PREFACE_START, c->matched));
    return true;
}

static void on_received(struct loop_socket *socket, ssize_t result)
{
    struct grpc_conn *c = conn_of(socket);
    struct shard_metrics *metrics = c->all->thread->metrics;
    if (result <= 0 || sever_happened(&c->sever)) {
        conn_close(c);
        return;
    }
    metrics_add(&metrics->net_input_bytes, (uint64_t)result);
    metrics_add(&metrics->socket_reads, 1);
    if (!c->denied)
        c->idle_s = 0;
    const struct slice bytes = slice_make(c->all->input, (size_t)result);
    if (c->http1 != NULL || c->http2 != NULL || choose_protocol(c, bytes))
        conn_receive(c, bytes);
    else
        loop_receive(c->all->thread->loop, socket);
}

/* --- output --- */

static void on_waited(struct env_timer *timer)
{
    struct grpc_conn *c = container_of(timer, struct grpc_conn, wait);
    c->iov = (struct iovec){c->out.data, c->out.len};
    want_flush(c);
}

static void take_output(struct grpc_conn *c)
{
    struct loop *loop = c->all->thread->loop;
    if (!c->wait.armed)
        buffer_clear(&c->out);
    if (c->http1 != NULL)
        http1_output(c->http1, &c->out, OUTPUT_BYTES);
    else
        http2_output(c->http2, &c->out, OUTPUT_BYTES);
    if (c->http1 != NULL || !http2_may_wait(buffer_slice(&c->out))) {
        loop_timer_cancel(loop, &c->wait);
        c->iov = (struct iovec){c->out.data, c->out.len};
    } else if (!c->wait.armed) {
        loop_timer(loop, &c->wait, loop_now(loop).mono_us + WAIT_US);
    }
}

static void conn_flush(struct grpc_conn *c)
{
    struct loop *loop = c->all->thread->loop;
    if (!c->socket.closing &&
        (c->http1 != NULL ? http1_is_aborted(c->http1) : http2_is_aborted(c->http2)))
        conn_close(c);
    if (c->socket.closing)
        return;
    if (!c->socket.sending && c->iov.iov_len == 0)
        take_output(c);
    if (c->iov.iov_len == 0 &&
        (c->http1 != NULL ? http1_is_over(c->http1) : http2_is_over(c->http2))) {
        conn_close(c);
        return;
    }
    if (c->out.len == 0 && c->out.cap > OUTPUT_KEEP_BYTES)
        buffer_free(&c->out);
    if (c->iov.iov_len > 0 && !c->socket.sending)
        loop_send(loop, &c->socket, &c->iov, 1);
    if (!c->socket.receiving &&
        (c->http1 != NULL || http2_wants_input(c->http2, c->socket.sending)))
        loop_receive(loop, &c->socket);
}

static void on_sent(struct loop_socket *socket, ssize_t result)
{
    struct grpc_conn *c = conn_of(socket);
    struct shard_metrics *metrics = c->all->thread->metrics;
    if (result < 0) {
        conn_close(c);
        return;
    }
    metrics_add(&metrics->net_output_bytes, (uint64_t)result);
    metrics_add(&metrics->socket_writes, 1);
    c->iov.iov_base = (uint8_t *)c->iov.iov_base + result;
    c->iov.iov_len -= (size_t)result;
    conn_flush(c);
}

/* --- accepting --- */

static const struct loop_socket_ops socket_ops = {
    .space = on_space,
    .received = on_received,
    .sent = on_sent,
    .hung_up = on_hung_up,
    .closed = on_closed,
};

static void on_accepted(struct loop_listener *listener, int fd)
{
    struct grpc_conns *all = listener->owner;
    struct shard_thread *t = all->thread;
    const struct settings *s = __atomic_load_n(&t->shared->node->settings, __ATOMIC_ACQUIRE);
    struct conn_ends ends;
    if (fd < 0) {
        log_event(LOG_WARNING, "accept_failed", "error=%s", strerror(-fd));
        return;
    }
    bool there = conn_ends_of(fd, &ends), denied = there && conn_is_denied(t, &ends);
    metrics_add(&t->metrics->connections_rejected, denied);
    metrics_add(&t->metrics->connections_denied, denied);
    if (!there || (denied && all->denied == DENIED_MAX) || !conn_count_in(t, fd)) {
        close(fd);
        return;
    }
    struct grpc_conn *c = mem_zalloc(sizeof(*c));
    if (loop_socket_add(t->loop, &c->socket, fd, &socket_ops) < 0) {
        conn_count_out(t);
        close(fd);
        free(c);
        return;
    }
    sever_add(&t->sockets, &c->sever, fd, NULL);
    c->all = all;
    c->wait.fire = on_waited;
    c->ends = ends;
    c->connected_us = loop_now(t->loop).mono_us;
    c->denied = denied;
    all->denied += denied;
    list_node_init(&c->output_link);
    list_push_back(&all->conns, &c->link);
    if (s->tls != TLS_OFF) {
        conn_tls_accept(&t->tls, &c->socket, t->shared->tls, s, http2_tls_only);
        tls_port_select_h2(&c->socket);
    }
    metrics_add(&t->metrics->plain_connections, c->socket.layer == NULL);
    loop_receive(t->loop, &c->socket);
}

static void stop_listening(struct grpc_conns *all)
{
    sever_set_listeners(&all->thread->sockets, NULL, 0);
    while (all->listening > 0)
        loop_unlisten(all->thread->loop, &all->listeners[--all->listening]);
    listener_close(&all->sockets);
}

/* --- the set of connections --- */

/* The disk hangs, but this thread still runs, so the watchdog leaves its connections alone. */
static bool is_stranded(const struct grpc_conn *c)
{
    const struct shard_thread *t = c->all->thread;
    uint64_t since_us = t->front->stranded.since_us;
    return since_us != 0 && node_disk_hung(t->shared->node) &&
           loop_now(t->loop).mono_us >= stranded_due_us(since_us, c->connected_us);
}

/* A connection that times out or is stranded gets a GOAWAY, and is closed a second later at the
 * latest. */
static void conn_tick(struct grpc_conn *c, uint64_t timeout_s)
{
    uint64_t most_s = c->denied ? DENIED_S : timeout_s;
    bool idle =
        c->http1 != NULL ? http1_is_idle(c->http1) : c->http2 == NULL || http2_is_idle(c->http2);
    bool counts = c->denied || (most_s > 0 && idle);
    if (c->http1 != NULL)
        http1_tick(c->http1);
    else if (c->http2 == NULL || !http2_has_begun(c->http2))
        c->preface_s++;
    c->idle_s = counts ? c->idle_s + 1 : 0;
    if (c->idle_s > most_s + 1 || c->preface_s > PREFACE_S || c->stranded) {
        conn_close(c);
        return;
    }
    c->stranded = is_stranded(c);
    if (c->idle_s > most_s || c->stranded)
        conn_drain(c);
}

static void on_tick(struct env_timer *timer)
{
    struct grpc_conns *all = container_of(timer, struct grpc_conns, tick);
    struct shard_thread *t = all->thread;
    const struct settings *s = __atomic_load_n(&t->shared->node->settings, __ATOMIC_ACQUIRE);
    list_foreach (node, &all->conns)
        conn_tick(list_entry(node, struct grpc_conn, link), (uint64_t)s->timeout);
    loop_timer(t->loop, timer, loop_now(t->loop).mono_us + TICK_US);
}

static int read_secret(const struct settings *s, struct buffer *out, char error[CONFIG_ERROR_BYTES])
{
    BUFFER_AUTO struct buffer of_file = {0};
    struct peers_options peers;
    int st = peers_options_from(s, &of_file, &peers, error);
    if (st == 0)
        buffer_append_slice(out, peers.secret);
    return st;
}

/* The key has its own file, so that tokens outlast a restart and no snapshot holds it. If the file
 * can't be read or written, clients only have to log in again. */
static struct cluster_token_key load_token_key(struct disk *disk)
{
    struct cluster_token_key key = {.present = true};
    MEM_AUTO uint8_t *stored = NULL;
    size_t len;
    if (disk != NULL &&
        disk_read_file(disk, TOKEN_KEY_FILE, sizeof(key.bytes), &stored, &len) == 0 &&
        len == sizeof(key.bytes)) {
        memcpy(key.bytes, stored, len);
        return key;
    }
    for (size_t i = 0; i < sizeof(key.bytes); i++)
        key.bytes[i] = (uint8_t)os_random();
    if (disk != NULL)
        (void)disk_replace_file(disk, TOKEN_KEY_FILE, slice_make(key.bytes, sizeof(key.bytes)));
    return key;
}

int grpc_conns_open(struct shard_thread *t, const struct settings *s, struct disk *disk,
                    struct grpc_conns **ret_conns, char error[CONFIG_ERROR_BYTES])
{
    struct grpc_conns *all = mem_zalloc(sizeof(*all));
    all->thread = t;
    list_init(&all->conns);
    list_init(&all->output);
    int st = read_secret(s, &all->secret, error);
    if (st == 0 && all->secret.len == 0) {
        all->token_key = load_token_key(disk);
        buffer_append(&all->secret, all->token_key.bytes, sizeof(all->token_key.bytes));
    }
    if (st == 0)
        st = listener_open(s->etcd_address, (unsigned)s->etcd_port, (int)s->tcp_backlog, 1,
                           "--etcd-port", &all->sockets, error);
    if (st == 0 && all->sockets.count > LISTENERS_MAX) {
        snprintf(error, CONFIG_ERROR_BYTES, "too many addresses in etcd-address");
        st = ST_LIMIT;
    }
    if (st < 0) {
        grpc_conns_free(all);
        return st;
    }
    *ret_conns = all;
    return 0;
}

unsigned grpc_conns_port(const struct grpc_conns *all)
{
    return all != NULL ? all->sockets.port : 0;
}

void grpc_conns_host(const struct grpc_conns *all, const char *own,
                     char ret_host[CLUSTER_ETCD_HOST_BYTES])
{
    struct peer_address a;
    bool nat = all != NULL && peer_address_parse_host(slice_str(own), all->sockets.port, &a) == 0 &&
               !peer_address_here(&a);
    int best = 0;
    ret_host[0] = '\0';
    for (unsigned i = 0; all != NULL && i < all->sockets.count; i++) {
        char host[PEER_ADDRESS_TEXT_BYTES] = "";
        a.len = sizeof(a.at);
        if (getsockname(all->sockets.fds[i], (struct sockaddr *)&a.at, &a.len) < 0)
            continue;
        bool loopback = peer_address_loopback(&a);
        if (loopback || !(nat || peer_address_wildcard(&a)))
            peer_address_host(&a, host);
        int rank = (loopback ? 1 : 3) + (strcmp(host, own) == 0);
        if (rank > best) {
            best = rank;
            snprintf(ret_host, CLUSTER_ETCD_HOST_BYTES, "%.*s", CLUSTER_ETCD_HOST_BYTES - 1, host);
        }
    }
}

struct cluster_token_key grpc_conns_token_key(const struct grpc_conns *all)
{
    return all != NULL ? all->token_key : (struct cluster_token_key){0};
}

static void on_yield(void *ctx)
{
    shard_thread_yield(ctx);
}

static bool on_has_room(void *ctx)
{
    return !conn_output_is_over(ctx);
}

void grpc_conns_start(struct grpc_conns *all)
{
    if (all == NULL)
        return;
    struct shard_thread *t = all->thread;
    const struct grpc_port_options options = {.secret = buffer_slice(&all->secret),
                                              .secret_is_own = all->token_key.present,
                                              .yield = on_yield,
                                              .has_room = on_has_room,
                                              .ctx = t};
    all->port = grpc_port_create(t->front, &options);
    buffer_free(&all->secret);
    all->tick.fire = on_tick;
    on_tick(&all->tick);
    for (unsigned i = 0; i < all->sockets.count; i++) {
        int st = loop_listen(t->loop, &all->listeners[all->listening], all->sockets.fds[i],
                             on_accepted, all);
        if (st < 0)
            log_event(LOG_WARNING, "accept_failed", "error=%s", status_text(st));
        all->listening += st == 0;
    }
    sever_set_listeners(&t->sockets, all->sockets.fds, all->sockets.count);
    log_event(LOG_NOTICE, "etcd", "port=%u", all->sockets.port);
}

void grpc_conns_run(struct grpc_conns *all)
{
    if (all != NULL && all->port != NULL)
        grpc_port_run(all->port);
}

void grpc_conns_flush(struct grpc_conns *all)
{
    struct list_head batch;
    if (all == NULL || all->port == NULL)
        return;
    grpc_port_collect(all->port);
    list_init(&batch);
    list_splice_back(&batch, &all->output);
    for (struct list_node *node; (node = list_pop_front(&batch)) != NULL;)
        conn_flush(list_entry(node, struct grpc_conn, output_link));
}

bool grpc_conns_busy(const struct grpc_conns *all)
{
    return all != NULL && all->port != NULL &&
           (!list_empty(&all->output) || grpc_port_busy(all->port));
}

void grpc_conns_drain(struct grpc_conns *all)
{
    if (all == NULL || all->port == NULL)
        return;
    stop_listening(all);
    grpc_port_drain(all->port);
    list_foreach (node, &all->conns)
        conn_drain(list_entry(node, struct grpc_conn, link));
}

void grpc_conns_close(struct grpc_conns *all)
{
    if (all == NULL)
        return;
    stop_listening(all);
    loop_timer_cancel(all->thread->loop, &all->tick);
    list_foreach (node, &all->conns) {
        struct grpc_conn *c = list_entry(node, struct grpc_conn, link);
        conn_close(c);
        http2_free(c->http2);
        c->http2 = NULL;
        http1_free(c->http1);
        c->http1 = NULL;
    }
    grpc_port_free(all->port); /* the port has sessions of its own */
    all->port = NULL;
}

void grpc_conns_free(struct grpc_conns *all)
{
    if (all == NULL)
        return;
    CHECK(list_empty(&all->conns));
    CHECK(all->port == NULL);
    listener_close(&all->sockets);
    buffer_free(&all->secret);
    free(all);
}
