#include "run/shard/peer_gone.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include "net/loop.h"

#define KEEPALIVE_S      5
#define KEEPALIVE_PROBES 120 /* so a live peer may be as long out of reach as by default */

bool peer_sent_no_more(const struct loop_socket *socket)
{
    uint8_t byte;
    return socket->ended && socket->held == 0 && !socket->armed && socket->layer == NULL &&
           recv(socket->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) == 0;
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

bool peer_has_closed(int fd)
{
    int events = end_events(fd);
    return events != 0 && ((events & POLLHUP) || local_peer_of_connection(fd) == OWNER_NONE);
}

bool peer_is_gone(int fd)
{
    if (end_events(fd) & POLLHUP)
        return true;
    enum local_owner owner = local_peer_of_connection(fd);
    if (owner == OWNER_UNKNOWN)
        hasten_keepalive(fd);
    return owner == OWNER_NONE;
}
