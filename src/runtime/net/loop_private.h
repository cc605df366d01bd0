/* Event loop internals, shared by loop.c (epoll) and loop_uring.c (streams over io_uring). */
#pragma once

#include <sys/epoll.h>

#include "net/loop.h"

#define EVENTS_A_TURN 256

struct loop_ring;

struct loop {
    int epoll_fd, wake_fd;
    atomic_bool asleep;
    pthread_mutex_t *lock; /* NULL: only one thread uses the loop */
    bool hosted;           /* another loop polls for this loop's events */
    bool guest_called;
    struct list_head ready;     /* sockets with something to do */
    struct list_head sends;     /* sockets with something to send */
    struct list_head listeners; /* listeners with pending connections */
    struct heap timers;
    struct loop_ring *ring; /* NULL: only epoll is used */
    bool looked;            /* the ring was polled since the last turn began */
    bool called;            /* epoll has pending events */
    struct loop_times now;
    struct epoll_event events[EVENTS_A_TURN];
};

static inline void loop_make_ready(struct loop *loop, struct loop_socket *socket)
{
    if (!list_linked(&socket->ready_link))
        list_push_back(&loop->ready, &socket->ready_link);
}

static inline void loop_want_send(struct loop *loop, struct loop_socket *socket)
{
    if (!list_linked(&socket->send_link))
        list_push_back(&loop->sends, &socket->send_link);
}

/* Records an epoll event. */
void loop_event_note(struct loop *loop, const struct epoll_event *event);

/* --- loop_uring.c: with a ring --- */

/* Arms a receive on the ring, if the socket can use it. */
void loop_ring_in(struct loop *loop, struct loop_socket *socket);
/* Copies up to `len` received bytes to `data`. Returns their number. */
size_t loop_ring_take(struct loop *loop, struct loop_socket *socket, void *data, size_t len);
void loop_ring_out(struct loop *loop, struct loop_socket *socket);
/* Detaches a closing socket from the ring. Returns true once no operation is in flight. */
bool loop_ring_leave(struct loop *loop, struct loop_socket *socket);
/* Submits the queued operations, sleeps for up to `ms`, and processes the completions. */
void loop_ring_look(struct loop *loop, int ms);
/* Begins a turn: like loop_ring_look(), but also collects epoll's events and updates the clock. */
void loop_ring_turn(struct loop *loop, int ms);
