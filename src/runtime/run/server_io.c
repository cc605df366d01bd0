#include <stdio.h>

#include "base/logger.h"
#include "base/status.h"
#include "run/server_private.h"

int server_io_choose(struct server *server, const char *no_io_uring, char error[CONFIG_ERROR_BYTES])
{
    int64_t wanted = server->settings->io_backend;
    server->shared.io_uring = wanted != IO_EPOLL && no_io_uring[0] == '\0';
    if (wanted == IO_URING && !server->shared.io_uring) {
        snprintf(error, CONFIG_ERROR_BYTES,
                 "io-backend is io_uring, which does not work here: %s. With auto it is used where "
                 "it works",
                 no_io_uring);
        return ST_DENIED;
    }
    if (server->shared.io_uring)
        log_event(LOG_NOTICE, "io_backend", "uses=io_uring");
    else
        log_event(LOG_NOTICE, "io_backend", "uses=epoll reason=%s",
                  wanted == IO_EPOLL ? "the setting io-backend says so" : no_io_uring);
    return 0;
}

static void began(struct shard_thread *t, void *ctx)
{
}

int server_io_check(struct server *server, char error[CONFIG_ERROR_BYTES])
{
    unsigned count = server->shared.count;
    if (server->settings->io_backend != IO_URING)
        return 0;
    for (unsigned i = 0; i < count; i++) /* wait until each thread has tried to create its ring */
        shard_thread_call(server->shared.threads[i], began, NULL);
    unsigned have = __atomic_load_n(&server->shared.node->io_uring_shards, __ATOMIC_RELAXED);
    if (have == count)
        return 0;
    snprintf(error, CONFIG_ERROR_BYTES,
             "io-backend is io_uring, which the system gives to %u of %u shards only: its limit on "
             "locked memory (ulimit -l) may be low. With auto the others use epoll",
             have, count);
    return ST_DENIED;
}
