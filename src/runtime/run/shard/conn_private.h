/* A connection's state, shared by conn.c and conn_readers.c. */
#pragma once

#include <sys/uio.h>

#include "net/loop.h"
#include "run/shard/conn_readers.h"
#include "run/shard/sever.h"
#include "run/shard/shard_thread.h"

#define CONN_PIECES 16 /* of one writev */

struct conn {
    struct loop_socket socket;
    struct sever_socket sever;
    struct shard_thread *thread;
    struct session *session;
    struct list_node link, run_link, output_link, push_link, held_link, awaited_link;
    bool finishing;   /* close when all replies are sent */
    bool killed;      /* close at once */
    bool output_full; /* the session waits for output to drain */
    bool heard;       /* its first bytes have come */
    bool is_unix;
    /* It may be closed as stranded, in the middle of a pipeline. A close with unread input resets
     * the connection, which loses replies. So its input is discarded once it is finishing, until
     * the client closes too, or has had time to read. */
    bool lingers;
    uint64_t ended_us;     /* if it lingers: when its last reply left; 0: not yet */
    uint64_t input_us;     /* if is_unix: when its last bytes arrived */
    uint64_t output_bytes; /* as counted in the metric client_output_bytes */
    bool room_made;        /* it was held back, and its session has not been told of the room */
    struct conn_reader reader;
    struct iovec iov[CONN_PIECES];
};

static inline void conn_make_runnable(struct conn *c)
{
    if (!list_linked(&c->run_link))
        list_push_back(&c->thread->conns.runnable, &c->run_link);
}

/* Closes at once. The connection is freed later, when the loop has released its socket. */
void conn_close(struct conn *c);
/* Input that has arrived, and that the socket's owner has not received yet. */
uint64_t conn_unread_bytes(const struct loop_socket *socket);
