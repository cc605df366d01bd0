#include "net/peer_link_private.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "net/local_peer.h"
#include "net/tls_port.h"
#include "tls/tls.h"

#define RECEIVE_BYTES    (64u << 10)  /* asked for at a time, at least */
#define RECEIVE_MAX      (1u << 20)   /* and at most: of a long record */
#define KEEP_BYTES       (256u << 10) /* an empty input buffer that is larger is given back */
#define QUIET_PINGS      4 /* periods; the lowest peer-timeout ends an accepted link after 6 */
#define KEEPALIVE_PROBES 3
#define BACKOFF_TRIES    4           /* retransmissions in a row; they take 3 s at least */
#define UNSENT_BYTES     (512 << 10) /* that the socket takes: nothing passes what waits there */

const char *peer_link_end_name(enum peer_link_end end)
{
    static const char *const names[] = {
#define X(NAME, name) name,
        PEER_LINK_END_TABLE(X)
#undef X
    };
    return names[end];
}

void peer_link_set_init(struct peer_link_set *set)
{
    list_init(&set->all);
    list_init(&set->output);
}

/* --- closing --- */

bool peer_link_ending(const struct peer_link *link)
{
    return link->socket.closing || link->finishing;
}

void peer_link_close(struct peer_link *link, enum peer_link_end end)
{
    if (link->socket.closing)
        return;
    if (!link->finishing)
        link->end = end;
    list_remove(&link->output_link);
    loop_socket_close(link->set->loop, &link->socket);
}

static void on_closed(struct loop_socket *socket)
{
    struct peer_link *link = peer_link_of(socket);
    list_remove(&link->output_link);
    list_remove(&link->all_link);
    link->set->count--;
    link->set->ops->ended(link, link->end);
    peer_out_free(link->head);
    peer_out_free(link->late);
    buffer_free(&link->in);
    buffer_free(&link->parts);
    peer_mac_wipe(&link->send_mac);
    peer_mac_wipe(&link->receive_mac);
    free(link);
}

static void on_hung_up(struct loop_socket *socket)
{
    struct peer_link *link = peer_link_of(socket);
    peer_link_close(link, link->up ? PEER_LINK_CLOSED : PEER_LINK_UNREACHABLE);
}

/* --- the handshake --- */

/* Closes when what says why is sent. */
static void finish(struct peer_link *link, enum peer_link_end end)
{
    if (peer_link_ending(link))
        return;
    peer_link_drop_unsealed(link);
    link->end = end;
    link->finishing = true;
    loop_receive_cancel(&link->socket);
    peer_link_want_flush(link);
}

void peer_link_refuse(struct peer_link *link, enum handshake_refusal why)
{
    uint8_t message[HANDSHAKE_BYTES];
    if (peer_link_ending(link))
        return;
    handshake_refuse(&link->handshake, why, message);
    peer_link_send_plain(link, message);
    finish(link, PEER_LINK_REFUSED);
}

static void stand(struct peer_link *link)
{
    link->up = true;
    link->set->ops->up(link);
    peer_link_want_flush(link);
}

static void take_keys(struct peer_link *link)
{
    struct handshake *h = &link->handshake;
    peer_mac_init_link(&link->send_mac, h->send_key);
    peer_mac_init_link(&link->receive_mac, h->receive_key);
    explicit_bzero(h->send_key, sizeof(h->send_key));
    explicit_bzero(h->receive_key, sizeof(h->receive_key));
    link->send = (struct sealed){.mac = &link->send_mac.mac};
    link->receive = (struct sealed){.mac = &link->receive_mac.mac};
    if (link->dialed)
        return; /* stands with the first record that comes */
    stand(link);
    if (!peer_link_ending(link)) { /* else the dialer hears why before anything else */
        peer_link_send_empty(link, SEALED_PONG);
        link->pong_queued = true;
    }
}

/* A message of the handshake, or a refusal of one that seemed to be done. */
static void on_handshake(struct peer_link *link, const uint8_t *message)
{
    uint8_t reply[HANDSHAKE_BYTES];
    bool has_reply = false;
    bool was_done = link->handshake.state == HANDSHAKE_DONE;
    link->handshake.tls = tls_port_binding(&link->socket, link->handshake.tls_value);
    int st = handshake_step(&link->handshake, message, link->set->mac, reply, &has_reply);
    if (link->handshake.state == HANDSHAKE_DONE && link->set->same_account &&
        local_peer_of_connection(link->socket.fd) != OWNER_SAME) {
        if (peer_has_ended(link->socket.fd))
            peer_link_close(link, PEER_LINK_UNREACHABLE);
        else
            peer_link_refuse(link, HANDSHAKE_REFUSED_ACCOUNT);
        return;
    }
    if (has_reply && !was_done)
        peer_link_send_plain(link, reply);
    if (link->handshake.refusal == HANDSHAKE_REFUSED_CLIENTS)
        peer_link_close(link, PEER_LINK_REFUSED); /* keeps the output for peer_link_follow() */
    else if (st < 0)
        finish(link, PEER_LINK_REFUSED);
    else if (link->handshake.state == HANDSHAKE_DONE)
        take_keys(link);
}

/* --- input --- */

static void on_record(struct peer_link *link, uint8_t kind, struct slice payload)
{
    link->set->counters.records_in++;
    link->waits_us = 0;
    if (!link->up)
        stand(link);
    if (peer_link_ending(link))
        return;
    if (kind == SEALED_PING) {
        if (!link->pong_queued) /* who pings without end is answered once */
            peer_link_send_empty(link, SEALED_PONG);
        link->pong_queued = true;
    } else if (kind == SEALED_FRAME || kind == SEALED_MEMBER || kind == SEALED_BUSY ||
               kind == SEALED_PART || kind == SEALED_LAST_PART) {
        if (link->set->ops->record(link, kind, payload) < 0)
            peer_link_close(link, PEER_LINK_GARBAGE);
    } else if (kind == SEALED_PONG) {
        link->pong_us = peer_link_now_us(link);
    } else {
        link->set->counters.unknown++;
    }
}

/* One piece of the input. ST_AGAIN: more is needed; ST_PROTOCOL: nonsense. */
static int take_piece(struct peer_link *link, struct slice left, size_t *ret_used)
{
    size_t len = HANDSHAKE_BYTES;
    bool shaking = link->handshake.state != HANDSHAKE_DONE;
    if (shaking || (link->dialed && !link->up && handshake_check(left) != ST_PROTOCOL)) {
        int st = handshake_check(left);
        if (st < 0)
            return st;
        on_handshake(link, left.data);
    } else {
        uint8_t kind;
        struct slice payload;
        struct wire_refusals *refusals = &link->set->counters.refusals;
        int st = sealed_length(left, refusals, &len);
        if (st < 0)
            return st;
        if (left.len < len)
            return ST_AGAIN;
        if (sealed_open(&link->receive, slice_make(left.data, len), refusals, &kind, &payload) < 0)
            return ST_PROTOCOL;
        on_record(link, kind, payload);
    }
    *ret_used = len;
    return 0;
}

static void consume(struct peer_link *link)
{
    size_t at = 0, used = 0;
    int st = 0;
    while (st == 0 && at < link->in.len && !peer_link_ending(link) && !link->paused) {
        st = take_piece(link, slice_make(link->in.data + at, link->in.len - at), &used);
        at += st == 0 ? used : 0;
    }
    if (st < 0 && st != ST_AGAIN)
        peer_link_close(link, PEER_LINK_GARBAGE);
    link->in.len -= at;
    if (link->in.len > 0 && at > 0)
        memmove(link->in.data, link->in.data + at, link->in.len);
    if (link->in.len == 0 && link->in.cap > KEEP_BYTES)
        buffer_free(&link->in);
    if (!peer_link_ending(link) && !link->paused)
        loop_receive(link->set->loop, &link->socket);
}

/* Room grows with what comes, not with what is announced. */
static void on_space(struct loop_socket *socket, void **ret_data, size_t *ret_len)
{
    struct peer_link *link = peer_link_of(socket);
    size_t want = link->in.len < RECEIVE_BYTES ? RECEIVE_BYTES : link->in.len;
    want = want < RECEIVE_MAX ? want : RECEIVE_MAX;
    *ret_data = buffer_reserve(&link->in, want);
    *ret_len = want;
}

static void on_received(struct loop_socket *socket, ssize_t result)
{
    struct peer_link *link = peer_link_of(socket);
    if (result <= 0) {
        /* Behind its end a reset says that the other side may not have read all. */
        bool was_there = result == 0 || (!link->told_end && (link->in.len > 0 || link->up));
        peer_link_close(link, was_there ? PEER_LINK_CLOSED : PEER_LINK_UNREACHABLE);
        return;
    }
    link->set->counters.bytes_in += (uint64_t)result;
    link->heard_us = peer_link_now_us(link);
    link->in.len += (size_t)result;
    consume(link);
}

void peer_link_pause(struct peer_link *link)
{
    link->paused = true;
    loop_receive_cancel(&link->socket);
}

void peer_link_resume(struct peer_link *link)
{
    if (!link->paused)
        return;
    link->paused = false;
    link->heard_us = peer_link_now_us(link); /* what waited meanwhile is not the other's silence */
    if (!peer_link_ending(link))
        consume(link);
}

/* --- time --- */

static bool overdue(const struct peer_link *link, uint64_t since_us, uint64_t limit_ms)
{
    return peer_link_now_us(link) > since_us + limit_ms * 1000;
}

static bool dead(const struct peer_link *link)
{
    const struct peer_link_limits *limits = &link->set->limits;
    if (!link->up || link->finishing)
        return overdue(link, link->begun_us, limits->handshake_ms_max);
    if (link->output_ends_us != 0 && overdue(link, link->output_ends_us, limits->handshake_ms_max))
        return true;
    if (link->socket.sending && overdue(link, link->sent_us, limits->idle_ms_max))
        return true;
    if (link->paused)
        return false;
    if (link->dialed)
        return link->waits_us != 0 && !link->socket.sending &&
               overdue(link, link->waits_us, limits->idle_ms_max) &&
               overdue(link, link->heard_us, limits->idle_ms_max);
    return overdue(link, link->heard_us, 2 * (uint64_t)limits->idle_ms_max);
}

bool peer_link_backs_off(const struct peer_link *link)
{
    struct tcp_info info;
    socklen_t len = sizeof(info);
    return !peer_link_ending(link) &&
           getsockopt(link->socket.fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 &&
           info.tcpi_retransmits >= (info.tcpi_state == TCP_SYN_SENT ? 1 : BACKOFF_TRIES);
}

static bool ping_due(const struct peer_link *link, const struct peer_link *back)
{
    const struct peer_link_limits *limits = &link->set->limits;
    const struct handshake *h = &link->handshake;
    if (!overdue(link, link->pinged_us, limits->ping_ms))
        return false;
    if (back == NULL || back->handshake.peer.process != h->peer.process ||
        overdue(link, link->pinged_us, limits->idle_ms_max / 2) ||
        overdue(link, link->pinged_us, (uint64_t)QUIET_PINGS * limits->ping_ms))
        return true;
    /* One of two quiet nodes waits longer, or both would ping at the same moment. */
    uint32_t extra_ms = h->self.node > h->peer.node ? limits->ping_ms / 2 : 0;
    return overdue(link, back->heard_us, limits->ping_ms + extra_ms);
}

void peer_link_ping(struct peer_link *link)
{
    if (link->output_ends_us == 0 && link->head == NULL)
        peer_link_send_empty(link, SEALED_PING);
}

void peer_link_tick(struct peer_link *link, const struct peer_link *back)
{
    if (link->socket.closing)
        return;
    if (dead(link)) {
        peer_link_close(link, PEER_LINK_TIMEOUT);
        return;
    }
    if (link->up && link->dialed && link->output_ends_us == 0 && ping_due(link, back)) {
        link->pinged_us = peer_link_now_us(link);
        if (link->waits_us == 0)
            peer_link_ping(link);
    }
}

/* --- making --- */

static const struct loop_socket_ops socket_ops = {
    .space = on_space,
    .received = on_received,
    .sent = peer_link_sent,
    .hung_up = on_hung_up,
    .closed = on_closed,
};

static void socket_options(const struct peer_link_limits *limits, int fd)
{
    int on = 1, keepalive_s = (int)limits->keepalive_s, probes = KEEPALIVE_PROBES;
    int unsent = UNSENT_BYTES;
    unsigned stuck_ms = limits->idle_ms_max;
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent, sizeof(unsent));
    setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &stuck_ms, sizeof(stuck_ms));
    if (keepalive_s == 0)
        return;
    setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &keepalive_s, sizeof(keepalive_s));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof(probes));
}

static struct peer_link *link_make(struct peer_link_set *set, int fd,
                                   const struct peer_address *address, bool dialed,
                                   uint8_t nonce[HANDSHAKE_NONCE_BYTES])
{
    struct peer_link *link = mem_zalloc(sizeof(*link));
    CHECK(getrandom(nonce, HANDSHAKE_NONCE_BYTES, 0) == HANDSHAKE_NONCE_BYTES);
    link->set = set;
    link->address = *address;
    link->dialed = dialed;
    list_node_init(&link->all_link);
    list_node_init(&link->output_link);
    socket_options(&set->limits, fd);
    if (loop_socket_add(set->loop, &link->socket, fd, &socket_ops) < 0) {
        close(fd);
        free(link);
        return NULL;
    }
    link->id = ++set->id_last;
    link->begun_us = link->heard_us = link->sent_us = link->pinged_us = peer_link_now_us(link);
    list_push_back(&set->all, &link->all_link);
    set->count++;
    loop_receive(set->loop, &link->socket);
    return link;
}

_Static_assert(TLS_BINDING_BYTES == HANDSHAKE_TLS_BYTES, "one is the other");

/* Who is dialed tells by the first byte; a dialer knows. */
static void use_tls(struct peer_link *link)
{
    const struct peer_link_set *set = link->set;
    struct tls_context *context = set->tls_context(set->owner);
    if (link->dialed)
        tls_port_dial(set->tls, &link->socket, context);
    else
        tls_port_accept(set->tls, &link->socket, context, NULL);
    tls_context_unref(context);
}

int peer_link_accept(struct peer_link_set *set, int fd, const struct peer_address *address,
                     struct peer_link **ret_link)
{
    uint8_t nonce[HANDSHAKE_NONCE_BYTES];
    struct peer_link *link = link_make(set, fd, address, false, nonce);
    if (link == NULL)
        return ST_LIMIT;
    if (set->tls != NULL)
        use_tls(link);
    handshake_accept(&link->handshake, &set->self, nonce);
    *ret_link = link;
    return 0;
}

int peer_link_dial(struct peer_link_set *set, const struct peer_address *address, uint64_t to,
                   bool tls, void *owner, struct peer_link **ret_link)
{
    uint8_t nonce[HANDSHAKE_NONCE_BYTES], hello[HANDSHAKE_BYTES];
    int fd = socket(address->at.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return status_from_errno(errno);
    if (connect(fd, (const struct sockaddr *)&address->at, address->len) < 0 &&
        errno != EINPROGRESS) {
        int st = status_from_errno(errno);
        close(fd);
        return st;
    }
    struct peer_link *link = link_make(set, fd, address, true, nonce);
    if (link == NULL)
        return ST_LIMIT;
    link->owner = owner;
    if (tls)
        use_tls(link);
    handshake_dial(&link->handshake, &set->self, to, nonce, hello);
    peer_link_send_plain(link, hello);
    *ret_link = link;
    return 0;
}

int peer_link_follow(struct peer_link *old, const struct peer_address *address)
{
    struct peer_link *link;
    int st = peer_link_dial(old->set, address, 0, false, NULL, &link);
    if (st < 0)
        return st;
    link->referred = true;
    link->address = old->address;
    link->handshake.to = old->handshake.peer.node;
    peer_link_move_packets(old, link);
    return 0;
}
