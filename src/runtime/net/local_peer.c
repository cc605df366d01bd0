#include "net/local_peer.h"

#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define UID_UNMAPPED          65534      /* also that of the account nobody */
#define FIRST_NAMESPACE_INODE 0xeffffffd /* of the user namespace that maps all accounts */

static bool address_put(const struct peer_address *a, __be32 ip[4], __be16 *port)
{
    const struct sockaddr_in *v4 = (const struct sockaddr_in *)&a->at;
    const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)&a->at;
    if (a->at.ss_family == AF_INET) {
        memcpy(ip, &v4->sin_addr, sizeof(v4->sin_addr));
        *port = v4->sin_port;
    } else if (a->at.ss_family == AF_INET6) {
        memcpy(ip, &v6->sin6_addr, sizeof(v6->sin6_addr));
        *port = v6->sin6_port;
    }
    return a->at.ss_family == AF_INET || a->at.ss_family == AF_INET6;
}

static bool is_own(uid_t uid)
{
    struct stat users;
    return uid == geteuid() && (uid != UID_UNMAPPED || (stat("/proc/self/ns/user", &users) == 0 &&
                                                        users.st_ino == FIRST_NAMESPACE_INODE));
}

static enum local_owner look_up(int fd, uint8_t protocol, const struct peer_address *peer)
{
    struct peer_address own = {.len = sizeof(own.at)};
    struct {
        struct nlmsghdr head;
        struct inet_diag_req_v2 body;
    } ask = {
        {.nlmsg_len = sizeof(ask), .nlmsg_type = SOCK_DIAG_BY_FAMILY, .nlmsg_flags = NLM_F_REQUEST},
        {.sdiag_family = (uint8_t)peer->at.ss_family,
         .sdiag_protocol = protocol,
         .id.idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}},
    };
    struct {
        struct nlmsghdr head;
        struct inet_diag_msg body;
    } answer = {0};
    struct inet_diag_sockid *id = &ask.body.id;
    bool tcp = protocol == IPPROTO_TCP; /* for UDP the kernel takes the two ends the other way */
    if (getsockname(fd, (struct sockaddr *)&own.at, &own.len) < 0 ||
        !address_put(tcp ? peer : &own, id->idiag_src, &id->idiag_sport) ||
        !address_put(tcp ? &own : peer, id->idiag_dst, &id->idiag_dport))
        return OWNER_UNKNOWN;
    int diag = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_SOCK_DIAG);
    if (diag < 0)
        return OWNER_UNKNOWN;
    bool found = send(diag, &ask, sizeof(ask), 0) == sizeof(ask) &&
                 recv(diag, &answer, sizeof(answer), 0) == sizeof(answer) &&
                 answer.head.nlmsg_type == SOCK_DIAG_BY_FAMILY &&
                 answer.body.idiag_state != TCP_LISTEN;
    close(diag);
    return !found                          ? OWNER_UNKNOWN
           : answer.body.idiag_inode == 0  ? OWNER_NONE
           : is_own(answer.body.idiag_uid) ? OWNER_SAME
                                           : OWNER_OTHER;
}

enum local_owner local_peer_of_connection(int fd)
{
    struct peer_address peer = {.len = sizeof(peer.at)};
    return getpeername(fd, (struct sockaddr *)&peer.at, &peer.len) == 0
               ? look_up(fd, IPPROTO_TCP, &peer)
               : OWNER_UNKNOWN;
}

enum local_owner local_peer_of_datagram(int fd, const struct peer_address *from)
{
    return look_up(fd, IPPROTO_UDP, from);
}

bool peer_has_ended(int fd)
{
    return poll(&(struct pollfd){.fd = fd, .events = POLLRDHUP}, 1, 0) == 1;
}
