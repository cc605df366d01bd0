/* The event loop on io_uring. test_loop.c covers what it shares with epoll. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/check.h"
#include "net/loop.h"
#include "net/loop_probe.h"
#include "support/skip.h"

#define MANY      700 /* more than the ring has buffers */
#define BIG_BYTES (3u << 20)
#define TURNS_MAX 100000
#define WAIT_US   100000
#define HANG_US   60000000 /* a wait of this length has missed its wake-up */

static struct loop *loop;

struct peer {
    struct loop_socket socket;
    int other; /* the test's end */
    char *data;
    size_t space, received;
    ssize_t last_received, last_sent;
    unsigned received_calls, sent_calls, closed_calls, hung_calls;
    bool again;
};

static struct peer peers[MANY];
static char big[BIG_BYTES], got[BIG_BYTES];

static bool idle(void *ctx)
{
    return true;
}

static void turn(void)
{
    loop_wait(loop, WAIT_US, idle, NULL);
    loop_dispatch(loop);
    loop_fire_timers(loop);
    loop_submit(loop);
}

#define UNTIL(condition)                                           \
    do {                                                           \
        for (unsigned n = 0; !(condition) && n < TURNS_MAX; n++) { \
            turn();                                                \
        }                                                          \
        assert_true(condition);                                    \
    } while (0)

static void on_space(struct loop_socket *socket, void **ret_data, size_t *ret_len)
{
    struct peer *p = container_of(socket, struct peer, socket);
    *ret_data = p->data + p->received;
    *ret_len = p->space;
}

static void on_received(struct loop_socket *socket, ssize_t result)
{
    struct peer *p = container_of(socket, struct peer, socket);
    p->received_calls++;
    p->last_received = result;
    p->received += result > 0 ? (size_t)result : 0;
    if (p->again && result > 0)
        loop_receive(loop, socket);
}

static void on_sent(struct loop_socket *socket, ssize_t result)
{
    struct peer *p = container_of(socket, struct peer, socket);
    p->sent_calls++;
    p->last_sent = result;
}

static void on_hung_up(struct loop_socket *socket)
{
    container_of(socket, struct peer, socket)->hung_calls++;
}

static void on_closed(struct loop_socket *socket)
{
    container_of(socket, struct peer, socket)->closed_calls++;
}

static const struct loop_socket_ops ops = {on_space, on_received, NULL,
                                           on_sent,  on_hung_up,  on_closed};

static void peer_open(struct peer *p, char *data, size_t space)
{
    int fds[2];
    *p = (struct peer){.data = data, .space = space};
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    p->other = fds[1];
    assert_int_equal(loop_socket_add(loop, &p->socket, fds[0], &ops), 0);
    loop_receive(loop, &p->socket);
    turn(); /* no data yet, so the receive is armed in the ring */
    assert_true(p->socket.armed);
}

static void peer_close(struct peer *p)
{
    loop_socket_close(loop, &p->socket);
    assert_int_equal(p->closed_calls, 0);
    UNTIL(p->closed_calls == 1);
    close(p->other);
}

static int setup(void **state)
{
    for (size_t i = 0; i < BIG_BYTES; i++)
        big[i] = (char)(i * 2654435761u >> 13);
    return loop_create(&loop) == 0 && loop_use_ring(loop) == 0 ? 0 : -1;
}

static int teardown(void **state)
{
    loop_leave_ring(loop);
    loop_free(loop);
    return 0;
}

/* One turn reads from all ready clients, so that one log sync covers them all. */
static void test_one_turn_takes_all_that_came(void **state)
{
    const unsigned count = 300;
    for (unsigned i = 0; i < count; i++)
        peer_open(&peers[i], got + i, 1);
    for (unsigned i = 0; i < count; i++)
        assert_int_equal(write(peers[i].other, "x", 1), 1);
    turn();
    for (unsigned i = 0; i < count; i++)
        assert_int_equal(peers[i].received, 1);
    for (unsigned i = 0; i < count; i++)
        peer_close(&peers[i]);
}

static void test_requests(void **state)
{
    struct peer *p = &peers[0];
    struct iovec iov[2] = {{"wor", 3}, {"ld", 2}};
    char reply[8];
    peer_open(p, got, 64);
    for (unsigned i = 1; i <= 1000; i++) {
        p->received = 0;
        assert_int_equal(write(p->other, "hello", 5), 5);
        UNTIL(p->received_calls == i);
        assert_int_equal(p->last_received, 5);
        loop_send(loop, &p->socket, iov, 1 + (int)(i % 2));
        assert_int_equal(p->sent_calls, i - 1); /* the callback never runs inside loop_send() */
        loop_receive(loop, &p->socket);
        UNTIL(p->sent_calls == i);
        assert_int_equal(read(p->other, reply, sizeof(reply)), i % 2 ? 5 : 3);
    }
    peer_close(p);
}

/* Data larger than the ring's buffers, read in small pieces, arrives complete and in order. */
static void test_much(void **state)
{
    static const size_t spaces[] = {100, 5000, 8192, 100000};
    for (unsigned i = 0; i < ARRAY_SIZE(spaces); i++) {
        struct peer *p = &peers[0];
        size_t sent = 0, want = spaces[i] * 30 + 17;
        memset(got, 0, sizeof(got));
        peer_open(p, got, spaces[i]);
        p->again = true;
        for (unsigned n = 0; p->received < want && n < TURNS_MAX; n++) {
            size_t piece = want - sent < 70001 ? want - sent : 70001;
            ssize_t wrote = piece > 0 ? write(p->other, big + sent, piece) : 0;
            sent += wrote > 0 ? (size_t)wrote : 0;
            turn();
        }
        assert_int_equal(p->received, want);
        assert_memory_equal(got, big, want);
        peer_close(p);
    }
}

/* Backpressure: data that the owner has not asked for stays in the socket, except for one
 * buffer. */
static void test_nothing_is_taken_unasked(void **state)
{
    struct peer *p = &peers[0];
    size_t sent = 0, more = 0;
    peer_open(p, got, 10);
    for (unsigned n = 0; n < 100; n++) {
        ssize_t wrote = write(p->other, big, 65536);
        sent += wrote > 0 ? (size_t)wrote : 0;
        loop_wait(loop, 0, idle, NULL);
        loop_dispatch(loop);
    }
    assert_int_equal(p->received, 10);
    for (unsigned n = 0; n < 100; n++) {
        ssize_t wrote = write(p->other, big, 65536);
        more += wrote > 0 ? (size_t)wrote : 0;
    }
    assert_int_equal(more, 0);
    assert_true(sent > 0 && sent < 1u << 20);
    peer_close(p);
}

/* More sockets have data at once than the ring has buffers. */
static void test_buffers_run_out(void **state)
{
    static char places[MANY][16];
    for (unsigned i = 0; i < MANY; i++)
        peer_open(&peers[i], places[i], 16);
    for (unsigned round = 1; round <= 3; round++) {
        for (unsigned i = 0; i < MANY; i++)
            assert_int_equal(write(peers[i].other, "abc", 3), 3);
        for (unsigned i = 0; i < MANY; i++)
            UNTIL(peers[i].received_calls == round);
        for (unsigned i = 0; i < MANY; i++) {
            assert_int_equal(peers[i].last_received, 3);
            assert_memory_equal(places[i] + peers[i].received - 3, "abc", 3);
            loop_receive(loop, &peers[i].socket);
        }
    }
    for (unsigned i = 0; i < MANY; i++)
        peer_close(&peers[i]);
}

/* Stalled owners hold all buffers. Another socket is still served, without busy waiting. */
static void test_buffers_are_held(void **state)
{
    static char places[MANY][4];
    struct peer late;
    int fds[2];
    for (unsigned i = 0; i < MANY; i++)
        peer_open(&peers[i], places[i], 1);
    for (unsigned i = 0; i < MANY; i++)
        assert_int_equal(write(peers[i].other, "abc", 3), 3);
    for (unsigned i = 0; i < MANY; i++)
        UNTIL(peers[i].received_calls == 1);
    late = (struct peer){.data = got, .space = 10};
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    assert_int_equal(loop_socket_add(loop, &late.socket, fds[0], &ops), 0);
    loop_receive(loop, &late.socket);
    turn();
    turn();
    uint64_t before_us = loop_now(loop).mono_us;
    for (unsigned i = 0; i < 3; i++)
        turn();
    assert_true(loop_now(loop).mono_us - before_us >= 2 * WAIT_US);
    assert_int_equal(write(fds[1], "abc", 3), 3);
    UNTIL(late.received_calls == 1);
    assert_int_equal(late.last_received, 3);
    late.other = fds[1];
    peer_close(&late);
    for (unsigned i = 0; i < MANY; i++)
        peer_close(&peers[i]);
}

static void test_send_waits_for_the_reader(void **state)
{
    struct peer *p = &peers[0];
    size_t sent = 0, read_bytes = 0;
    peer_open(p, got, 10);
    for (unsigned calls = 0; sent < BIG_BYTES; calls++) {
        struct iovec iov = {big + sent, BIG_BYTES - sent};
        loop_send(loop, &p->socket, &iov, 1);
        while (p->sent_calls == calls) {
            loop_submit(loop);
            loop_wait(loop, 0, idle, NULL);
            loop_dispatch(loop);
            ssize_t n = read(p->other, got + read_bytes, 65536);
            read_bytes += n > 0 ? (size_t)n : 0;
        }
        assert_true(p->last_sent > 0);
        sent += (size_t)p->last_sent;
    }
    while (read_bytes < BIG_BYTES) {
        ssize_t n = read(p->other, got + read_bytes, BIG_BYTES - read_bytes);
        assert_true(n > 0);
        read_bytes += (size_t)n;
    }
    assert_memory_equal(got, big, BIG_BYTES);
    peer_close(p);
}

static void test_ends(void **state)
{
    struct peer *p = &peers[0];
    struct iovec iov = {"x", 1};
    peer_open(p, got, 10); /* EOF with a receive pending */
    assert_int_equal(write(p->other, "abc", 3), 3);
    shutdown(p->other, SHUT_WR);
    p->again = true;
    UNTIL(p->received_calls == 2);
    assert_int_equal(p->received, 3);
    assert_int_equal(p->last_received, 0);
    peer_close(p);

    peer_open(p, got, 10); /* hangup with no receive pending */
    assert_int_equal(write(p->other, "abc", 3), 3);
    UNTIL(p->received_calls == 1);
    close(p->other);
    UNTIL(p->hung_calls == 1);
    loop_send(loop, &p->socket, &iov, 1);
    UNTIL(p->sent_calls == 1);
    assert_int_equal(p->last_sent, -EPIPE);
    p->other = -1;
    peer_close(p);
}

/* No I/O callback follows a close, even with a receive or send in flight, or with unread bytes. */
static void test_nothing_after_close(void **state)
{
    struct peer *p = &peers[0];
    struct iovec iov = {big, BIG_BYTES};
    for (unsigned how = 0; how < 3; how++) {
        peer_open(p, got, 1);
        assert_int_equal(write(p->other, "late", 4), 4);
        if (how > 0)
            UNTIL(p->received_calls == 1);
        if (how > 1)
            loop_send(loop, &p->socket, &iov, 1);
        loop_submit(loop);
        unsigned sent = p->sent_calls;
        peer_close(p);
        turn();
        assert_int_equal(p->received_calls, how > 0);
        assert_int_equal(p->sent_calls, sent);
        assert_int_equal(p->closed_calls, 1);
    }
}

/* Sockets can be closed after the loop's thread has left the ring. */
static void test_close_without_the_ring(void **state)
{
    peer_open(&peers[0], got, 10);
    peer_open(&peers[1], got, 1);
    assert_int_equal(write(peers[1].other, "abc", 3), 3);
    UNTIL(peers[1].received_calls == 1);
    loop_leave_ring(loop);
    for (unsigned i = 0; i < 2; i++) {
        loop_socket_close(loop, &peers[i].socket);
        loop_dispatch(loop);
        assert_int_equal(peers[i].closed_calls, 1);
        close(peers[i].other);
    }
}

static atomic_bool sleeps;

/* The loop calls this just before it sleeps. An earlier wake-up has no effect, by design. */
static bool idle_and_tell(void *ctx)
{
    atomic_store(&sleeps, true);
    return true;
}

static void *wake(void *arg)
{
    while (!atomic_load(&sleeps))
        usleep(1000);
    usleep(20000);
    loop_wake(loop);
    return NULL;
}

static void test_wake(void **state)
{
    for (unsigned i = 0; i < 5; i++) {
        pthread_t other;
        atomic_store(&sleeps, false);
        turn();
        assert_int_equal(pthread_create(&other, NULL, wake, NULL), 0);
        uint64_t before_us = loop_now(loop).mono_us;
        loop_wait(loop, 2 * HANG_US, idle_and_tell, NULL);
        assert_true(loop_now(loop).mono_us - before_us < HANG_US);
        pthread_join(other, NULL);
    }
}

int main(void)
{
    char why[LOOP_PROBE_BYTES];
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_requests, setup, teardown),
        cmocka_unit_test_setup_teardown(test_one_turn_takes_all_that_came, setup, teardown),
        cmocka_unit_test_setup_teardown(test_much, setup, teardown),
        cmocka_unit_test_setup_teardown(test_nothing_is_taken_unasked, setup, teardown),
        cmocka_unit_test_setup_teardown(test_buffers_run_out, setup, teardown),
        cmocka_unit_test_setup_teardown(test_buffers_are_held, setup, teardown),
        cmocka_unit_test_setup_teardown(test_send_waits_for_the_reader, setup, teardown),
        cmocka_unit_test_setup_teardown(test_ends, setup, teardown),
        cmocka_unit_test_setup_teardown(test_nothing_after_close, setup, teardown),
        cmocka_unit_test_setup_teardown(test_close_without_the_ring, setup, teardown),
        cmocka_unit_test_setup_teardown(test_wake, setup, teardown),
    };
    if (loop_probe(why) != 0)
        return skip_group(tests, ARRAY_SIZE(tests), "no io_uring here", why);
    /* MANY socket pairs exceed the usual soft limit of 1,024 descriptors. */
    struct rlimit files;
    CHECK(getrlimit(RLIMIT_NOFILE, &files) == 0);
    files.rlim_cur = files.rlim_max;
    CHECK(setrlimit(RLIMIT_NOFILE, &files) == 0);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
