#include "run/shard/conn.h"

#include <errno.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/logger.h"
#include "base/mem.h"
#include "command/access/auth.h"
#include "command/backlog.h"
#include "command/front.h"
#include "command/front_state.h"
#include "command/held_up.h"
#include "command/only_reads.h"
#include "command/session.h"
#include "net/loop.h"
#include "net/os.h"
#include "net/peers.h"
#include "node/config.h"
#include "node/timing.h"
#include "run/shard/conn_admit.h"
#include "run/shard/conn_private.h"
#include "run/shard/conn_readers.h"
#include "run/shard/peer_gone.h"
#include "run/shard/shard_thread.h"
#include "tls/tls.h"

#define TICK_PARTS    10 /* a second */
#define STALL_TICKS   2  /* to read what arrived while the thread stalled */
#define LINGER_US     3000000
#define PUSHES_A_TURN 512 /* a write of some 3 us each */

void conn_set_init(struct conn_set *set)
{
    *set = (struct conn_set){0};
    list_init(&set->all);
    list_init(&set->runnable);
    list_init(&set->output);
    list_init(&set->pushed);
    list_init(&set->held);
    list_init(&set->awaited);
}

static const struct settings *settings_of(const struct shard_thread *t)
{
    return __atomic_load_n(&t->shared->node->settings, __ATOMIC_ACQUIRE);
}

static void push(struct list_head *list, struct list_node *node)
{
    if (!list_linked(node))
        list_push_back(list, node);
}

static void want_flush(struct conn *c)
{
    push(&c->thread->conns.output, &c->output_link);
}

static void count_output(struct conn *c, uint64_t bytes)
{
    if (likely(bytes == c->output_bytes))
        return;
    metrics_add(&c->thread->metrics->client_output_bytes, bytes - c->output_bytes);
    c->output_bytes = bytes;
}

/* --- closing --- */

void conn_close(struct conn *c)
{
    if (c->socket.closing)
        return;
    list_remove(&c->run_link);
    list_remove(&c->output_link);
    list_remove(&c->push_link);
    list_remove(&c->held_link);
    list_remove(&c->awaited_link);
    count_output(c, 0);
    if (sever_remove(&c->thread->sockets, &c->sever))
        metrics_add(&c->thread->metrics->stranded_disconnections, 1);
    loop_socket_close(c->thread->loop, &c->socket);
}

static void on_closed(struct loop_socket *socket)
{
    struct conn *c = container_of(socket, struct conn, socket);
    struct shard_thread *t = c->thread;
    session_free(c->session);
    list_remove(&c->run_link); /* the session may have asked for something while it was freed */
    list_remove(&c->output_link);
    list_remove(&c->push_link);
    list_remove(&c->held_link);
    list_remove(&c->link);
    free(c);
    t->conns.count--;
    conn_count_out(t);
}

/* --- the session's side --- */

static void host_wake(void *host)
{
    conn_make_runnable(host);
    want_flush(host); /* it may have got a reply, which leaves in this turn */
}

static void host_close(void *host)
{
    struct conn *c = host;
    c->killed = true; /* not from here: the session is still at work */
    conn_make_runnable(c);
}

static bool host_ended(void *host)
{
    return ((struct conn *)host)->socket.ended;
}

static bool tick_is_overdue(const struct shard_thread *t)
{
    uint64_t due_us = t->conns.ticked_us + CONN_TICK_US;
    return loop_now(t->loop).mono_us >= due_us + timing_command_us(t->shared->node) / 2;
}

/* A Unix socket does not tell when its input arrived. Input that is found after a stall of this
 * thread counts as sent at the stall's start, since it may be that old (command/abandoned.h). */
static uint64_t arrival_us(const struct shard_thread *t)
{
    if (t->conns.stall_ticks > 0)
        return t->conns.stalled_us;
    return tick_is_overdue(t) ? t->conns.ticked_us : loop_now(t->loop).mono_us;
}

static void note_tick(struct shard_thread *t)
{
    if (tick_is_overdue(t)) {
        t->conns.stalled_us = t->conns.ticked_us;
        t->conns.stall_ticks = STALL_TICKS;
    } else if (t->conns.stall_ticks > 0) {
        t->conns.stall_ticks--;
    }
    t->conns.ticked_us = loop_now(t->loop).mono_us;
}

/* The kernel knows of the end before any byte ahead of it is read, with or without TLS or a ring.
 */
static uint64_t host_left_us(void *host)
{
    const struct conn *c = host;
    if (c->is_unix)
        return peer_has_ended(c->socket.fd) ? os_mono_us() - c->input_us : 0;
    struct tcp_info info = {0};
    socklen_t len = sizeof(info);
    if (getsockopt(c->socket.fd, IPPROTO_TCP, TCP_INFO, &info, &len) < 0 ||
        info.tcpi_state == TCP_ESTABLISHED)
        return 0;
    return info.tcpi_last_data_recv * UINT64_C(1000);
}

static void host_output(void *host)
{
    struct conn *c = host;
    push(&c->thread->conns.pushed, &c->push_link);
}

/* Counts at once: by the end of the turn all other sessions have run, too. */
static bool host_has_room(void *host)
{
    struct conn *c = host;
    if (c->socket.closing)
        return false;
    count_output(c, session_output_memory(c->session));
    if (!conn_output_is_over(c->thread))
        return true;
    push(&c->thread->conns.held, &c->held_link);
    c->thread->conns.may_evict |= c->reader.stalled;
    return false;
}

uint64_t conn_unread_bytes(const struct loop_socket *socket)
{
    int queued = 0;
    if (ioctl(socket->fd, SIOCINQ, &queued) < 0)
        queued = 0;
    return (uint64_t)queued + (socket->held - socket->taken) + tls_port_unread_bytes(socket);
}

static uint64_t host_unread_bytes(void *host)
{
    const struct conn *c = host;
    return conn_unread_bytes(&c->socket) + backlog_bytes(c->session);
}

static const struct session_host_ops host_ops = {
    .wake = host_wake,
    .close = host_close,
    .ended = host_ended,
    .left_us = host_left_us,
    .gone = peer_has_closed,
    .output = host_output,
    .has_room = host_has_room,
    .unread_bytes = host_unread_bytes,
};

/* --- input --- */

/* The next tick begins to watch it. */
static void await_reader(struct conn *c)
{
    if (!c->socket.closing)
        push(&c->thread->conns.awaited, &c->awaited_link);
}

static void on_space(struct loop_socket *socket, void **ret_data, size_t *ret_len)
{
    static _Thread_local uint8_t discarded[4096];
    struct conn *c = container_of(socket, struct conn, socket);
    if (unlikely(c->lingers && c->finishing)) {
        *ret_data = discarded;
        *ret_len = sizeof(discarded);
    } else if (unlikely(c->reader.receives)) {
        backlog_space(c->session, ret_data, ret_len);
    } else {
        session_space(c->session, ret_data, ret_len);
    }
}

/* What comes first over TLS comes behind the handshake. */
static void look_at_certificate(struct conn *c)
{
    char name[TLS_NAME_BYTES];
    if (settings_of(c->thread)->tls_auth_clients_user == TLS_USER_CN &&
        tls_port_peer_name(&c->socket, name))
        auth_certificate(c->session, slice_str(name));
}

/* Another node may dial this port to find the peer port, also where clients need TLS. */
static bool refers_node(struct tls_port *port, int fd, struct slice first)
{
    return peers_refer(container_of(port, struct shard_thread, tls.port)->shared->peers, fd, first);
}

/* false: they are from another node, which has its answer. */
static bool take_first_bytes(struct conn *c, size_t len)
{
    void *data;
    size_t room;
    c->heard = true;
    if (c->socket.layer != NULL) {
        look_at_certificate(c);
        return true;
    }
    session_space(c->session, &data, &room); /* where they were received */
    return !peers_refer(c->thread->shared->peers, c->socket.fd, slice_make(data, len));
}

static void on_received(struct loop_socket *socket, ssize_t result)
{
    struct conn *c = container_of(socket, struct conn, socket);
    if (result < 0 || (unlikely(!c->heard) && result > 0 && !take_first_bytes(c, (size_t)result))) {
        conn_close(c);
        return;
    }
    if (unlikely(c->lingers && c->finishing)) {
        c->lingers = result > 0;
        conn_make_runnable(c);
        return;
    }
    if (result > 0) {
        if (c->is_unix)
            c->input_us = arrival_us(c->thread);
        metrics_add(&c->thread->metrics->net_input_bytes, (uint64_t)result);
        metrics_add(&c->thread->metrics->socket_reads, 1);
    }
    if (unlikely(c->reader.receives)) {
        backlog_received(c->session, (size_t)result);
        c->reader.received_us = loop_now(c->thread->loop).mono_us;
        conn_readers_receive(c);
        return;
    }
    if (result == 0)
        session_end(c->session);
    else
        session_received(c->session, (size_t)result);
    conn_make_runnable(c);
}

/* A Unix socket hangs up at an orderly close, too. As after a FIN of TCP, the commands that came
 * before it still run, until a reply can't be sent. */
static void on_hung_up(struct loop_socket *socket)
{
    struct conn *c = container_of(socket, struct conn, socket);
    if (!c->is_unix)
        conn_close(c);
}

static void conn_run(struct conn *c)
{
    if (c->killed || sever_happened(&c->sever)) {
        conn_close(c);
        return;
    }
    c->output_full = false;
    switch (session_run(c->session)) {
    case SESSION_IDLE:
        if (c->thread->conns.draining) {
            c->finishing = true;
        } else if (unlikely(backlog_feed(c->session))) {
            conn_make_runnable(c);
        } else {
            c->reader.receives = false;
            loop_receive(c->thread->loop, &c->socket);
        }
        break;
    case SESSION_MORE:
        conn_make_runnable(c);
        break;
    case SESSION_BLOCKED:
        if (unlikely(c->room_made)) {
            c->room_made = false;
            session_room_made(c->session);
        }
        if (unlikely(backlog_awaits_reader(c->session)))
            await_reader(c);
        break;
    case SESSION_CLOSING:
        c->finishing = true;
        await_reader(c);
        if (c->lingers && !c->socket.receiving)
            loop_receive(c->thread->loop, &c->socket);
        break;
    case SESSION_OUTPUT_FULL:
        c->output_full = true;
        await_reader(c);
        break;
    }
    want_flush(c);
}

bool conn_any_runnable(const struct conn_set *set)
{
    return !list_empty(&set->runnable) || !list_empty(&set->pushed);
}

void conn_run_all(struct shard_thread *t)
{
    struct list_head batch;
    struct list_node *node;
    list_init(&batch);
    list_splice_back(&batch, &t->conns.runnable);
    shard_defer_begin(t->shard);
    while ((node = list_pop_front(&batch)) != NULL) {
        conn_run(list_entry(node, struct conn, run_link));
        shard_thread_yield(t); /* the session may have let another shard's hold in */
    }
    shard_defer_end(t->shard);
}

/* --- output --- */

static void conn_finish(struct conn *c)
{
    if (!c->lingers || c->thread->conns.draining) {
        conn_close(c);
    } else if (c->ended_us == 0) {
        c->ended_us = loop_now(c->thread->loop).mono_us;
        loop_socket_end(&c->socket);
    }
}

/* Submits what may leave. Without that, stays listed while replies wait for a commit. */
static void conn_flush(struct conn *c)
{
    if (c->socket.closing)
        return;
    count_output(c, session_output_memory(c->session));
    if (c->socket.sending)
        return;
    int count = session_output(c->session, c->iov, CONN_PIECES);
    if (count > 0)
        loop_send(c->thread->loop, &c->socket, c->iov, count);
    else if (session_output_pending(c->session) > 0)
        want_flush(c);
    else if (c->finishing)
        conn_finish(c);
}

static void on_sent(struct loop_socket *socket, ssize_t result)
{
    struct conn *c = container_of(socket, struct conn, socket);
    if (result < 0) {
        conn_close(c);
        return;
    }
    c->reader.deaf = false;
    session_output_done(c->session, (size_t)result);
    metrics_add(&c->thread->metrics->net_output_bytes, (uint64_t)result);
    metrics_add(&c->thread->metrics->socket_writes, 1);
    if (c->output_full)
        conn_make_runnable(c);
    conn_flush(c);
}

void conn_flush_all(struct shard_thread *t)
{
    struct list_head batch;
    struct list_node *node;
    list_init(&batch);
    list_splice_back(&batch, &t->conns.output);
    while ((node = list_pop_front(&batch)) != NULL)
        conn_flush(list_entry(node, struct conn, output_link));
    for (unsigned i = 0; i < PUSHES_A_TURN && (node = list_pop_front(&t->conns.pushed)) != NULL;
         i++) {
        struct conn *c = list_entry(node, struct conn, push_link);
        conn_flush(c);
        t->conns.may_evict |= c->output_bytes > 0;
    }
    if (unlikely(t->conns.may_evict || !list_empty(&t->conns.held)))
        conn_readers_limit(t);
}

/* --- accepting --- */

static const struct loop_socket_ops socket_ops = {
    .space = on_space,
    .received = on_received,
    .sent = on_sent,
    .hung_up = on_hung_up,
    .closed = on_closed,
};

/* As if it came from the socket. */
static void feed(struct session *session, struct slice input)
{
    while (input.len > 0) {
        void *to;
        size_t len;
        session_space(session, &to, &len);
        len = len < input.len ? len : input.len;
        memcpy(to, input.data, len);
        session_received(session, len);
        input = slice_make(input.data + len, input.len - len);
    }
}

static bool session_start(struct conn *c, int fd, const struct conn_ends *ends,
                          const struct conn_talk *talk)
{
    struct session_options options = {
        .ops = &host_ops,
        .host = c,
        .peer = ends->peer,
        .local = ends->local,
        .peer_local = ends->is_local,
        .peer_unix = ends->is_unix,
        .fd = fd,
        .authenticated = talk != NULL && talk->authenticated,
        .protocol = talk != NULL ? talk->protocol : 0,
    };
    if (loop_socket_add(c->thread->loop, &c->socket, fd, &socket_ops) < 0)
        return false;
    const struct settings *s = settings_of(c->thread);
    c->thread->tls.port.answers = refers_node;
    if (s->tls != TLS_OFF && options.protocol == 0 && !ends->is_unix)
        conn_tls_accept(&c->thread->tls, &c->socket, c->thread->shared->tls, s, conn_tls_only);
    c->session = session_create(c->thread->front, &options);
    c->heard = talk != NULL && talk->input.len > 0;
    if (talk != NULL)
        feed(c->session, talk->input);
    return true;
}

void conn_accept(struct shard_thread *t, int fd, const struct conn_talk *talk)
{
    struct conn_ends ends;
    if (!conn_admit(t, fd, &ends))
        return;
    struct conn *c = mem_zalloc(sizeof(*c));
    list_node_init(&c->link);
    list_node_init(&c->run_link);
    list_node_init(&c->output_link);
    list_node_init(&c->push_link);
    list_node_init(&c->held_link);
    list_node_init(&c->awaited_link);
    c->thread = t;
    c->is_unix = ends.is_unix;
    c->input_us = arrival_us(t);
    if (!session_start(c, fd, &ends, talk)) {
        conn_count_out(t);
        close(fd);
        free(c);
        return;
    }
    sever_add(&t->sockets, &c->sever, fd, c->session);
    t->conns.count++;
    conn_readers_share(t);
    metrics_add(&t->metrics->plain_connections, c->socket.layer == NULL);
    list_push_back(&t->conns.all, &c->link);
    if (talk != NULL && talk->input.len > 0)
        conn_make_runnable(c);
    else
        loop_receive(t->loop, &c->socket);
}

/* --- all of them --- */

/* Another shard's thread waits for the disk. Whose command needs that shard, too, would wait with
 * it; so it is told, and comes back to who stands in. */
static void end_held_up(struct shard_thread *t)
{
    static const char text[] =
        "-CLUSTERDOWN the disk of this node does not answer: the command was not carried out\r\n";
    list_foreach (node, &t->conns.all) {
        struct conn *c = list_entry(node, struct conn, link);
        if (c->socket.closing || !held_up_is_refused(c->session))
            continue;
        bool quiet = c->socket.layer == NULL && !c->socket.sending &&
                     session_output_pending(c->session) == 0;
        if (quiet && send(c->socket.fd, text, sizeof(text) - 1, MSG_NOSIGNAL | MSG_DONTWAIT) < 0)
            log_event(LOG_DEBUG, "client_not_told", "error=%s", strerror(errno));
        conn_close(c);
    }
}

static bool reads_for_nobody(struct conn *c)
{
    return c->socket.ended && session_output_pending(c->session) == 0 &&
           session_only_reads(c->session) && peer_sent_no_more(&c->socket) &&
           peer_is_gone(c->socket.fd);
}

static bool has_lingered(const struct conn *c)
{
    if (likely(c->ended_us == 0))
        return false;
    bool delivered = conn_readers_taken_bytes(c) == session_output_sent(c->session);
    return loop_now(c->thread->loop).mono_us - c->ended_us >=
           (delivered ? LINGER_US : CONN_DEAF_US_MAX);
}

void conn_tick_some(struct shard_thread *t)
{
    if (unlikely(atomic_load_explicit(&t->shared->stands_in, memory_order_relaxed)))
        end_held_up(t);
    note_tick(t);
    conn_readers_share(t);
    conn_readers_tick(t);
    t->conns.may_evict = true;
    unsigned some = (t->conns.count + TICK_PARTS - 1) / TICK_PARTS;
    while (some-- > 0) {
        struct list_node *node = list_pop_front(&t->conns.all);
        struct conn *c = list_entry(node, struct conn, link);
        list_push_back(&t->conns.all, node);
        c->lingers |= t->front->stranded.since_us != 0 && !c->finishing;
        if (!c->socket.closing &&
            (has_lingered(c) || !session_tick(c->session) || reads_for_nobody(c)))
            conn_close(c);
        if (!c->socket.closing)
            conn_readers_check(c);
    }
}

void conn_drain_all(struct shard_thread *t)
{
    t->conns.draining = true;
    list_foreach (node, &t->conns.all) {
        struct conn *c = list_entry(node, struct conn, link);
        if (c->socket.closing)
            continue;
        if (c->socket.receiving) {
            loop_receive_cancel(&c->socket);
            c->finishing |= !c->reader.receives;
        }
        want_flush(c);
    }
    front_drain(t->front);
}

void conn_close_all(struct shard_thread *t)
{
    list_foreach_safe (node, spare, &t->conns.all)
        conn_close(list_entry(node, struct conn, link));
}
