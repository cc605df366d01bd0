/* Streams over io_uring. A stream starts on epoll, and moves to the ring once its pending input is
 * read. From then on epoll reports only writability and hangups, not each request.
 *
 * A layer (TLS) writes to the socket directly until it is `ringed`, and always does so for its own
 * protocol messages. */
#include <errno.h>
#include <string.h>

#include "net/loop_private.h"
#include "net/loop_ring.h"

#define EVENTS_A_LOOK 32

void loop_ring_in(struct loop *loop, struct loop_socket *socket)
{
    struct epoll_event event = {.events = EPOLLOUT | EPOLLRDHUP | EPOLLET, .data.ptr = socket};
    if (loop->ring == NULL || socket->armed || socket->ops->drain != NULL)
        return;
    if (socket->layer != NULL && !socket->layer->ringed)
        return;
    if (loop_ring_full(loop->ring)) { /* fall back to epoll for input */
        event.events |= EPOLLIN;
        if (socket->ringed && epoll_ctl(loop->epoll_fd, EPOLL_CTL_MOD, socket->fd, &event) == 0)
            socket->ringed = false;
        return;
    }
    if (!socket->ringed && epoll_ctl(loop->epoll_fd, EPOLL_CTL_MOD, socket->fd, &event) < 0)
        return;
    socket->ringed = socket->armed = true;
    loop_ring_receive(loop->ring, socket->fd, socket);
}

size_t loop_ring_take(struct loop *loop, struct loop_socket *socket, void *data, size_t len)
{
    size_t left = socket->held - socket->taken;
    len = len < left ? len : left;
    memcpy(data, loop_ring_data(loop->ring, socket->buffer) + socket->taken, len);
    socket->taken += (uint32_t)len;
    if (socket->taken == socket->held) {
        loop_ring_release(loop->ring, socket->buffer);
        socket->held = socket->taken = 0;
    }
    return len;
}

static void end_send(struct loop_socket *socket, ssize_t result)
{
    socket->sending = false;
    socket->ops->sent(socket, result);
}

void loop_ring_out(struct loop *loop, struct loop_socket *socket)
{
    struct loop_layer *layer = socket->layer;
    socket->message =
        (struct msghdr){.msg_iov = socket->iov, .msg_iovlen = (size_t)socket->iov_count};
    if (unlikely(layer != NULL)) {
        ssize_t st = layer->fill(layer, socket->iov, socket->iov_count);
        if (st < 0) {
            end_send(socket, st);
            return;
        }
        socket->message = (struct msghdr){.msg_iov = &layer->out, .msg_iovlen = 1};
    }
    socket->flying = true;
    loop_ring_send(loop->ring, socket->fd, &socket->message, socket);
}

bool loop_ring_leave(struct loop *loop, struct loop_socket *socket)
{
    if (socket->held > 0 && loop->ring != NULL)
        loop_ring_release(loop->ring, socket->buffer);
    socket->held = 0;
    if (socket->armed && !socket->cancelled)
        loop_ring_cancel(loop->ring, socket);
    socket->cancelled = true;
    return !socket->armed && !socket->flying;
}

static void note_received(struct loop *loop, struct loop_socket *socket,
                          const struct loop_ring_event *event)
{
    socket->armed = false;
    if (event->result > 0) {
        socket->held = (uint32_t)event->result;
        socket->buffer = event->buffer;
    }
    /* After EOF, an error or a full buffer, read the socket directly. */
    if (event->result <= 0 || loop_ring_fills(event->result))
        socket->readable = true;
    if (socket->receiving || socket->closing)
        loop_make_ready(loop, socket);
}

static void note_sent(struct loop *loop, struct loop_socket *socket, ssize_t result)
{
    bool layered = socket->layer != NULL && result >= 0;
    socket->flying = false;
    if (socket->closing) {
        loop_make_ready(loop, socket);
    } else if (result == -EAGAIN) {
        socket->writable = false; /* until epoll reports EPOLLOUT */
    } else if (layered &&
               (result = socket->layer->took(socket->layer, (size_t)result)) == -EAGAIN) {
        loop_want_send(loop, socket);
    } else {
        end_send(socket, result);
    }
}

void loop_ring_look(struct loop *loop, int ms)
{
    struct loop_ring_event events[EVENTS_A_LOOK];
    unsigned count;
    CHECK(loop_ring_wait(loop->ring, ms) == 0);
    do {
        count = loop_ring_events(loop->ring, events, EVENTS_A_LOOK);
        for (unsigned i = 0; i < count; i++) {
            if (events[i].what == LOOP_RING_EPOLL)
                loop->called = true;
            else if (events[i].what == LOOP_RING_RECEIVED)
                note_received(loop, events[i].socket, &events[i]);
            else
                note_sent(loop, events[i].socket, events[i].result);
        }
    } while (count == EVENTS_A_LOOK);
    loop->looked = true;
}

void loop_ring_turn(struct loop *loop, int ms)
{
    int n = EVENTS_A_TURN;
    if (!loop->looked || (ms != 0 && !loop->called))
        loop_ring_look(loop, loop->called ? 0 : ms);
    loop->looked = false;
    loop_clock_update(loop);
    while (loop->called && n == EVENTS_A_TURN) {
        n = epoll_wait(loop->epoll_fd, loop->events, EVENTS_A_TURN, 0);
        for (int i = 0; i < n; i++)
            loop_event_note(loop, &loop->events[i]);
    }
    loop->called = false;
}

int loop_use_ring(struct loop *loop)
{
    int st = loop_ring_create(loop->epoll_fd, loop->wake_fd, &loop->ring);
    if (st == 0) /* the ring watches wake_fd itself */
        epoll_ctl(loop->epoll_fd, EPOLL_CTL_DEL, loop->wake_fd, NULL);
    return st;
}

void loop_leave_ring(struct loop *loop)
{
    if (loop->ring == NULL)
        return;
    loop_ring_cancel_all(loop->ring);
    while (loop_ring_busy(loop->ring))
        loop_ring_look(loop, 1);
    loop_ring_free(loop->ring);
    loop->ring = NULL;
}
