/* Listening sockets: shared among the threads of one server, with nobody else, and from the first
 * moment on for good. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/status.h"
#include "net/listener.h"

#define COPIES 2

static struct listener_set set;

static int listener(unsigned port, char error[LISTENER_ERROR_BYTES])
{
    return listener_open("127.0.0.1", port, 16, COPIES, "--port", &set, error);
}

static unsigned free_port(void)
{
    char error[LISTENER_ERROR_BYTES];
    assert_int_equal(listener(0, error), 0);
    unsigned port = set.port;
    listener_close(&set);
    return port;
}

static void test_port_taken(void **state)
{
    char error[LISTENER_ERROR_BYTES] = "";
    assert_int_equal(listener(0, error), 0);
    assert_int_equal(set.count, COPIES);
    struct listener_set first = set;
    assert_int_equal(listener(first.port, error), ST_EXISTS);
    assert_non_null(strstr(error, "is another server running? Choose another port with --port"));
    listener_close(&first);
    assert_int_equal(listener(first.port, error), 0);
    listener_close(&set);
}

/* Two lines of /etc/hosts for one name give the same address twice, as `localhost 127.0.0.1` do. */
static void test_same_address(void **state)
{
    static const struct {
        const char *addresses;
        unsigned count;
    } lists[] = {{"127.0.0.1 127.0.0.1", 1},
                 {"127.0.0.1,127.0.0.2,127.0.0.1", 2},
                 {"0.0.0.0 127.0.0.1", 1},
                 {"127.0.0.1 127.0.0.2 0.0.0.0", 1},
                 {"127.0.0.1 -127.0.0.1", 1}};
    for (unsigned i = 0; i < sizeof(lists) / sizeof(lists[0]); i++)
        for (unsigned chosen = 0; chosen < 2; chosen++) {
            char error[LISTENER_ERROR_BYTES] = "";
            unsigned port = chosen ? free_port() : 0;
            int st = listener_open(lists[i].addresses, port, 16, COPIES, "--port", &set, error);
            if (st != 0)
                fail_msg("%s: %s", lists[i].addresses, error);
            assert_int_equal(set.count, lists[i].count * COPIES);
            listener_close(&set);
        }
}

/* What `torc -h` takes on this machine. */
static void test_host(void **state)
{
    static const struct {
        const char *addresses, *host;
    } lists[] = {{"0.0.0.0", "localhost"},
                 {"127.0.0.2 127.0.0.1", "localhost"},
                 {"127.0.0.2 127.0.0.3", "127.0.0.2"}};
    for (unsigned i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
        char error[LISTENER_ERROR_BYTES];
        assert_int_equal(listener_open(lists[i].addresses, 0, 16, COPIES, "--port", &set, error),
                         0);
        assert_string_equal(set.host, lists[i].host);
        listener_close(&set);
    }
}

/* --- a client that waits for the server to start --- */

struct waiting_client {
    unsigned port;
    _Atomic bool refused;
    int fd, error; /* of the first answer that was no refusal */
};

/* From an address of its own: from the server's, it might meet its own port and connect to itself.
 */
static void *client_run(void *arg)
{
    struct waiting_client *c = arg;
    struct sockaddr_in from = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(0x7f000002)};
    struct sockaddr_in to = {.sin_family = AF_INET,
                             .sin_port = htons((uint16_t)c->port),
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    for (;;) {
        c->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
        bind(c->fd, (struct sockaddr *)&from, sizeof(from));
        c->error = connect(c->fd, (struct sockaddr *)&to, sizeof(to)) < 0 ? errno : 0;
        if (c->error != ECONNREFUSED)
            return NULL;
        close(c->fd);
        c->refused = true;
    }
}

/* Whoever gets through while the server opens its sockets is not cut off again. */
static void test_waiting_client(void **state)
{
    for (int round = 0; round < 200; round++) {
        char error[LISTENER_ERROR_BYTES];
        struct waiting_client c = {.port = free_port()};
        pthread_t thread;
        assert_int_equal(pthread_create(&thread, NULL, client_run, &c), 0);
        while (!c.refused)
            sched_yield();
        assert_int_equal(listener(c.port, error), 0);
        pthread_join(thread, NULL);
        assert_int_equal(c.error, 0);
        struct pollfd poll_fd = {.fd = c.fd, .events = POLLIN};
        assert_int_equal(poll(&poll_fd, 1, 0), 0);
        close(c.fd);
        listener_close(&set);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_port_taken),
        cmocka_unit_test(test_same_address),
        cmocka_unit_test(test_host),
        cmocka_unit_test(test_waiting_client),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
