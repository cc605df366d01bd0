#include "net/loop_ring.h"

#include <errno.h>
#include <liburing.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"

#define ENTRIES      4096
#define BUFFERS      512 /* a power of two */
#define BUFFER_BYTES 8192
#define GROUP        0

/* Since Linux 6.13, one call runs only 20 pending operations, and not all of them produce a
 * completion. If a call brings this many completions, more may be pending. */
#define CALL_COMPLETIONS 16

#ifndef IORING_FEAT_NO_IOWAIT /* Linux 6.15 */
#define IORING_FEAT_NO_IOWAIT  (1U << 17)
#define IORING_ENTER_NO_IOWAIT (1U << 7)
#endif

/* Stored in the low bits of user_data, which are free because socket pointers are aligned. */
enum tag { TAG_WATCH, TAG_RECEIVE, TAG_SEND, TAG_CANCEL, TAG_BITS = 7 };

struct loop_ring {
    struct io_uring uring;
    int epoll_fd, wake_fd;
    unsigned flying; /* operations in flight, not counting the watches */
    unsigned used;   /* buffers not yet released */
    struct io_uring_buf_ring *ring;
    uint8_t *buffers;
};

static inline struct io_uring_sqe *entry(struct loop_ring *r)
{
    struct io_uring_sqe *sqe = io_uring_get_sqe(&r->uring);
    if (sqe == NULL) {
        io_uring_submit(&r->uring);
        sqe = io_uring_get_sqe(&r->uring);
    }
    CHECK(sqe != NULL);
    return sqe;
}

static void mark(struct io_uring_sqe *sqe, void *object, enum tag tag)
{
    io_uring_sqe_set_data64(sqe, (uintptr_t)object | tag);
}

/* A multishot poll reports every event, even if an eventfd is never read. */
static void watch(struct loop_ring *r, int *fd)
{
    struct io_uring_sqe *sqe = entry(r);
    io_uring_prep_poll_multishot(sqe, *fd, POLLIN);
    io_uring_sqe_set_data64(sqe, fd == &r->wake_fd ? 0 : 8);
}

static int make_buffers(struct loop_ring *r)
{
    size_t bytes = BUFFERS * sizeof(struct io_uring_buf);
    r->ring = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_ANONYMOUS | MAP_PRIVATE, -1, 0);
    if (r->ring == MAP_FAILED) {
        r->ring = NULL;
        return -errno;
    }
    struct io_uring_buf_reg about = {
        .ring_addr = (uintptr_t)r->ring, .ring_entries = BUFFERS, .bgid = GROUP};
    int st = io_uring_register_buf_ring(&r->uring, &about, 0);
    if (st < 0)
        return st;
    r->buffers = mem_alloc((size_t)BUFFERS * BUFFER_BYTES);
    io_uring_buf_ring_init(r->ring);
    for (unsigned i = 0; i < BUFFERS; i++)
        io_uring_buf_ring_add(r->ring, r->buffers + (size_t)i * BUFFER_BYTES, BUFFER_BYTES,
                              (unsigned short)i, io_uring_buf_ring_mask(BUFFERS), (int)i);
    io_uring_buf_ring_advance(r->ring, BUFFERS);
    return 0;
}

int loop_ring_create(int epoll_fd, int wake_fd, struct loop_ring **ret_ring)
{
    struct loop_ring *r = mem_zalloc(sizeof(*r));
    r->epoll_fd = epoll_fd;
    r->wake_fd = wake_fd;
    /* The kernel defers completion work until this thread asks for it, and never interrupts the
     * thread. */
    struct io_uring_params params = {.flags = IORING_SETUP_SINGLE_ISSUER |
                                              IORING_SETUP_DEFER_TASKRUN | IORING_SETUP_CLAMP};
    int st = io_uring_queue_init_params(ENTRIES, &r->uring, &params);
    if (st < 0) {
        free(r);
        errno = -st;
        return status_from_errno(-st);
    }
    st = make_buffers(r);
    if (st < 0) {
        loop_ring_free(r);
        errno = -st;
        return status_from_errno(-st);
    }
    watch(r, &r->epoll_fd);
    watch(r, &r->wake_fd);
    *ret_ring = r;
    return 0;
}

void loop_ring_cancel_all(struct loop_ring *r)
{
    struct io_uring_sqe *sqe = entry(r);
    io_uring_prep_cancel64(sqe, 0, IORING_ASYNC_CANCEL_ANY | IORING_ASYNC_CANCEL_ALL);
    mark(sqe, NULL, TAG_CANCEL);
}

bool loop_ring_busy(const struct loop_ring *r)
{
    return r->flying > 0;
}

void loop_ring_free(struct loop_ring *r)
{
    if (r == NULL)
        return;
    io_uring_queue_exit(&r->uring);
    if (r->ring != NULL)
        munmap(r->ring, BUFFERS * sizeof(struct io_uring_buf));
    free(r->buffers);
    free(r);
}

void loop_ring_receive(struct loop_ring *r, int fd, void *socket)
{
    struct io_uring_sqe *sqe = entry(r);
    io_uring_prep_recv(sqe, fd, NULL, 0, 0);
    sqe->flags |= IOSQE_BUFFER_SELECT;
    sqe->buf_group = GROUP;
    mark(sqe, socket, TAG_RECEIVE);
    r->flying++;
}

void loop_ring_send(struct loop_ring *r, int fd, const struct msghdr *message, void *socket)
{
    struct io_uring_sqe *sqe = entry(r);
    if (message->msg_iovlen == 1)
        io_uring_prep_send(sqe, fd, message->msg_iov->iov_base, message->msg_iov->iov_len,
                           MSG_NOSIGNAL | MSG_DONTWAIT);
    else
        io_uring_prep_sendmsg(sqe, fd, message, MSG_NOSIGNAL | MSG_DONTWAIT);
    mark(sqe, socket, TAG_SEND);
    r->flying++;
}

void loop_ring_cancel(struct loop_ring *r, void *socket)
{
    struct io_uring_sqe *sqe = entry(r);
    io_uring_prep_cancel64(sqe, (uintptr_t)socket | TAG_RECEIVE, 0);
    mark(sqe, NULL, TAG_CANCEL);
}

/* Without IORING_ENTER_NO_IOWAIT, the kernel accounts this sleep as iowait. */
static int submit_and_sleep(struct io_uring *uring, int ms)
{
    struct __kernel_timespec time = {.tv_sec = ms / 1000, .tv_nsec = (ms % 1000) * 1000000LL};
    struct io_uring_getevents_arg arg = {.ts = (uintptr_t)&time};
    struct io_uring_cqe *cqe;
    if (!(uring->features & IORING_FEAT_NO_IOWAIT))
        return io_uring_submit_and_wait_timeout(uring, &cqe, 1, &time, NULL);
    int st = io_uring_sq_ready(uring) > 0 ? io_uring_submit(uring) : 0;
    if (st < 0 || io_uring_sq_ready(uring) > 0)
        return st;
    unsigned flags = IORING_ENTER_GETEVENTS | IORING_ENTER_EXT_ARG | IORING_ENTER_NO_IOWAIT;
    return io_uring_enter2((unsigned)uring->ring_fd, 0, 1, flags, (void *)&arg, sizeof(arg));
}

int loop_ring_wait(struct loop_ring *r, int ms)
{
    int st = ms == 0 ? io_uring_submit_and_get_events(&r->uring) : submit_and_sleep(&r->uring, ms);
    for (unsigned had = 0; st >= 0 && io_uring_cq_ready(&r->uring) >= had + CALL_COMPLETIONS;) {
        had = io_uring_cq_ready(&r->uring);
        st = io_uring_get_events(&r->uring);
    }
    if (st >= 0 || st == -ETIME || st == -EINTR || st == -EBUSY || st == -EAGAIN)
        return 0;
    errno = -st;
    return status_from_errno(-st);
}

/* Returns false if the completion yields no event for the caller. */
static inline bool note(struct loop_ring *r, const struct io_uring_cqe *cqe,
                        struct loop_ring_event *ret_event)
{
    uint64_t data = io_uring_cqe_get_data64(cqe);
    enum tag tag = data & TAG_BITS;
    if (tag == TAG_CANCEL)
        return false;
    ret_event->result = cqe->res;
    if (unlikely(tag == TAG_WATCH)) {
        if (!(cqe->flags & IORING_CQE_F_MORE) && cqe->res >= 0)
            watch(r, data == 0 ? &r->wake_fd : &r->epoll_fd);
        ret_event->what = LOOP_RING_EPOLL;
        return data != 0;
    }
    r->flying--;
    r->used += tag == TAG_RECEIVE && cqe->res > 0;
    ret_event->what = tag == TAG_SEND ? LOOP_RING_SENT : LOOP_RING_RECEIVED;
    ret_event->socket = (void *)(uintptr_t)(data - tag);
    ret_event->buffer = (uint16_t)(cqe->flags >> IORING_CQE_BUFFER_SHIFT);
    return true;
}

/* Completions that overflowed the ring arrive with the next wait. */
unsigned loop_ring_events(struct loop_ring *r, struct loop_ring_event *events, unsigned max)
{
    struct io_uring_cqe *cqe;
    unsigned head, seen = 0, count = 0;
    io_uring_for_each_cqe(&r->uring, head, cqe)
    {
        if (count == max)
            break;
        seen++;
        count += note(r, cqe, &events[count]);
    }
    io_uring_cq_advance(&r->uring, seen);
    return count;
}

const uint8_t *loop_ring_data(const struct loop_ring *r, uint16_t buffer)
{
    return r->buffers + (size_t)buffer * BUFFER_BYTES;
}

void loop_ring_release(struct loop_ring *r, uint16_t buffer)
{
    io_uring_buf_ring_add(r->ring, r->buffers + (size_t)buffer * BUFFER_BYTES, BUFFER_BYTES, buffer,
                          io_uring_buf_ring_mask(BUFFERS), 0);
    io_uring_buf_ring_advance(r->ring, 1);
    r->used--;
}

bool loop_ring_full(const struct loop_ring *r)
{
    return r->used == BUFFERS;
}

bool loop_ring_fills(int32_t received)
{
    return received == BUFFER_BYTES;
}
