/* The io_uring backend of a loop (net/loop.c): a few system calls per turn for all its sockets.
 *
 * Receives and sends are queued, and loop_ring_wait() submits them. A send never blocks, so the
 * next loop_ring_events() has its completion. Everything else stays on the loop's epoll, which the
 * ring watches as one more file.
 *
 * A turn that sends makes two calls. The first submits the sends, whose results show whether there
 * is more work before the second call sleeps.
 *
 * - At most one receive per socket is armed, and only on request. So a fast client's input
 *   stays in its socket, as backpressure.
 * - The kernel picks a buffer when data arrives, so an idle connection holds none. If all are in
 *   use, the receive fails with -ENOBUFS and the loop reads the socket directly.
 * - The ring belongs to the thread that created it. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

struct loop_ring;

enum loop_ring_what { LOOP_RING_EPOLL, LOOP_RING_RECEIVED, LOOP_RING_SENT };

struct loop_ring_event {
    enum loop_ring_what what;
    int32_t result;  /* bytes or -errno */
    void *socket;    /* the pointer that was passed with the operation */
    uint16_t buffer; /* holds the received bytes; release it with loop_ring_release() */
};

/* epoll_fd and wake_fd are watched, not owned. Sets errno on failure. */
int loop_ring_create(int epoll_fd, int wake_fd, struct loop_ring **ret_ring);
/* No operation may be in flight. NULL is allowed. */
void loop_ring_free(struct loop_ring *ring);
/* Cancels all receives. Every submitted operation still gets its completion. */
void loop_ring_cancel_all(struct loop_ring *ring);
bool loop_ring_busy(const struct loop_ring *ring); /* an operation is in flight */

void loop_ring_receive(struct loop_ring *ring, int fd, void *socket);
/* `message` must stay valid until the next loop_ring_wait(), and its data until the send
 * completes. */
void loop_ring_send(struct loop_ring *ring, int fd, const struct msghdr *message, void *socket);
/* The socket's receive soon completes with -ECANCELED, unless it has completed already. */
void loop_ring_cancel(struct loop_ring *ring, void *socket);

/* Submits the queued operations, and waits up to `ms` for an event (0: no wait). Fails, and sets
 * errno, only if the kernel or a syscall filter refuses the call. */
int loop_ring_wait(struct loop_ring *ring, int ms);
/* Gets up to `max` events, in order. Returns their number, or 0 if none are left. */
unsigned loop_ring_events(struct loop_ring *ring, struct loop_ring_event *events, unsigned max);

const uint8_t *loop_ring_data(const struct loop_ring *ring, uint16_t buffer);
void loop_ring_release(struct loop_ring *ring, uint16_t buffer);
/* Whether all buffers hold unread data, so that a receive would fail. */
bool loop_ring_full(const struct loop_ring *ring);
bool loop_ring_fills(int32_t received); /* a whole buffer was filled, so more may be pending */
