#include "run/shard/conn.h"

#include <arpa/inet.h>
#include <errno.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/un.h>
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
#include "run/shard/peer_gone.h"
#include "run/shard/shard_thread.h"
#include "tls/tls.h"

#define CONN_PIECES         16 /* of one writev */
#define TICK_PARTS          10 /* a second */
#define STALL_TICKS         2  /* to read what arrived while the thread stalled */
#define KEEPALIVE_PROBES    3
#define LINGER_US           3000000
#define PUSHES_A_TURN       512     /* a write of some 3 us each */
#define STALL_US            1000000 /* a client that takes no byte for so long has stopped reading */
#define STALL_LONG_US       5000000 /* by then all that stopped at the same time have been noticed */
#define PARTS_SHARE         4 /* replies on their way between shards get a fourth of the limit on top */
#define UNSENT_PART         4096       /* of the machine, for each socket */
#define UNSENT_BYTES_MAX    (4u << 20) /* the kernel's own default limit */
#define DEAF_US_MAX         30000000   /* for a client that sends without room, and reads nothing */
#define EARLY_BACKLOG_BYTES (1u << 20) /* until STALL_US: the client may only be a slow reader */

struct awaited { /* a client that has to read before its session goes on */
    struct list_node link;
    uint64_t taken, taken_us; /* bytes that it had read at the last tick, and since when */
    uint64_t received_us;     /* when its backlog last grew */
    bool deaf;                /* it has read nothing for a tick or more */
    bool sends;               /* it is deaf, and more of its input has come or waits */
    bool receives;            /* the receive under way is for the backlog */
};

struct conn {
    struct loop_socket socket;
    struct sever_socket sever;
    struct shard_thread *thread;
    struct session *session;
    struct list_node link, run_link, output_link, push_link, held_link;
    bool finishing;   /* close when all replies are sent */
    bool killed;      /* close at once */
    bool output_full; /* the session waits for output to drain */
    bool heard;       /* its first bytes have come */
    bool is_unix;
    /* It may be closed as stranded, in the middle of a pipeline. A close with unread input resets
     * the connection, which loses replies. So its input is discarded once it is finishing, until
     * the client closes too, or has had time to read. */
    bool lingers;
    uint64_t ended_us;        /* if it lingers: when its last reply left; 0: not yet */
    uint64_t input_us;        /* if is_unix: when its last bytes arrived */
    uint64_t output_bytes;    /* as counted in the metric client_output_bytes */
    bool room_made;           /* it was held back, and its session has not been told of the room */
    bool stalled;             /* the client has stopped reading */
    uint64_t taken, taken_us; /* bytes that it had read, and since when; 0: not watched */
    struct awaited awaited;
    struct iovec iov[CONN_PIECES];
};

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

static void make_runnable(struct conn *c)
{
    push(&c->thread->conns.runnable, &c->run_link);
}

static void count_output(struct conn *c, uint64_t bytes)
{
    if (likely(bytes == c->output_bytes))
        return;
    metrics_add(&c->thread->metrics->client_output_bytes, bytes - c->output_bytes);
    c->output_bytes = bytes;
}

/* client-output-memory */
static uint64_t output_max(const struct shard_thread *t)
{
    uint64_t chosen = (uint64_t)settings_of(t)->client_output_memory;
    uint64_t max = chosen > 0 ? chosen : t->shared->client_output_bytes;
    return max > 0 ? max : UINT64_MAX;
}

static uint64_t output_sum(const struct shard_thread *t)
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < t->shared->count; i++)
        sum += metrics_read(&t->shared->node->metrics[i].client_output_bytes);
    return sum;
}

bool conn_output_is_over(const struct shard_thread *t)
{
    return output_sum(t) > output_max(t);
}

static void share_output(struct shard_thread *t)
{
    uint64_t clients = atomic_load_explicit(&t->shared->clients, memory_order_relaxed);
    front_share_output(t->front, output_max(t) / PARTS_SHARE / t->shared->count / (clients + 1));
}

/* --- closing --- */

static void conn_close(struct conn *c)
{
    if (c->socket.closing)
        return;
    list_remove(&c->run_link);
    list_remove(&c->output_link);
    list_remove(&c->push_link);
    list_remove(&c->held_link);
    list_remove(&c->awaited.link);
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
    make_runnable(host);
    want_flush(host); /* it may have got a reply, which leaves in this turn */
}

static void host_close(void *host)
{
    struct conn *c = host;
    c->killed = true; /* not from here: the session is still at work */
    make_runnable(c);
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
    c->thread->conns.may_evict |= c->stalled;
    return false;
}

static uint64_t socket_unread_bytes(const struct loop_socket *socket)
{
    int queued = 0;
    if (ioctl(socket->fd, SIOCINQ, &queued) < 0)
        queued = 0;
    return (uint64_t)queued + (socket->held - socket->taken) + tls_port_unread_bytes(socket);
}

static uint64_t host_unread_bytes(void *host)
{
    const struct conn *c = host;
    return socket_unread_bytes(&c->socket) + backlog_bytes(c->session);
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

static bool waits_for_reader(const struct conn *c)
{
    return c->output_full || c->finishing || backlog_awaits_reader(c->session);
}

/* The next tick begins to watch it. */
static void await_reader(struct conn *c)
{
    if (!c->socket.closing)
        push(&c->thread->conns.awaited, &c->awaited.link);
}

static uint64_t deaf_us(const struct conn *c)
{
    return c->awaited.deaf ? loop_now(c->thread->loop).mono_us - c->awaited.taken_us : 0;
}

static void receive_backlog(struct conn *c)
{
    if (!c->awaited.deaf || c->socket.receiving || c->thread->conns.draining ||
        !waits_for_reader(c) || !backlog_has_room(c->session) ||
        (deaf_us(c) < STALL_US && backlog_bytes(c->session) >= EARLY_BACKLOG_BYTES))
        return;
    c->awaited.receives = true;
    loop_receive(c->thread->loop, &c->socket);
}

static void on_space(struct loop_socket *socket, void **ret_data, size_t *ret_len)
{
    static _Thread_local uint8_t discarded[4096];
    struct conn *c = container_of(socket, struct conn, socket);
    if (unlikely(c->lingers && c->finishing)) {
        *ret_data = discarded;
        *ret_len = sizeof(discarded);
    } else if (unlikely(c->awaited.receives)) {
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
        make_runnable(c);
        return;
    }
    if (result > 0) {
        if (c->is_unix)
            c->input_us = arrival_us(c->thread);
        metrics_add(&c->thread->metrics->net_input_bytes, (uint64_t)result);
        metrics_add(&c->thread->metrics->socket_reads, 1);
    }
    if (unlikely(c->awaited.receives)) {
        backlog_received(c->session, (size_t)result);
        c->awaited.received_us = loop_now(c->thread->loop).mono_us;
        receive_backlog(c);
        return;
    }
    if (result == 0)
        session_end(c->session);
    else
        session_received(c->session, (size_t)result);
    make_runnable(c);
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
            make_runnable(c);
        } else {
            c->awaited.receives = false;
            loop_receive(c->thread->loop, &c->socket);
        }
        break;
    case SESSION_MORE:
        make_runnable(c);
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
    c->awaited.deaf = false;
    session_output_done(c->session, (size_t)result);
    metrics_add(&c->thread->metrics->net_output_bytes, (uint64_t)result);
    metrics_add(&c->thread->metrics->socket_writes, 1);
    if (c->output_full)
        make_runnable(c);
    conn_flush(c);
}

/* The kernel's queue shows a slow reader's progress long before the socket takes more. */
static uint64_t bytes_taken(const struct conn *c)
{
    int queued = 0;
    if (ioctl(c->socket.fd, SIOCOUTQ, &queued) < 0)
        queued = 0;
    return session_output_sent(c->session) - (uint64_t)queued;
}

static void set_stalled(struct conn *c, bool stalled)
{
    if (stalled == c->stalled)
        return;
    c->stalled = stalled;
    session_stalled(c->session, stalled);
    if (stalled) { /* it may be sending a long pipeline, and the budget holds it back no longer */
        c->room_made = true;
        make_runnable(c);
    }
}

/* Notes whether the client has taken nothing for STALL_US. */
static void look_at_reading(struct conn *c)
{
    if (c->output_bytes == 0 || !c->socket.sending) {
        c->taken_us = 0;
        set_stalled(c, false);
        return;
    }
    uint64_t taken = bytes_taken(c), now_us = loop_now(c->thread->loop).mono_us;
    if (c->taken_us == 0 || taken != c->taken) {
        c->taken = taken;
        c->taken_us = now_us;
    }
    set_stalled(c, now_us - c->taken_us >= STALL_US);
}

/* Notes whether the client reads, and whether it sends. */
static void look_at_awaited(struct conn *c)
{
    struct awaited *a = &c->awaited;
    uint64_t taken = bytes_taken(c), now_us = loop_now(c->thread->loop).mono_us;
    a->deaf = c->socket.sending && a->taken_us != 0 && taken == a->taken;
    if (!a->deaf) {
        a->taken = taken;
        a->taken_us = now_us;
    }
    a->sends = a->deaf && (now_us - a->received_us < STALL_US ||
                           (!c->socket.ended && socket_unread_bytes(&c->socket) > 0));
    if (!a->sends)
        backlog_yield(c->session);
    if (!c->socket.sending && !waits_for_reader(c)) {
        list_remove(&a->link);
        a->taken_us = 0;
    }
}

/* Of the clients that can't finish sending, only the one with the longest backlog is closed in a
 * tick. Its memory may be enough for the others. */
static void tick_awaited(struct shard_thread *t)
{
    struct conn *worst = NULL;
    list_foreach_safe (node, spare, &t->conns.awaited) {
        struct conn *c = list_entry(node, struct conn, awaited.link);
        look_at_awaited(c);
        receive_backlog(c);
        if (deaf_us(c) >= DEAF_US_MAX && waits_for_reader(c) && !backlog_has_room(c->session) &&
            !c->socket.ended && socket_unread_bytes(&c->socket) > 0 &&
            (worst == NULL || backlog_bytes(c->session) > backlog_bytes(worst->session)))
            worst = c;
    }
    if (worst != NULL) {
        backlog_refused(worst->session);
        conn_close(worst);
    }
}

/* Whether a client may be closed for client-output-memory. One that still sends its pipeline will
 * read afterwards, so it is spared until the replies exceed the limit by half. */
static bool has_stopped(const struct conn *c)
{
    if (!c->stalled || bytes_taken(c) != c->taken)
        return false;
    return !c->awaited.sends || deaf_us(c) >= DEAF_US_MAX ||
           output_sum(c->thread) / 3 * 2 > output_max(c->thread);
}

/* Of the clients that have stopped reading, the one that wants most. No pause holds subscribers
 * back: so the largest of them goes first while they alone exceed the thread's share. NULL: there
 * is none that may be closed. */
static struct conn *greediest(const struct shard_thread *t)
{
    struct conn *stalled = NULL, *subscriber = NULL;
    uint64_t most = 0, most_of_all = 0, subscribed = 0;
    list_foreach (node, &t->conns.all) {
        struct conn *c = list_entry(node, struct conn, link);
        if (c->output_bytes == 0 || !session_may_evict(c->session))
            continue;
        if (session_is_subscribed(c->session)) {
            subscribed += c->output_bytes;
            if (subscriber == NULL || c->output_bytes > subscriber->output_bytes)
                subscriber = c;
        }
        uint64_t wanted = session_output_wanted(c->session);
        most_of_all = wanted > most_of_all ? wanted : most_of_all;
        if (wanted > most && has_stopped(c)) {
            most = wanted;
            stalled = c;
        }
    }
    if (subscribed > output_max(t) / t->shared->count)
        return subscriber;
    /* Ticks notice clients one by one: a far greedier one may be about to be noticed. */
    bool early = stalled != NULL && most < most_of_all / 2 &&
                 loop_now(t->loop).mono_us - stalled->taken_us < STALL_LONG_US;
    return early ? NULL : stalled;
}

/* Whether this thread has to close clients, since all threads' together hold too much, and its own
 * the most. Those hold more than their share then. */
static bool has_to_evict(const struct shard_thread *t)
{
    for (unsigned i = 0; i < t->shared->count; i++)
        if (metrics_read(&t->shared->node->metrics[i].client_output_bytes) >
            t->metrics->client_output_bytes)
            return false;
    return conn_output_is_over(t);
}

/* The thread that holds most may have nobody to close. A client here that is paused, and sends on
 * before it reads, would wait for good then. */
static struct conn *paused_for_long(const struct shard_thread *t)
{
    list_foreach (node, &t->conns.held) {
        struct conn *c = list_entry(node, struct conn, held_link);
        if (loop_now(t->loop).mono_us - c->taken_us >= STALL_LONG_US &&
            session_may_evict(c->session) && has_stopped(c))
            return c;
    }
    return NULL;
}

static void limit_output(struct shard_thread *t)
{
    struct conn *c;
    while (t->conns.may_evict && conn_output_is_over(t) &&
           (c = has_to_evict(t) ? greediest(t) : paused_for_long(t)) != NULL) {
        session_evicted(c->session);
        conn_close(c);
    }
    t->conns.may_evict = false;
    if (list_empty(&t->conns.held) || conn_output_is_over(t))
        return;
    struct list_node *node;
    while ((node = list_pop_front(&t->conns.held)) != NULL) {
        c = list_entry(node, struct conn, held_link);
        c->room_made = true;
        make_runnable(c);
    }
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
        limit_output(t);
}

/* --- accepting --- */

static const struct loop_socket_ops socket_ops = {
    .space = on_space,
    .received = on_received,
    .sent = on_sent,
    .hung_up = on_hung_up,
    .closed = on_closed,
};

/* "127.0.0.1:5000", "[::1]:5000" or "PATH:0"; true when only this machine can reach it. */
static bool address_format(const struct sockaddr_storage *address, char out[CONN_ADDRESS_MAX])
{
    char text[INET6_ADDRSTRLEN] = "?";
    if (address->ss_family == AF_UNIX) {
        snprintf(out, CONN_ADDRESS_MAX, "%s:0", ((const struct sockaddr_un *)address)->sun_path);
        return true;
    }
    if (address->ss_family == AF_INET) {
        const struct sockaddr_in *in = (const struct sockaddr_in *)address;
        inet_ntop(AF_INET, &in->sin_addr, text, sizeof(text));
        snprintf(out, CONN_ADDRESS_MAX, "%s:%u", text, ntohs(in->sin_port));
        return ntohl(in->sin_addr.s_addr) >> 24 == 127;
    }
    const struct sockaddr_in6 *in6 = (const struct sockaddr_in6 *)address;
    inet_ntop(AF_INET6, &in6->sin6_addr, text, sizeof(text));
    /* The linter does not see that getpeername() fills it. NOLINTNEXTLINE(clang-analyzer-*) */
    snprintf(out, CONN_ADDRESS_MAX, "[%s]:%u", text, ntohs(in6->sin6_port));
    return IN6_IS_ADDR_LOOPBACK(&in6->sin6_addr) ||
           (IN6_IS_ADDR_V4MAPPED(&in6->sin6_addr) && in6->sin6_addr.s6_addr[12] == 127);
}

static void socket_options(const struct settings *s, int fd)
{
    int on = 1, keepalive_s = (int)s->tcp_keepalive, probes = KEEPALIVE_PROBES;
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    if (keepalive_s == 0)
        return;
    int interval_s = keepalive_s > KEEPALIVE_PROBES ? keepalive_s / KEEPALIVE_PROBES : 1;
    setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &keepalive_s, sizeof(keepalive_s));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof(interval_s));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof(probes));
}

static int socket_option(int fd, int name)
{
    int value = 0;
    return getsockopt(fd, SOL_SOCKET, name, &value, &(socklen_t){sizeof(value)}) == 0 ? value : 0;
}

/* Replies that wait in a socket count towards the container's limit, but not towards
 * client-output-memory. Bytes in flight are not limited, so a distant client is not slowed. */
static void limit_unsent(const struct node *node, int fd)
{
    uint64_t bytes = metrics_read(&node->large.machine_bytes) / UNSENT_PART;
    if (bytes == 0 || bytes >= UNSENT_BYTES_MAX)
        return;
    if (socket_option(fd, SO_DOMAIN) != AF_UNIX)
        setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &(int){(int)bytes}, sizeof(int));
    else if ((int)bytes < socket_option(fd, SO_SNDBUF)) /* the kernel doubles what is set */
        setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &(int){(int)bytes / 2}, sizeof(int));
}

static const char too_many[] = "-ERR max number of clients reached\r\n";
static const char denied[] =
    "-DENIED Torc is running in protected mode because no password is set. In this mode "
    "connections are only accepted from the loopback interface. To serve other machines, set a "
    "password (torcd --password, or CONFIG SET password from this machine), or, only if nobody "
    "else can reach this port, switch the mode off with CONFIG SET protected-mode no.\r\n";

/* Best effort: whoever can't take a short line at once gets none. */
static void refuse(int fd, const char *text)
{
    if (send(fd, text, strlen(text), MSG_NOSIGNAL | MSG_DONTWAIT) < 0)
        log_event(LOG_DEBUG, "client_not_told", "error=%s", strerror(errno));
    close(fd);
}

static bool is_denied(const struct node *node, const struct settings *s, bool is_local)
{
    return !is_local && s->protected_mode && !auth_needed(node);
}

bool conn_welcome(const struct shard_thread_shared *shared, int fd, bool *ret_is_unix)
{
    const struct settings *s = __atomic_load_n(&shared->node->settings, __ATOMIC_ACQUIRE);
    struct conn_ends ends;
    bool there = conn_ends_of(fd, &ends);
    if (there && !is_denied(shared->node, s, ends.is_local)) {
        *ret_is_unix = ends.is_unix;
        return true;
    }
    if (there)
        refuse(fd, denied);
    else
        close(fd);
    return false;
}

bool conn_ends_of(int fd, struct conn_ends *ret_ends)
{
    struct sockaddr_storage peer = {0}, local = {0};
    socklen_t peer_len = sizeof(peer), local_len = sizeof(local);
    if (getsockname(fd, (struct sockaddr *)&local, &local_len) < 0)
        return false;
    ret_ends->is_unix = local.ss_family == AF_UNIX;
    if (ret_ends->is_unix) /* the client's end has no name */
        peer = local;
    else if (getpeername(fd, (struct sockaddr *)&peer, &peer_len) < 0)
        return false;
    ret_ends->is_local = address_format(&peer, ret_ends->peer);
    address_format(&local, ret_ends->local);
    return true;
}

bool conn_is_denied(const struct shard_thread *t, const struct conn_ends *ends)
{
    return is_denied(t->shared->node, settings_of(t), ends->is_local);
}

bool conn_count_in(struct shard_thread *t, int fd)
{
    const struct settings *s = settings_of(t);
    unsigned before = atomic_fetch_add_explicit(&t->shared->clients, 1, memory_order_relaxed);
    if (before >= (uint64_t)s->max_clients ||
        before >= atomic_load_explicit(&t->shared->clients_max, memory_order_relaxed)) {
        atomic_fetch_sub_explicit(&t->shared->clients, 1, memory_order_relaxed);
        metrics_add(&t->metrics->connections_rejected, 1);
        return false;
    }
    socket_options(s, fd);
    limit_unsent(t->shared->node, fd);
    metrics_add(&t->metrics->connections_received, 1);
    metrics_add(&t->metrics->connected_clients, 1);
    return true;
}

void conn_count_out(struct shard_thread *t)
{
    atomic_fetch_sub_explicit(&t->shared->clients, 1, memory_order_relaxed);
    metrics_sub(&t->metrics->connected_clients, 1);
}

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
    if (!conn_ends_of(fd, &ends)) {
        close(fd);
        return;
    }
    if (conn_is_denied(t, &ends)) {
        refuse(fd, denied);
        metrics_add(&t->metrics->connections_rejected, 1);
        metrics_add(&t->metrics->connections_denied, 1);
        return;
    }
    if (!conn_count_in(t, fd)) {
        refuse(fd, too_many);
        return;
    }
    struct conn *c = mem_zalloc(sizeof(*c));
    list_node_init(&c->link);
    list_node_init(&c->run_link);
    list_node_init(&c->output_link);
    list_node_init(&c->push_link);
    list_node_init(&c->held_link);
    list_node_init(&c->awaited.link);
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
    share_output(t);
    metrics_add(&t->metrics->plain_connections, c->socket.layer == NULL);
    list_push_back(&t->conns.all, &c->link);
    if (talk != NULL && talk->input.len > 0)
        make_runnable(c);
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
    bool delivered = bytes_taken(c) == session_output_sent(c->session);
    return loop_now(c->thread->loop).mono_us - c->ended_us >= (delivered ? LINGER_US : DEAF_US_MAX);
}

void conn_tick_some(struct shard_thread *t)
{
    if (unlikely(atomic_load_explicit(&t->shared->stands_in, memory_order_relaxed)))
        end_held_up(t);
    note_tick(t);
    share_output(t);
    tick_awaited(t);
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
            look_at_reading(c);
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
            c->finishing |= !c->awaited.receives;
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
