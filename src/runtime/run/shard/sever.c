#include "run/shard/sever.h"

#include <limits.h>
#include <sys/socket.h>

#include "base/check.h"
#include "command/abandoned.h"

void sever_set_init(struct sever_set *set)
{
    *set = (struct sever_set){0};
    pthread_mutex_init(&set->lock, NULL);
    list_init(&set->sockets);
}

void sever_set_done(struct sever_set *set)
{
    pthread_mutex_destroy(&set->lock);
}

void sever_add(struct sever_set *set, struct sever_socket *socket, int fd, struct session *session)
{
    CHECK(fd >= 0);
    *socket = (struct sever_socket){.session = session, .fd = fd};
    list_node_init(&socket->link);
    pthread_mutex_lock(&set->lock);
    list_push_back(&set->sockets, &socket->link);
    pthread_mutex_unlock(&set->lock);
}

bool sever_remove(struct sever_set *set, struct sever_socket *socket)
{
    pthread_mutex_lock(&set->lock);
    list_remove(&socket->link);
    pthread_mutex_unlock(&set->lock);
    return sever_happened(socket);
}

void sever_set_listeners(struct sever_set *set, const int *fds, unsigned count)
{
    pthread_mutex_lock(&set->lock);
    set->listeners = fds;
    set->listener_count = count;
    pthread_mutex_unlock(&set->lock);
}

/* Discarding the input opens TCP's window. A client that is blocked in a write then sends more, and
 * gets a reset. Errors mean that there is no input, or that the client has gone. */
static void sever(struct sever_socket *socket)
{
    __atomic_store_n(&socket->severed, true, __ATOMIC_SEQ_CST);
    if (socket->session != NULL)
        abandoned_mark(socket->session);
    (void)!recv(socket->fd, NULL, INT_MAX, MSG_TRUNC | MSG_DONTWAIT);
    shutdown(socket->fd, SHUT_RDWR);
}

unsigned sever_all(struct sever_set *set)
{
    unsigned count = 0;
    pthread_mutex_lock(&set->lock);
    for (struct list_node *node; (node = list_pop_front(&set->sockets)) != NULL; count++)
        sever(list_entry(node, struct sever_socket, link));
    pthread_mutex_unlock(&set->lock);
    return count;
}

int sever_accept(struct sever_set *set)
{
    int fd = -1;
    pthread_mutex_lock(&set->lock);
    for (unsigned i = 0; i < set->listener_count && fd < 0; i++)
        fd = accept4(set->listeners[i], NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
    pthread_mutex_unlock(&set->lock);
    return fd;
}
