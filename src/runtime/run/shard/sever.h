/* The client sockets of a shard's thread, for the watchdog. A thread that waits for a hung disk
 * can't close them (command/stranded.h), so the watchdog severs them: it shuts them down, and the
 * thread closes them when it runs again.
 *
 * - A descriptor leaves the set before it is closed. So a reused number is never touched.
 * - A socket is marked before it is shut down, and its session abandoned (command/abandoned.h). So
 *   no further command of it begins, wherever its thread has stopped.
 * - The lock is never held while a thread waits for anything else.
 *
 * Not guaranteed: commands that have begun may still take effect, and get no reply. */
#pragma once

#include <pthread.h>
#include <stdbool.h>

#include "base/list.h"

struct session;

struct sever_socket { /* embedded in a connection */
    struct list_node link;
    struct session *session; /* NULL: none */
    int fd;
    bool severed; /* atomic */
};

struct sever_set {
    pthread_mutex_t lock;
    struct list_head sockets; /* that are not severed yet */
    const int *listeners;     /* of the etcd port */
    unsigned listener_count;
};

void sever_set_init(struct sever_set *set);
void sever_set_done(struct sever_set *set);

/* `fd` and `session` must stay valid until sever_remove(). */
void sever_add(struct sever_set *set, struct sever_socket *socket, int fd, struct session *session);
/* Returns whether the socket was severed. */
bool sever_remove(struct sever_set *set, struct sever_socket *socket);
/* `fds` must stay valid until the next call. */
void sever_set_listeners(struct sever_set *set, const int *fds, unsigned count);

static inline bool sever_happened(const struct sever_socket *socket)
{
    return __atomic_load_n(&socket->severed, __ATOMIC_ACQUIRE);
}

/* --- for the watchdog --- */

unsigned sever_all(struct sever_set *set); /* returns how many sockets it has severed */
int sever_accept(struct sever_set *set);   /* returns a new client of the listeners, or -1 */
