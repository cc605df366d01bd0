/* Over epoll.
 *
 * Sleeping and waking: the loop announces that it sleeps (`asleep`), then looks once more whether
 * there is work, then sleeps. Who has put work in sees `asleep` and writes to the eventfd, at most
 * once a sleep, or the loop saw the work. The eventfd is edge-triggered and never read. */
#include "net/loop.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/status.h"
#include "base/wall_judge.h"
#include "net/loop_private.h"
#include "net/os.h"

#define EVENTS_A_LOOK   32 /* at a guest */
#define ACCEPTS_A_TURN  64
#define ACCEPT_PAUSE_US 100000
#define SUBMIT_ROUNDS   4 /* a connection with much to send may go on so often in a turn */
#define WAIT_MS_MAX     60000

/* Their addresses stand for the eventfd and for the guest in epoll's data. */
static char wake_tag, guest_tag;

/* Listeners and sockets share epoll's data pointer; the lowest bit tells listeners. */
#define LISTENER_BIT 1u

static int64_t wall_ahead_ms(struct loop_times times)
{
    return (int64_t)times.wall_ms - (int64_t)(times.mono_us / 1000);
}

static void clocks_read(struct loop *loop)
{
    loop->now.mono_us = os_mono_us();
    loop->now.wall_ms = os_wall_ms();
}

void loop_clock_update(struct loop *loop)
{
    int64_t before_ms = wall_ahead_ms(loop->now);
    clocks_read(loop);
    if (unlikely(llabs(wall_ahead_ms(loop->now) - before_ms) > WALL_REREAD_MS))
        clocks_read(loop);
}

struct loop_times loop_now(const struct loop *loop)
{
    return loop->now;
}

int loop_create(struct loop **ret_loop)
{
    struct loop *loop = mem_zalloc(sizeof(*loop));
    list_init(&loop->ready);
    list_init(&loop->sends);
    list_init(&loop->listeners);
    loop->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    loop->wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    struct epoll_event event = {.events = EPOLLIN | EPOLLET, .data.ptr = &wake_tag};
    if (loop->epoll_fd < 0 || loop->wake_fd < 0 ||
        epoll_ctl(loop->epoll_fd, EPOLL_CTL_ADD, loop->wake_fd, &event) < 0) {
        int st = status_from_errno(errno);
        loop_free(loop);
        return st;
    }
    loop_clock_update(loop);
    *ret_loop = loop;
    return 0;
}

void loop_free(struct loop *loop)
{
    if (loop == NULL)
        return;
    if (loop->epoll_fd >= 0)
        close(loop->epoll_fd);
    if (loop->wake_fd >= 0)
        close(loop->wake_fd);
    heap_free(&loop->timers);
    free(loop);
}

void loop_share(struct loop *loop, pthread_mutex_t *lock)
{
    loop->lock = lock;
}

void loop_wake(struct loop *loop)
{
    if (atomic_load_explicit(&loop->asleep, memory_order_seq_cst) &&
        atomic_exchange_explicit(&loop->asleep, false, memory_order_seq_cst)) {
        uint64_t one = 1;
        while (write(loop->wake_fd, &one, sizeof(one)) < 0 && errno == EINTR)
            ;
    }
}

/* --- sockets --- */

static bool has_output(const struct loop_socket *socket)
{
    return socket->sending || (socket->layer != NULL && socket->layer->output);
}

void loop_layer_ready(struct loop *loop, struct loop_socket *socket)
{
    if (socket->closing)
        return;
    socket->readable = socket->writable = true;
    if (socket->receiving)
        loop_make_ready(loop, socket);
    if (has_output(socket))
        loop_want_send(loop, socket);
}

int loop_socket_add(struct loop *loop, struct loop_socket *socket, int fd,
                    const struct loop_socket_ops *ops)
{
    *socket = (struct loop_socket){.ops = ops, .fd = fd, .writable = true};
    list_node_init(&socket->ready_link);
    list_node_init(&socket->send_link);
    struct epoll_event event = {
        .events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET,
        .data.ptr = socket,
    };
    return epoll_ctl(loop->epoll_fd, EPOLL_CTL_ADD, fd, &event) < 0 ? status_from_errno(errno) : 0;
}

void loop_receive(struct loop *loop, struct loop_socket *socket)
{
    CHECK(!socket->closing);
    socket->receiving = true;
    if (socket->readable || socket->held > 0)
        loop_make_ready(loop, socket);
    else if (loop->ring != NULL && !socket->armed)
        loop_ring_in(loop, socket);
}

void loop_receive_cancel(struct loop_socket *socket)
{
    socket->receiving = false;
}

void loop_send(struct loop *loop, struct loop_socket *socket, struct iovec *iov, int count)
{
    CHECK(!socket->closing);
    CHECK(!socket->sending);
    socket->sending = true;
    socket->iov = iov;
    socket->iov_count = count;
    if (socket->writable)
        loop_want_send(loop, socket);
}

static ssize_t send_some(struct loop_socket *socket)
{
    struct msghdr message = {.msg_iov = socket->iov, .msg_iovlen = (size_t)socket->iov_count};
    ssize_t n;
    if (unlikely(socket->layer != NULL))
        return socket->layer->send(socket->layer, socket->iov,
                                   socket->sending ? socket->iov_count : 0);
    do {
        n = sendmsg(socket->fd, &message, MSG_NOSIGNAL | MSG_DONTWAIT);
    } while (n < 0 && errno == EINTR);
    return n < 0 ? -errno : n;
}

/* One writev; what it could not take waits for the socket to become writable. */
static void do_send(struct loop *loop, struct loop_socket *socket)
{
    if (loop->ring != NULL && socket->ringed && socket->sending) {
        loop_ring_out(loop, socket);
        return;
    }
    ssize_t n = send_some(socket);
    if (n == -EAGAIN) {
        socket->writable = false;
        return;
    }
    if (!socket->sending) /* it was the layer's; what failed shows at the next receive */
        return;
    socket->sending = false;
    socket->ops->sent(socket, n);
}

void loop_submit(struct loop *loop)
{
    loop->looked = false; /* or what came since the last submit would wait for another turn */
    for (int round = 0; round < SUBMIT_ROUNDS && !list_empty(&loop->sends); round++) {
        struct list_head batch;
        struct list_node *node;
        list_init(&batch);
        list_splice_back(&batch, &loop->sends);
        while ((node = list_pop_front(&batch)) != NULL)
            do_send(loop, list_entry(node, struct loop_socket, send_link));
        if (loop->ring != NULL)
            loop_ring_look(loop, 0);
    }
}

void loop_socket_close(struct loop *loop, struct loop_socket *socket)
{
    CHECK(!socket->closing);
    socket->closing = true;
    socket->receiving = socket->sending = false;
    list_remove(&socket->send_link);
    loop_make_ready(loop, socket);
}

void loop_socket_end(struct loop_socket *socket)
{
    if (socket->layer != NULL)
        socket->layer->end(socket->layer);
    shutdown(socket->fd, SHUT_WR);
}

static ssize_t receive_now(const struct loop_socket *socket, void *data, size_t len)
{
    ssize_t n;
    do {
        n = recv(socket->fd, data, len, MSG_DONTWAIT);
    } while (n < 0 && errno == EINTR);
    return n < 0 ? -errno : n;
}

ssize_t loop_layer_receive(struct loop *loop, struct loop_socket *socket, void *data, size_t len)
{
    size_t had = socket->held > 0 ? loop_ring_take(loop, socket, data, len) : 0;
    if (had == len || (had > 0 && !socket->readable))
        return (ssize_t)had;
    ssize_t n = receive_now(socket, (uint8_t *)data + had, len - had);
    if (had == 0)
        return n;
    return (ssize_t)had + (n > 0 ? n : 0); /* the end, or what failed, is told again */
}

static ssize_t receive_some(struct loop *loop, struct loop_socket *socket, void *data, size_t len)
{
    if (unlikely(socket->layer != NULL))
        return socket->layer->receive(socket->layer, data, len);
    if (socket->held > 0)
        return (ssize_t)loop_ring_take(loop, socket, data, len);
    return receive_now(socket, data, len);
}

static void do_drain(struct loop *loop, struct loop_socket *socket)
{
    bool drained = socket->ops->drain(socket);
    if (socket->closing || !socket->receiving)
        return;
    socket->readable = !drained;
    if (!drained)
        loop_make_ready(loop, socket);
}

static void do_receive(struct loop *loop, struct loop_socket *socket)
{
    if (socket->ops->drain != NULL) {
        do_drain(loop, socket);
        return;
    }
    void *data = NULL;
    size_t len = 0;
    socket->receiving = false;
    socket->ops->space(socket, &data, &len);
    if (len == 0 || socket->closing)
        return;
    bool held = socket->held > 0 && socket->layer == NULL;
    ssize_t n = receive_some(loop, socket, data, len);
    if (n == -EAGAIN) {
        socket->readable = socket->ended;
        socket->receiving = true;
        if (loop->ring != NULL && !socket->readable)
            loop_ring_in(loop, socket);
        return;
    }
    /* A stream that gave less than asked for is empty, unless its end is known to follow. One that
     * gave all may have more, also in its layer. */
    if (n >= 0 && !held && !socket->ended)
        socket->readable = (size_t)n == len;
    socket->ops->received(socket, n);
}

static void socket_dispatch(struct loop *loop, struct loop_socket *socket)
{
    if (!socket->closing && socket->hung) {
        socket->hung = false;
        if (!socket->receiving) /* else the receive tells it, after what was sent before */
            socket->ops->hung_up(socket);
    }
    if (!socket->closing && socket->receiving && (socket->readable || socket->held > 0))
        do_receive(loop, socket);
    if (!socket->closing || !loop_ring_leave(loop, socket))
        return;
    list_remove(&socket->ready_link);
    if (socket->layer != NULL)
        socket->layer->free(socket->layer);
    socket->layer = NULL;
    if (socket->fd >= 0)
        close(socket->fd); /* leaves the epoll set by itself */
    socket->fd = -1;
    socket->ops->closed(socket);
}

/* --- listeners --- */

static void listener_retry(struct env_timer *timer)
{
    struct loop_listener *listener = container_of(timer, struct loop_listener, retry);
    listener->paused = false;
    if (!list_linked(&listener->ready_link))
        list_push_back(&listener->loop->listeners, &listener->ready_link);
}

int loop_listen(struct loop *loop, struct loop_listener *listener, int fd,
                void (*accepted)(struct loop_listener *, int), void *owner)
{
    *listener =
        (struct loop_listener){.accepted = accepted, .owner = owner, .fd = fd, .loop = loop};
    list_node_init(&listener->ready_link);
    listener->retry.fire = listener_retry;
    struct epoll_event event = {
        .events = EPOLLIN | EPOLLET,
        .data.ptr = (void *)((uintptr_t)listener | LISTENER_BIT),
    };
    return epoll_ctl(loop->epoll_fd, EPOLL_CTL_ADD, fd, &event) < 0 ? status_from_errno(errno) : 0;
}

void loop_unlisten(struct loop *loop, struct loop_listener *listener)
{
    loop_timer_cancel(loop, &listener->retry);
    list_remove(&listener->ready_link);
    if (listener->fd >= 0)
        epoll_ctl(loop->epoll_fd, EPOLL_CTL_DEL, listener->fd, NULL);
    listener->fd = -1;
}

/* Out of descriptors or memory: the connection stays queued, and to try again at once would spin.
 */
static void listener_pause(struct loop *loop, struct loop_listener *listener, int error)
{
    listener->paused = true;
    list_remove(&listener->ready_link);
    loop_timer(loop, &listener->retry, loop->now.mono_us + ACCEPT_PAUSE_US);
    listener->accepted(listener, -error);
}

static void listener_dispatch(struct loop *loop, struct loop_listener *listener)
{
    for (int i = 0; i < ACCEPTS_A_TURN; i++) {
        int fd = accept4(listener->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd >= 0) {
            listener->accepted(listener, fd);
            if (listener->fd < 0)
                return; /* unlistened by the callback */
        } else if (errno == EAGAIN || errno == EWOULDBLOCK) {
            list_remove(&listener->ready_link);
            return;
        } else if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
            listener_pause(loop, listener, errno);
            return;
        } /* else: that one connection broke; take the next */
    }
}

/* --- timers --- */

void loop_timer(struct loop *loop, struct env_timer *timer, uint64_t due_us)
{
    timer->due_us = due_us;
    timer->armed = true;
    heap_update(&loop->timers, &timer->node, due_us);
}

void loop_timer_cancel(struct loop *loop, struct env_timer *timer)
{
    timer->armed = false;
    heap_remove(&loop->timers, &timer->node);
}

/* Only those due by now: one that arms itself again runs in a later turn. */
void loop_fire_timers(struct loop *loop)
{
    uint64_t now_us = loop->now.mono_us;
    uint64_t sequence_end = loop->timers.sequence_next;
    for (;;) {
        struct heap_node *node = heap_top(&loop->timers);
        if (node == NULL || node->key > now_us || node->sequence >= sequence_end)
            return;
        heap_remove(&loop->timers, node);
        struct env_timer *timer = container_of(node, struct env_timer, node);
        timer->armed = false;
        timer->fire(timer);
    }
}

/* --- the turn --- */

bool loop_idle(const struct loop *loop)
{
    return list_empty(&loop->ready) && list_empty(&loop->sends) && list_empty(&loop->listeners);
}

static int wait_ms(const struct loop *loop, uint64_t timeout_us)
{
    const struct heap_node *top = heap_top(&loop->timers);
    if (!loop_idle(loop))
        return 0;
    if (top != NULL) {
        uint64_t until_us = top->key > loop->now.mono_us ? top->key - loop->now.mono_us : 0;
        timeout_us = until_us < timeout_us ? until_us : timeout_us;
    }
    uint64_t ms = timeout_us / 1000 + (timeout_us % 1000 != 0);
    return ms > WAIT_MS_MAX ? WAIT_MS_MAX : (int)ms;
}

void loop_event_note(struct loop *loop, const struct epoll_event *event)
{
    if (event->data.ptr == &wake_tag)
        return;
    if (event->data.ptr == &guest_tag) {
        loop->guest_called = true;
        return;
    }
    uintptr_t pointer = (uintptr_t)event->data.ptr;
    if (pointer & LISTENER_BIT) {
        struct loop_listener *listener = (struct loop_listener *)(pointer - LISTENER_BIT);
        if (!listener->paused && listener->fd >= 0 && !list_linked(&listener->ready_link))
            list_push_back(&loop->listeners, &listener->ready_link);
        return;
    }
    struct loop_socket *socket = event->data.ptr;
    if (event->events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR))
        socket->ended = socket->readable = true;
    if (event->events & EPOLLIN)
        socket->readable = true;
    if (event->events & (EPOLLHUP | EPOLLERR)) {
        socket->hung = true;
        loop_make_ready(loop, socket);
    }
    if (event->events & (EPOLLOUT | EPOLLHUP | EPOLLERR) && !socket->writable) {
        socket->writable = true;
        if (has_output(socket))
            loop_want_send(loop, socket);
    }
    if (socket->receiving && socket->readable && !socket->armed)
        loop_make_ready(loop, socket);
}

/* Until it is woken, or the time is over. */
static void sleep_hosted(struct loop *loop, int ms)
{
    struct pollfd woken = {.fd = loop->wake_fd, .events = POLLIN};
    uint64_t count;
    if (poll(&woken, 1, ms) > 0 && read(loop->wake_fd, &count, sizeof(count)) < 0)
        CHECK(errno == EAGAIN || errno == EINTR);
}

static int wait_shared(struct loop *loop, int ms)
{
    if (ms != 0) {
        bool hosted = loop->hosted;
        int n = 0;
        pthread_mutex_unlock(loop->lock);
        if (hosted)
            sleep_hosted(loop, ms);
        else
            n = epoll_wait(loop->epoll_fd, loop->events, EVENTS_A_TURN, ms);
        pthread_mutex_lock(loop->lock);
        if (!hosted)
            return n;
    }
    return epoll_wait(loop->epoll_fd, loop->events, EVENTS_A_TURN, 0);
}

static void events_note(struct loop *loop, const struct epoll_event *events, int n)
{
    loop_clock_update(loop);
    for (int i = 0; i < n; i++)
        loop_event_note(loop, &events[i]);
}

void loop_host(struct loop *host, struct loop *guest)
{
    struct epoll_event event = {.events = EPOLLIN | EPOLLET, .data.ptr = &guest_tag};
    pthread_mutex_lock(guest->lock);
    guest->hosted = epoll_ctl(host->epoll_fd, EPOLL_CTL_ADD, guest->epoll_fd, &event) == 0;
    if (guest->hosted) /* the host is not to be woken by it; a sleep under way ends with a timer */
        epoll_ctl(guest->epoll_fd, EPOLL_CTL_DEL, guest->wake_fd, NULL);
    pthread_mutex_unlock(guest->lock);
}

bool loop_guest_called(struct loop *host)
{
    bool called = host->guest_called;
    host->guest_called = false;
    return called;
}

bool loop_look(struct loop *guest)
{
    struct epoll_event events[EVENTS_A_LOOK]; /* its thread may be filling its own still */
    int n = epoll_wait(guest->epoll_fd, events, EVENTS_A_LOOK, 0);
    events_note(guest, events, n);
    return n < EVENTS_A_LOOK;
}

void loop_wait(struct loop *loop, uint64_t timeout_us, bool (*idle)(void *ctx), void *ctx)
{
    int ms = timeout_us == 0 ? 0 : wait_ms(loop, timeout_us);
    if (ms != 0) {
        atomic_store_explicit(&loop->asleep, true, memory_order_seq_cst);
        if (!idle(ctx))
            ms = 0;
    }
    if (loop->ring != NULL) {
        loop_ring_turn(loop, ms);
        atomic_store_explicit(&loop->asleep, false, memory_order_relaxed);
        return;
    }
    int n = loop->lock != NULL ? wait_shared(loop, ms)
                               : epoll_wait(loop->epoll_fd, loop->events, EVENTS_A_TURN, ms);
    atomic_store_explicit(&loop->asleep, false, memory_order_relaxed);
    events_note(loop, loop->events, n);
}

/* What becomes ready meanwhile waits for the next turn. */
void loop_dispatch(struct loop *loop)
{
    struct list_head batch;
    list_init(&batch);
    list_splice_back(&batch, &loop->listeners);
    struct list_node *node;
    while ((node = list_pop_front(&batch)) != NULL) {
        list_push_back(&loop->listeners, node);
        listener_dispatch(loop, list_entry(node, struct loop_listener, ready_link));
    }
    list_splice_back(&batch, &loop->ready);
    while ((node = list_pop_front(&batch)) != NULL)
        socket_dispatch(loop, list_entry(node, struct loop_socket, ready_link));
}
