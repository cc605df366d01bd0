#include "run/peer_gone.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/tls_port.h"

#define WAITED_MS         400 /* more than a delayed ACK of earlier replies takes */
#define TLS_ALERT         0x15
#define TLS13_ALERT_BYTES 24 /* it looks like data, but no command is that short */

enum holder { HOLDER_UNKNOWN, HOLDER_NONE, HOLDER_PROCESS };

union address {
    struct sockaddr any;
    struct sockaddr_in v4;
    struct sockaddr_in6 v6;
};

/* Over TLS, the alert close_notify may precede the FIN. */
bool peer_sent_no_more(const struct loop_socket *socket)
{
    uint8_t rest[TLS13_ALERT_BYTES + 1];
    if (!socket->ended || socket->held > 0 || socket->armed || tls_port_has_input(socket))
        return false;
    ssize_t n = recv(socket->fd, rest, sizeof(rest), MSG_PEEK | MSG_DONTWAIT);
    return n == 0 ||
           (n > 0 && socket->layer != NULL && (n == TLS13_ALERT_BYTES || rest[0] == TLS_ALERT));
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

/* The FIN is the last segment that came, and it carries an ACK. */
static bool waited_before_fin(int fd)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof(info);
    return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 &&
           info.tcpi_state == TCP_CLOSE_WAIT && info.tcpi_unacked == 0 &&
           info.tcpi_last_data_recv >= info.tcpi_last_ack_recv + WAITED_MS &&
           info.tcpi_last_data_sent >= info.tcpi_last_ack_recv + WAITED_MS;
}

bool peer_is_gone(int fd, bool *probed)
{
    enum holder holder = holder_of_peer(fd);
    /* A second urgent byte could turn the first one into ordinary data. */
    if (holder == HOLDER_UNKNOWN && !*probed && waited_before_fin(fd))
        *probed = send(fd, "\n", 1, MSG_OOB | MSG_DONTWAIT | MSG_NOSIGNAL) == 1;
    return holder == HOLDER_NONE;
}
