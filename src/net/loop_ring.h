/* io_uring under a loop (net/loop.c): a few system calls a turn for all its sockets.
 *
 * Receives and sends are queued; loop_ring_wait() hands all of them to the kernel. A send never
 * waits for room, so its end is there with the next loop_ring_events(). Everything else stays on
 * the loop's epoll, which the ring watches as one more file.
 *
 * A turn that sends has two calls: the first hands over the sends, and how they ended says whether
 * there is more to do before the second one sleeps.
 *
 * - At most one receive a socket is armed, and none before the owner asks: a client that is faster
 *   than the server goes on waiting in its socket.
 * - The kernel chooses the buffer when bytes are there, so an idle connection holds none. When all
 *   are in use the receive ends with -ENOBUFS, and the loop reads by itself.
 * - The ring belongs to the thread that made it. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

struct loop_ring;

enum loop_ring_what { LOOP_RING_EPOLL, LOOP_RING_RECEIVED, LOOP_RING_SENT };

struct loop_ring_event {
    enum loop_ring_what what;
    int32_t result;  /* bytes or -errno */
    void *socket;    /* as given */
    uint16_t buffer; /* of received bytes: given back by loop_ring_release() */
};

/* epoll_fd and wake_fd are watched, not owned. errno says why there is none. */
int loop_ring_create(int epoll_fd, int wake_fd, struct loop_ring **ret_ring);
/* Nothing is under way; NULL is allowed. */
void loop_ring_free(struct loop_ring *ring);
/* Takes back all receives; what was begun still comes to its end. */
void loop_ring_cancel_all(struct loop_ring *ring);
bool loop_ring_busy(const struct loop_ring *ring); /* something has an end to come */

void loop_ring_receive(struct loop_ring *ring, int fd, void *socket);
/* The message stays until the next loop_ring_wait(), what it points to until it is sent. */
void loop_ring_send(struct loop_ring *ring, int fd, const struct msghdr *message, void *socket);
/* Its receive ends soon with -ECANCELED, unless it has come to its end already. */
void loop_ring_cancel(struct loop_ring *ring, void *socket);

/* Hands over what is queued; sleeps until something happens, at most ms (0: not at all). It
 * fails, with errno, only where the kernel or a filter refuses the call. */
int loop_ring_wait(struct loop_ring *ring, int ms);
/* What has happened: up to max events in their order, and how many; 0: that is all. */
unsigned loop_ring_events(struct loop_ring *ring, struct loop_ring_event *events, unsigned max);

const uint8_t *loop_ring_data(const struct loop_ring *ring, uint16_t buffer);
void loop_ring_release(struct loop_ring *ring, uint16_t buffer);
/* All buffers hold what owners have not taken: a receive would end at once. */
bool loop_ring_full(const struct loop_ring *ring);
bool loop_ring_fills(int32_t received); /* a whole buffer: more may be there */
