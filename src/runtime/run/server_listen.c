/* Opens the client port, the Unix socket and the etcd port, and gives them to the shards' threads.
 */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/status.h"
#include "net/socket_file.h"
#include "run/server_private.h"

static int listen_on_port(struct server *server, char error[CONFIG_ERROR_BYTES])
{
    const struct settings *s = server->settings;
    struct listener_set *set = &server->listeners;
    int st = listener_open(s->address, (unsigned)s->port, (int)s->tcp_backlog, server->sizes.shards,
                           "--port", set, error);
    for (unsigned i = 0; st == 0 && i < set->count; i++) {
        st = shard_thread_listen(server->shared.threads[i % set->copies], set->fds[i], false);
        if (st == 0)
            set->fds[i] = -1; /* the thread's from now on */
        else
            snprintf(error, CONFIG_ERROR_BYTES, "too many addresses to listen on");
    }
    return st;
}

static int listen_on_socket(struct server *server, char error[CONFIG_ERROR_BYTES])
{
    const struct settings *s = server->settings;
    mode_t mode = (mode_t)strtoul(s->unixsocketperm, NULL, 8);
    if (mode == 0)
        mode = 0777 & ~server->given_umask;
    int st = socket_file_open(s->unixsocket, mode, (int)s->tcp_backlog, &server->socket, error);
    for (unsigned i = 0; st == 0 && i < server->shared.count; i++) {
        int fd = socket_file_dup(server->socket);
        st = fd < 0 ? fd : shard_thread_listen(server->shared.threads[i], fd, true);
        if (st < 0 && fd >= 0)
            close(fd);
        if (st < 0)
            snprintf(error, CONFIG_ERROR_BYTES, "can't listen on socket %s: %s", s->unixsocket,
                     status_text(st));
    }
    return st;
}

int server_listen(struct server *server, char error[CONFIG_ERROR_BYTES])
{
    const struct settings *s = server->settings;
    struct shard_thread *first = server->shared.threads[0];
    int st = s->notes.no_tcp ? 0 : listen_on_port(server, error);
    if (st == 0 && s->unixsocket[0] != '\0')
        st = listen_on_socket(server, error);
    if (st == 0 && s->etcd_address[0] != '\0')
        st = grpc_conns_open(first, s, server->dir.disk, &first->grpc, error);
    return st;
}
