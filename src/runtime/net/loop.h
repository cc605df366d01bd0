/* The event loop of one thread, completion style: the owner submits accept, receive, send and
 * timers, and gets told what came of them. Over epoll, and with loop_use_ring() over io_uring for
 * streams: so results never come from inside a submit, and buffers stay put until their completion.
 *
 * A turn is loop_wait() (the only call that sleeps), loop_dispatch(), which accepts and receives,
 * and, when the owner has done its work, loop_submit(), which sends.
 *
 * - Sockets are watched edge-triggered from loop_socket_add() until loop_socket_close(): a ready
 *   connection costs one read and one write a turn, and no epoll_ctl.
 * - A receive asks for its buffer only when there is something to read (`space`), so an idle
 *   connection holds none. At most one receive and one send are under way per socket.
 * - `sent` and `received` get a byte count or -errno; 0 received is the peer's end.
 * - After loop_socket_close() nothing comes but `closed`, once, never from inside the call.
 * - A socket that stays readable takes its turn behind the others: one receive each a turn. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include "base/heap.h"
#include "base/list.h"
#include "node/env.h"

struct loop;
struct loop_socket;

struct loop_socket_ops {
    /* Where to receive to; len 0: nowhere now, the receive is dropped without completion. */
    void (*space)(struct loop_socket *socket, void **ret_data, size_t *ret_len);
    void (*received)(struct loop_socket *socket, ssize_t result);
    /* In place of these two, for datagrams: the owner reads them itself. true: all that there was;
     * false: there may be more, call again in the next turn. Called until the receive is cancelled.
     */
    bool (*drain)(struct loop_socket *socket);
    void (*sent)(struct loop_socket *socket, ssize_t result);
    void (*hung_up)(struct loop_socket *socket); /* both directions are gone */
    void (*closed)(struct loop_socket *socket);
};

/* What lies between a stream's owner and its socket, such as TLS: the owner's receives and sends go
 * through it. Results are those of recv() and sendmsg(), with -errno for a failure. It belongs to
 * its socket, whose `layer` it may set to NULL to step aside. */
struct loop_layer {
    ssize_t (*receive)(struct loop_layer *layer, void *data, size_t len);
    /* count 0: what it has to send itself. */
    ssize_t (*send)(struct loop_layer *layer, const struct iovec *iov, int count);
    void (*end)(struct loop_layer *layer);  /* nothing more will be sent */
    void (*free)(struct loop_layer *layer); /* the socket is being closed */
    bool output;                            /* it has something to send itself */
    /* With these two the owner's bytes may leave over io_uring, in place of `send`, from when
     * `ringed` is set. fill() makes `out` of them, unless it has, and fails with -errno. The system
     * took so many bytes of it: took() returns what `send` would, -EAGAIN when some are left. */
    ssize_t (*fill)(struct loop_layer *layer, const struct iovec *iov, int count);
    ssize_t (*took)(struct loop_layer *layer, size_t bytes);
    struct iovec out;
    bool ringed;
};

struct loop_socket {
    const struct loop_socket_ops *ops;
    struct loop_layer *layer; /* NULL: none */
    int fd;
    /* the loop's */
    struct list_node ready_link; /* has something to do in the next dispatch */
    struct list_node send_link;  /* has something to send in the next submit */
    struct iovec *iov;           /* of the send under way */
    int iov_count;
    bool readable, writable, ended, hung;
    bool receiving, sending, closing;
    /* over io_uring */
    bool ringed;          /* epoll tells only of its end */
    bool armed, flying;   /* the ring has a receive; a send */
    bool cancelled;       /* that receive is */
    uint32_t held, taken; /* bytes in the ring's buffer, and how many the owner has */
    uint16_t buffer;
    struct msghdr message;
};

struct loop_listener {
    void (*accepted)(struct loop_listener *listener, int fd); /* or -errno */
    void *owner;
    int fd;
    /* the loop's */
    struct list_node ready_link;
    struct env_timer retry;
    struct loop *loop;
    bool paused;
};

struct loop_times {
    uint64_t mono_us, wall_ms;
};

int loop_create(struct loop **ret_loop);
void loop_free(struct loop *loop);
/* For a loop that other threads may submit to: whoever has the lock is its thread. loop_wait() is
 * called with it, and gives it back while it sleeps. */
void loop_share(struct loop *loop, pthread_mutex_t *lock);

/* For this thread alone from now on, until loop_leave_ring(); it stays as it is where the kernel
 * has none. */
int loop_use_ring(struct loop *loop);
void loop_leave_ring(struct loop *loop);

/* Sleeps until something happens, a timer is due or timeout_us has passed (UINT64_MAX: no limit);
 * not at all when `idle` says there is work. Reads the clock once, after that. */
void loop_wait(struct loop *loop, uint64_t timeout_us, bool (*idle)(void *ctx), void *ctx);
/* Runs what is ready: accepts, receives, closes. */
void loop_dispatch(struct loop *loop);
/* Hands what loop_send() was given to the system; `sent` is called from here. Once in a turn or
 * more often. */
void loop_submit(struct loop *loop);
bool loop_idle(const struct loop *loop); /* nothing is left for the next turn but timers */

/* From now on what comes for the guest, a shared loop, ends the host's sleep, and not that of the
 * guest's own thread: that one sees to timers, and to all of it whenever they are due or it is
 * woken. */
void loop_host(struct loop *host, struct loop *guest);
bool loop_guest_called(struct loop *host); /* something came since this was asked last */
/* As loop_wait(), without sleep. Called with the lock. false: there may be more. */
bool loop_look(struct loop *guest);
void loop_fire_timers(struct loop *loop);
/* The clock as of the last loop_wait(). */
struct loop_times loop_now(const struct loop *loop);
void loop_clock_update(struct loop *loop); /* after something slow */

/* From any thread, after something was put where `idle` looks: ends the sleep. Free when the loop
 * is awake. */
void loop_wake(struct loop *loop);

/* fd: a non-blocking socket, owned by the loop until `closed`. A stream may be still connecting:
 * what becomes of that is the result of the first receive and send. */
int loop_socket_add(struct loop *loop, struct loop_socket *socket, int fd,
                    const struct loop_socket_ops *ops);
void loop_receive(struct loop *loop, struct loop_socket *socket);
void loop_receive_cancel(struct loop_socket *socket);
/* iov and what it points to stay until `sent`. */
void loop_send(struct loop *loop, struct loop_socket *socket, struct iovec *iov, int count);
/* Tells the other side that nothing more will be sent. */
void loop_socket_end(struct loop_socket *socket);
void loop_socket_close(struct loop *loop, struct loop_socket *socket);
/* For the layer: what has come, as recv() gives it, or -errno. */
ssize_t loop_layer_receive(struct loop *loop, struct loop_socket *socket, void *data, size_t len);
/* The layer can go on, other than by what the socket does. */
void loop_layer_ready(struct loop *loop, struct loop_socket *socket);

/* Accepts until closed; pauses by itself for a while when the process is out of descriptors
 * (accepted() is told -EMFILE once each time). */
int loop_listen(struct loop *loop, struct loop_listener *listener, int fd,
                void (*accepted)(struct loop_listener *, int), void *owner);
void loop_unlisten(struct loop *loop, struct loop_listener *listener);

void loop_timer(struct loop *loop, struct env_timer *timer, uint64_t due_us); /* arms or moves it */
void loop_timer_cancel(struct loop *loop, struct env_timer *timer);
