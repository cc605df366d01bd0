/* TLS in the event loop, over real sockets: data arrives in both directions, plain connections are
 * served or refused, and stalled handshakes time out. Runs on epoll, and on io_uring if
 * available. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/prng.h"
#include "base/status.h"
#include "net/loop_probe.h"
#include "net/tls_port.h"
#include "support/certs.h"
#include "support/skip.h"
#include "tls/tls.h"

#define LONG_BYTES (3u << 20) /* larger than any socket buffer */
#define PLAIN_ONLY "no\r\n"

static struct certs certs;
static struct tls_context *server_context, *client_context;
static struct loop *loop;
static bool ring;
static struct tls_port port;
static unsigned told[TLS_ASIDE + 1];

/* --- work on "another thread" --- */

static struct work *waiting;

static void submit(struct work_queue *queue, struct work *work)
{
    assert_null(waiting);
    waiting = work;
}

static struct work_queue later = {submit};

static void work_now(void)
{
    struct work *work = waiting;
    waiting = NULL;
    if (work != NULL) {
        work->run(work);
        work->done(work);
    }
}

/* --- an echo server --- */

struct echo {
    struct loop_socket socket;
    uint8_t bytes[40000]; /* more than one record */
    struct iovec iov;
    size_t got, sent;
    ssize_t last;
    bool closed;
};

static struct echo echo;

static void on_space(struct loop_socket *socket, void **ret_data, size_t *ret_len)
{
    *ret_data = echo.bytes;
    *ret_len = sizeof(echo.bytes);
}

static void on_received(struct loop_socket *socket, ssize_t result)
{
    echo.last = result;
    if (result <= 0)
        return;
    echo.got += (size_t)result;
    echo.iov = (struct iovec){echo.bytes, (size_t)result};
    loop_send(loop, socket, &echo.iov, 1);
}

static void on_sent(struct loop_socket *socket, ssize_t result)
{
    assert_true(result > 0);
    echo.sent += (size_t)result;
    echo.iov.iov_base = (uint8_t *)echo.iov.iov_base + result;
    echo.iov.iov_len -= (size_t)result;
    if (echo.iov.iov_len > 0)
        loop_send(loop, socket, &echo.iov, 1);
    else
        loop_receive(loop, socket);
}

static void on_hung_up(struct loop_socket *socket)
{
}

static void on_closed(struct loop_socket *socket)
{
    echo.closed = true;
}

static const struct loop_socket_ops echo_ops = {.space = on_space,
                                                .received = on_received,
                                                .sent = on_sent,
                                                .hung_up = on_hung_up,
                                                .closed = on_closed};

static bool idle(void *ctx)
{
    return true;
}

static void turn(void)
{
    loop_wait(loop, 0, idle, NULL);
    loop_dispatch(loop);
    loop_submit(loop);
    work_now();
}

static void on_told(struct tls_port *p, const struct loop_socket *socket, enum tls_event event,
                    const char *why)
{
    told[event]++;
}

/* Sets up a connection, and returns the client's non-blocking socket. */
static int begin(struct work_queue *work, const char *refusal)
{
    int fds[2];
    memset(&echo, 0, sizeof(echo));
    memset(told, 0, sizeof(told));
    tls_port_init(&port, loop, work, on_told);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    assert_int_equal(loop_socket_add(loop, &echo.socket, fds[0], &echo_ops), 0);
    tls_port_accept(&port, &echo.socket, server_context, refusal);
    loop_receive(loop, &echo.socket);
    return fds[1];
}

static void end(int fd)
{
    loop_socket_close(loop, &echo.socket);
    for (int i = 0; i < 3 && !echo.closed; i++) /* the ring may have a receive to cancel */
        turn();
    assert_true(echo.closed);
    tls_port_free(&port);
    close(fd);
}

/* --- a client --- */

static void flush(int fd, struct tls *tls)
{
    struct slice out;
    while ((out = tls_output(tls)).len > 0) {
        ssize_t n = send(fd, out.data, out.len, MSG_NOSIGNAL);
        if (n < 0)
            return;
        tls_sent(tls, (size_t)n);
    }
}

static bool hear(int fd, struct tls *tls)
{
    static uint8_t bytes[20000];
    ssize_t n = recv(fd, bytes, sizeof(bytes), 0);
    if (n > 0) {
        tls_feed(tls, slice_make(bytes, (size_t)n));
        tls_keep(tls);
    }
    return n > 0;
}

static struct tls *shake(int fd)
{
    struct tls *tls = tls_create_client(client_context, "localhost");
    int st;
    while ((st = tls_handshake(tls)) == ST_AGAIN) {
        flush(fd, tls);
        do
            turn();
        while (!hear(fd, tls));
    }
    assert_int_equal(st, 0);
    flush(fd, tls);
    return tls;
}

static void echoes(struct work_queue *work)
{
    struct prng random = prng_make(3);
    MEM_AUTO uint8_t *text = mem_alloc(LONG_BYTES), *back = mem_alloc(LONG_BYTES);
    size_t said = 0, heard = 0, n;
    prng_fill(&random, text, LONG_BYTES);
    int fd = begin(work, PLAIN_ONLY);
    struct tls *tls = shake(fd);
    while (heard < LONG_BYTES) {
        struct iovec iov = {text + said, LONG_BYTES - said};
        if (said < LONG_BYTES && tls_output(tls).len == 0)
            said += (size_t)tls_write(tls, &iov, 1, 1 + prng_below(&random, 60000));
        flush(fd, tls);
        turn();
        while (tls_read(tls, back + heard, LONG_BYTES - heard, &n) == 0 &&
               (heard += n) < LONG_BYTES)
            ;
        if (heard < LONG_BYTES)
            hear(fd, tls);
    }
    assert_memory_equal(text, back, LONG_BYTES);
    assert_int_equal(echo.socket.ringed, ring);
    assert_int_equal(told[TLS_OPENED], 1);
    tls_end(tls);
    flush(fd, tls);
    for (int i = 0; i < 10 && echo.last != 0; i++)
        turn();
    assert_int_equal(echo.last, 0);
    tls_free(tls);
    end(fd);
    assert_int_equal(told[TLS_CLOSED], 1);
}

static void text_is_echoed(void **state)
{
    echoes(NULL);
    echoes(&later);
}

/* The client sends close_notify and waits for the server's, with the socket still open. */
static void ends_behind_text(void **state)
{
    struct iovec iov = {"hello", 5};
    int fd = begin(NULL, PLAIN_ONLY);
    struct tls *tls = shake(fd);
    assert_int_equal(tls_write(tls, &iov, 1, 5), 5);
    tls_end(tls);
    flush(fd, tls);
    for (int i = 0; i < 10 && (echo.got == 0 || echo.last != 0); i++)
        turn();
    assert_int_equal(echo.got, 5);
    assert_int_equal(echo.last, 0);
    tls_free(tls);
    end(fd);
}

static void plain_is_plain(void **state)
{
    char bytes[16];
    int fd = begin(NULL, NULL);
    assert_int_equal(send(fd, "hello", 5, 0), 5);
    turn();
    assert_null(echo.socket.layer);
    assert_int_equal(recv(fd, bytes, sizeof(bytes), 0), 5);
    assert_memory_equal(bytes, "hello", 5);
    end(fd);
}

static void plain_is_refused(void **state)
{
    char bytes[16];
    int fd = begin(NULL, PLAIN_ONLY);
    assert_int_equal(send(fd, "hello", 5, 0), 5);
    turn();
    assert_int_equal(echo.last, -EPROTO);
    assert_int_equal(recv(fd, bytes, sizeof(bytes), 0), strlen(PLAIN_ONLY));
    assert_int_equal(told[TLS_PLAIN], 1);
    end(fd);
}

static void garbage_fails(void **state)
{
    int fd = begin(&later, NULL);
    assert_int_equal(send(fd, "\x16garbage of some length", 23, 0), 23);
    for (int i = 0; i < 3; i++)
        turn();
    assert_int_equal(echo.last, -EPROTO);
    assert_int_equal(told[TLS_FAILED], 1);
    end(fd);
}

/* The owner may close the socket at any time, even while another thread runs the handshake. */
static void closed_at_work(void **state)
{
    int fd = begin(&later, NULL);
    assert_int_equal(send(fd, "\x16", 1, 0), 1);
    loop_wait(loop, 0, idle, NULL);
    loop_dispatch(loop);
    assert_non_null(waiting);
    loop_socket_close(loop, &echo.socket);
    loop_dispatch(loop);
    assert_true(echo.closed);
    work_now(); /* the sanitizer checks for leaks and double frees */
    tls_port_free(&port);
    close(fd);
}

static void silence_is_ended(void **state)
{
    int fd = begin(NULL, PLAIN_ONLY);
    tls_port_tick(&port);
    turn();
    assert_int_equal(echo.last, 0);
    assert_int_equal(port.shake_count, 1);
    port.shakes_max = 1;
    struct loop_socket other;
    int fds[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    assert_int_equal(loop_socket_add(loop, &other, fds[0], &echo_ops), 0);
    tls_port_accept(&port, &other, server_context, PLAIN_ONLY);
    turn();
    assert_int_equal(echo.last, -ETIMEDOUT);
    assert_int_equal(told[TLS_LATE], 1);
    loop_socket_close(loop, &other);
    close(fds[1]);
    end(fd);
}

static int setup(void **state)
{
    char error[TLS_ERROR_BYTES];
    certs_make(&certs);
    struct tls_options server = {.role = TLS_FOR_CLIENTS,
                                 .cert_file = certs_path(&certs, "node.pem"),
                                 .key_file = "",
                                 .ca_file = ""};
    struct tls_options client = {.role = TLS_AS_CLIENT,
                                 .cert_file = "",
                                 .key_file = "",
                                 .ca_file = certs_path(&certs, "ca.pem"),
                                 .ask = TLS_ASK_YES};
    assert_int_equal(tls_context_load(&server, &server_context, error), 0);
    assert_int_equal(tls_context_load(&client, &client_context, error), 0);
    return loop_create(&loop);
}

static int setup_ring(void **state)
{
    ring = true;
    return setup(state) == 0 ? loop_use_ring(loop) : -1;
}

static int teardown(void **state)
{
    loop_leave_ring(loop);
    loop_free(loop);
    tls_context_unref(server_context);
    tls_context_unref(client_context);
    certs_remove(&certs);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(text_is_echoed),   cmocka_unit_test(ends_behind_text),
        cmocka_unit_test(plain_is_plain),   cmocka_unit_test(plain_is_refused),
        cmocka_unit_test(garbage_fails),    cmocka_unit_test(closed_at_work),
        cmocka_unit_test(silence_is_ended),
    };
    char why[LOOP_PROBE_BYTES];
    int st = loop_probe(why);
    int failed = cmocka_run_group_tests(tests, setup, teardown);
    if (st != 0)
        return failed + skip_group(tests, ARRAY_SIZE(tests), "no io_uring here", why);
    return failed + cmocka_run_group_tests(tests, setup_ring, teardown);
}
