#include "run/shard/conn_admit.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/logger.h"
#include "command/access/auth.h"
#include "node/config.h"
#include "run/shard/shard_thread.h"

#define KEEPALIVE_PROBES 3
#define UNSENT_PART      4096       /* of the machine, for each socket */
#define UNSENT_BYTES_MAX (4u << 20) /* the kernel's own default limit */

static const struct settings *settings_of(const struct shard_thread *t)
{
    return __atomic_load_n(&t->shared->node->settings, __ATOMIC_ACQUIRE);
}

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

bool conn_admit(struct shard_thread *t, int fd, struct conn_ends *ret_ends)
{
    struct conn_ends ends;
    if (!conn_ends_of(fd, &ends)) {
        close(fd);
        return false;
    }
    if (conn_is_denied(t, &ends)) {
        refuse(fd, denied);
        metrics_add(&t->metrics->connections_rejected, 1);
        metrics_add(&t->metrics->connections_denied, 1);
        return false;
    }
    if (!conn_count_in(t, fd)) {
        refuse(fd, too_many);
        return false;
    }
    *ret_ends = ends;
    return true;
}
