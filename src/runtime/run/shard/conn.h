/* Connections of one shard thread: each moves bytes between a socket and a session.
 *
 * - Input is read only when the session asks for some, straight into its buffer: a client that
 *   sends faster than it is served waits in the socket.
 * - The exception is a client that reads nothing while its session waits for it to
 *   (run/shard/conn_readers.h).
 * - Output leaves at the end of a turn, one writev a connection, and only what the session
 *   releases: replies that wait for a sync stay.
 * - Messages that clients are subscribed to leave to PUSHES_A_TURN of them a turn: those that come
 *   meanwhile leave with them, and other clients' replies don't wait for thousands of subscribers.
 * - A session runs in turns with the others: conn_run_all() gives each one share.
 * - While the replies of all clients exceed client-output-memory, a session with output runs no
 *   further command. Clients that have stopped reading are closed until the replies fit.
 *
 * src/runtime/README.md lists the reasons for closing a connection. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"
#include "base/slice.h"

struct conn;
struct shard_thread;

struct conn_set {
    struct list_head all;      /* the next to be ticked first */
    struct list_head runnable; /* their session has something to do */
    struct list_head output;   /* may have something to send at the end of this turn */
    struct list_head pushed;   /* have messages to send, in this turn or in one of the next */
    struct list_head held;     /* wait for room in client-output-memory */
    struct list_head awaited;  /* their session has waited for the client to read */
    unsigned count;
    uint64_t ticked_us, stalled_us; /* the last tick, and the one before the thread's last stall */
    unsigned stall_ticks;           /* for so many more, new input may date from that stall */
    bool may_evict; /* since the last search one may have become fit to be closed for its output */
    bool draining;  /* the server stops: no new input is read */
};

void conn_set_init(struct conn_set *set);

/* How far somebody else has spoken with a client (run/shard/stand_in.h). */
struct conn_talk {
    bool authenticated;
    uint8_t protocol;   /* 2 or 3; 0: nobody has spoken with it, and it may begin with TLS */
    struct slice input; /* read, and to be answered */
};

/* A connection that was accepted; fd is closed on failure. talk NULL: nobody has spoken with it. */
void conn_accept(struct shard_thread *thread, int fd, const struct conn_talk *talk);

bool conn_output_is_over(const struct shard_thread *thread); /* client-output-memory */

/* --- all connections of a thread --- */

/* Inside a turn: runs each runnable session once. */
void conn_run_all(struct shard_thread *thread);
/* Submits what may leave. */
void conn_flush_all(struct shard_thread *thread);
/* Whether the next turn has something to do. */
bool conn_any_runnable(const struct conn_set *set);

/* Ten times a second: ticks a tenth of the sessions. */
#define CONN_TICK_US 100000
void conn_tick_some(struct shard_thread *thread);

/* Stops reading; connections close as soon as their replies are sent. */
void conn_drain_all(struct shard_thread *thread);
void conn_close_all(struct shard_thread *thread); /* at once */
