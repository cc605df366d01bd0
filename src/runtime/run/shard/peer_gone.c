#include "run/shard/peer_gone.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/loop.h"

#define KEEPALIVE_S      5
#define KEEPALIVE_PROBES 120 /* so a live peer may be as long out of reach as by default */

enum holder { HOLDER_UNKNOWN, HOLDER_NONE, HOLDER_PROCESS };

union address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

bool peer_sent_no_more(const struct loop_socket *socket)
{
    uint8_t byte;
    return socket->ended && socket->held == 0 && !socket->armed && socket->layer == NULL &&
           recv(socket->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 0;
}

static bool address_put(const union address *a, __be32 ip[4], __be16 *port)
{
    if (a->any.sa_family == AF_INET) {
        memcpy(ip, &a->v4.sin_addr, sizeof(a->v4.sin_addr));
        *port = a->v4.sin_port;
    } else if (a->any.sa_family == AF_INET6) {
        memcpy(ip, &a->v6.sin6_addr, sizeof(a->v6.sin6_addr));
        *port = a->v6.sin6_port;
    }
    return a->any.sa_family == AF_INET || a->any.sa_family == AF_INET6;
}

/* Looks up the socket at the connection's other end, by sock_diag(7). */
static enum holder holder_of_peer(int fd)
{
    union address peer = {0}, own = {0};
    socklen_t peer_len = sizeof(peer), own_len = sizeof(own);
    struct {
        struct nlmsghdr head;
        struct inet_diag_req_v2 body;
    } ask = {
        {.nlmsg_len = sizeof(ask), .nlmsg_type = SOCK_DIAG_BY_FAMILY, .nlmsg_flags = NLM_F_REQUEST},
        {.sdiag_protocol = IPPROTO_TCP,
         .id.idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}},
    };
    struct {
        struct nlmsghdr head;
        struct inet_diag_msg body;
    } answer = {0};
    if (getpeername(fd, &peer.any, &peer_len) < 0 || getsockname(fd, &own.any, &own_len) < 0 ||
        !address_put(&peer, ask.body.id.idiag_src, &ask.body.id.idiag_sport) ||
        !address_put(&own, ask.body.id.idiag_dst, &ask.body.id.idiag_dport))
        return HOLDER_UNKNOWN;
    ask.body.sdiag_family = (uint8_t)peer.any.sa_family;
    int diag = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_SOCK_DIAG);
    if (diag < 0)
        return HOLDER_UNKNOWN;
    bool found =
        send(diag, &ask, sizeof(ask), 0) == sizeof(ask) &&
        recv(diag, &answer, sizeof(answer), 0) == sizeof(answer) &&
        answer.head.nlmsg_type == SOCK_DIAG_BY_FAMILY &&
        (answer.body.idiag_state == TCP_FIN_WAIT1 || answer.body.idiag_state == TCP_FIN_WAIT2);
    close(diag);
    return !found ? HOLDER_UNKNOWN : answer.body.idiag_inode == 0 ? HOLDER_NONE : HOLDER_PROCESS;
}

/* This does not switch keepalive on. */
static void hasten_keepalive(int fd)
{
    int idle_s = 0, short_s = KEEPALIVE_S, probes = KEEPALIVE_PROBES;
    socklen_t len = sizeof(idle_s);
    if (getsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, &len) < 0 || idle_s <= short_s)
        return;
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof(probes));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &short_s, sizeof(short_s));
    setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &short_s, sizeof(short_s));
}

static int end_events(int fd)
{
    struct pollfd p = {.fd = fd, .events = POLLRDHUP};
    return poll(&p, 1, 0) == 1 ? p.revents : 0;
}

bool peer_has_ended(int fd)
{
    return end_events(fd) != 0;
}

bool peer_has_closed(int fd)
{
    int events = end_events(fd);
    return events != 0 && ((events & POLLHUP) || holder_of_peer(fd) == HOLDER_NONE);
}

bool peer_is_gone(int fd)
{
    if (end_events(fd) & POLLHUP)
        return true;
    enum holder holder = holder_of_peer(fd);
    if (holder == HOLDER_UNKNOWN)
        hasten_keepalive(fd);
    return holder == HOLDER_NONE;
}
