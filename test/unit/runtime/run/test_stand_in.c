#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "command/stranded.h"
#include "net/os.h"
#include "run/shard/stand_in.h"

#define TURNS 3 /* enough for the requests in these tests */

static const char *password; /* NULL: none is needed */
static bool several_users;
static int given_back;   /* the descriptor that was handed back; -1: none */
static uint8_t protocol; /* that connection's RESP version */
static char input[200];  /* that connection's unprocessed input */

static bool needs_password(void *ctx)
{
    return password != NULL;
}

static bool knows_users(void *ctx)
{
    return !several_users;
}

static bool matches(void *ctx, struct slice given)
{
    return password == NULL || slice_equal(given, slice_str(password));
}

static void give_back(void *ctx, int fd, const struct conn_talk *talk)
{
    assert_int_equal(given_back, -1);
    given_back = fd;
    protocol = talk->protocol;
    snprintf(input, sizeof(input), "%.*s", (int)talk->input.len, (const char *)talk->input.data);
}

static bool clustered(void *ctx)
{
    return true;
}

static enum config_tls need;

static enum config_tls tls(void *ctx)
{
    return need;
}

static const char *version(void *ctx)
{
    return "7.0.15";
}

static const struct stand_in_handlers handlers = {needs_password, knows_users, matches,  clustered,
                                                  version,        tls,         give_back};

static int setup(void **state)
{
    password = NULL;
    several_users = false;
    given_back = -1;
    *state = stand_in_create(&handlers, NULL);
    return 0;
}

static int teardown(void **state)
{
    stand_in_free(*state);
    return 0;
}

static int client_new(struct stand_in *s)
{
    int fds[2];
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    stand_in_take(s, fds[1], false);
    return fds[0];
}

/* Sends `text`, and returns what arrives within TURNS turns. EOF shows as "(closed)". */
static const char *talk(struct stand_in *s, int fd, const char *text, bool certain)
{
    static char reply[4096];
    size_t len = 0;
    ssize_t n;
    assert_int_equal(send(fd, text, strlen(text), MSG_NOSIGNAL), strlen(text));
    for (int i = 0; i < TURNS; i++)
        stand_in_turn(s, 7001, certain, 0);
    while ((n = recv(fd, reply + len, sizeof(reply) - 20 - len, 0)) > 0)
        len += (size_t)n;
    strcpy(reply + len, n == 0 ? "(closed)" : "");
    return reply;
}

#define DOWN                                                                                \
    "-CLUSTERDOWN the disk of this node has not answered for 8 s: nothing is served here; " \
    "CLUSTERDOWN "                                                                          \
    "sends clients to other nodes\r\n"

static void test_commands_that_are_answered(void **state)
{
    int fd = client_new(*state);
    assert_string_equal(talk(*state, fd, "PING\r\n", true), "+PONG\r\n");
    assert_non_null(strstr(talk(*state, fd, "*2\r\n$5\r\nHELLO\r\n$1\r\n3\r\n", true), "%7\r\n"));
    assert_string_equal(talk(*state, fd, "CLUSTER STATUS\r\nSET k v\r\n", true), DOWN DOWN);
    assert_non_null(strstr(talk(*state, fd, "INFO\r\n", true), "disk_hung:1\r\n"));
    assert_string_equal(talk(*state, fd, "QUIT\r\n", true), "+OK\r\n(closed)");
    close(fd);
}

/* The commands that client libraries send and check when they connect. */
static void test_what_clients_need_to_connect(void **state)
{
    int fd = client_new(*state);
    assert_string_equal(talk(*state, fd, "HELLO 2\r\n", true),
                        "*14\r\n$6\r\nserver\r\n$5\r\nredis\r\n$7\r\nversion\r\n$6\r\n7.0.15\r\n"
                        "$5\r\nproto\r\n:2\r\n$2\r\nid\r\n:281474976710656\r\n$4\r\nmode\r\n"
                        "$7\r\ncluster\r\n$4\r\nrole\r\n$6\r\nmaster\r\n$7\r\nmodules\r\n*0\r\n");
    const char *info = talk(*state, fd, "INFO\r\n", true);
    assert_non_null(strstr(info, "\r\ncluster_enabled:1\r\n"));
    assert_non_null(strstr(info, "\r\nloading:0\r\n"));
    assert_string_equal(
        talk(*state, fd, "CLIENT SETINFO LIB-NAME x\r\nCLIENT SETNAME x\r\nSELECT 0\r\n", true),
        "+OK\r\n+OK\r\n+OK\r\n");
    assert_string_equal(talk(*state, fd, "CLUSTER SLOTS\r\nCLIENT LIST\r\n", true), DOWN DOWN);
    stand_in_end(*state);
    assert_true(given_back >= 0);
    close(given_back);
    close(fd);
}

/* A SELECT can't be handed over to a shard's thread, so that connection is closed instead. */
static void test_another_database(void **state)
{
    char byte;
    int fd = client_new(*state);
    assert_string_equal(talk(*state, fd, "SELECT 3\r\n", true), "+OK\r\n");
    stand_in_end(*state);
    assert_int_equal(given_back, -1);
    assert_int_equal(recv(fd, &byte, 1, 0), 0);
    close(fd);
    fd = client_new(*state);
    assert_string_equal(talk(*state, fd, "SELECT 3\r\n", false),
                        ""); /* the disk may just be slow */
    stand_in_end(*state);
    assert_string_equal(input, "*2\r\n$6\r\nSELECT\r\n$1\r\n3\r\n");
    close(given_back);
    close(fd);
}

static void test_the_password_is_asked_for(void **state)
{
    password = "secret";
    int fd = client_new(*state);
    assert_string_equal(talk(*state, fd, "CLUSTER STATUS\r\n", true),
                        "-NOAUTH Authentication required.\r\n");
    assert_memory_equal(talk(*state, fd, "HELLO 3\r\n", true), "-NOAUTH", 7);
    assert_memory_equal(talk(*state, fd, "AUTH wrong\r\n", true), "-WRONGPASS", 10);
    assert_memory_equal(talk(*state, fd, "HELLO 3 AUTH other secret\r\n", true), "-WRONGPASS", 10);
    assert_string_equal(talk(*state, fd, "AUTH secret\r\n", true), "+OK\r\n");
    assert_string_equal(talk(*state, fd, "CLUSTER STATUS\r\n", true), DOWN);
    close(fd);
    fd = client_new(*state);
    assert_memory_equal(talk(*state, fd, "HELLO 3 AUTH default secret\r\n", true), "%7\r\n", 4);
    close(fd);
}

/* Until the disk is known to hang, all commands wait except health queries. */
static void test_commands_wait_for_certainty(void **state)
{
    int fd = client_new(*state);
    assert_string_equal(talk(*state, fd, "PING\r\nGET k\r\nCLUSTER STATUS\r\n", false),
                        "+PONG\r\n");
    assert_string_equal(talk(*state, fd, "", true), DOWN DOWN);
    close(fd);
}

/* A connection is handed back with its protocol version and its pending input. */
static void test_back_with_what_waits(void **state)
{
    int fd = client_new(*state);
    assert_memory_equal(talk(*state, fd, "HELLO 3\r\nSET k \"a b\"\r\nGET k\r\nGE", false),
                        "%7\r\n", 4);
    stand_in_end(*state);
    assert_true(given_back >= 0);
    assert_int_equal(protocol, 3);
    assert_string_equal(input, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$3\r\na b\r\nGET k\r\nGE");
    assert_int_equal(send(fd, "T k\r\n", 5, 0), 5); /* goes to the new owner */
    assert_int_equal(recv(given_back, input, sizeof(input), 0), 5);
    close(given_back);
    close(fd);
}

static void test_half_a_command_is_tried_again(void **state)
{
    int fd = client_new(*state);
    assert_string_equal(talk(*state, fd, "*3\r\n$3\r\nSET\r\n$1\r\n", false), "");
    stand_in_end(*state);
    char reply[200] = "";
    assert_true(recv(fd, reply, sizeof(reply) - 1, 0) > 0);
    assert_memory_equal(reply, "-TRYAGAIN", 9);
    assert_int_equal(recv(fd, reply, sizeof(reply), 0), 0);
    assert_int_equal(given_back, -1);
    close(fd);
}

static void test_limits(void **state)
{
    static char line[2 * STAND_IN_REQUEST_BYTES];
    int fds[STAND_IN_CLIENTS_MAX + 1];
    for (int i = 0; i <= STAND_IN_CLIENTS_MAX; i++)
        fds[i] = client_new(*state);
    assert_int_equal(recv(fds[0], line, 1, 0), 0); /* the oldest client was evicted */
    assert_string_equal(talk(*state, fds[1], "PING\r\n", true), "+PONG\r\n");
    snprintf(line, sizeof(line), "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$%u\r\n",
             STAND_IN_REQUEST_BYTES + 1);
    assert_string_equal(talk(*state, fds[1], line, true), DOWN "(closed)");
    for (int i = 0; i <= STAND_IN_CLIENTS_MAX; i++)
        close(fds[i]);
}

/* A client that reads no replies, sends QUIT, and keeps sending. */
static void test_more_after_the_end(void **state)
{
    static char many[20 * 200];
    int fds[2], least = 1;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    assert_int_equal(setsockopt(fds[1], SOL_SOCKET, SO_SNDBUF, &least, sizeof(least)), 0);
    stand_in_take(*state, fds[1], false);
    for (unsigned i = 0; i < 200; i++)
        strcat(many, "INFO\r\n");
    strcat(many, "QUIT\r\n");
    assert_int_equal(send(fds[0], many, strlen(many), 0), strlen(many));
    stand_in_turn(*state, 7001, true, 0);
    for (int i = 0; i < TURNS; i++) {
        assert_int_equal(send(fds[0], "PING\r\n", 6, MSG_NOSIGNAL), 6);
        stand_in_turn(*state, 7001, true, 0);
    }
    close(fds[0]);
}

/* The stand-in does not serve TLS. Such a client waits, and is handed back untouched or closed. */
static void test_tls_waits(void **state)
{
    char byte;
    need = TLS_REQUIRED;
    int fd = client_new(*state);
    assert_string_equal(talk(*state, fd, "\x16\x03\x01", false), "");
    stand_in_end(*state);
    assert_true(given_back >= 0);
    assert_int_equal(protocol, 0);
    assert_int_equal(recv(given_back, &byte, 1, 0), 1);
    assert_int_equal(byte, 0x16);
    close(given_back);
    close(fd);
    given_back = -1;
    fd = client_new(*state); /* sends nothing, so its protocol is unknown */
    stand_in_turn(*state, 7001, false, 0);
    protocol = 9;
    stand_in_end(*state);
    assert_int_equal(protocol, 0);
    close(given_back);
    close(fd);
    fd = client_new(*state);
    assert_string_equal(talk(*state, fd, "\x16", true), "");
    assert_int_equal(recv(fd, &byte, 1, 0), 0);
    close(fd);
    fd = client_new(*state);
    assert_string_equal(talk(*state, fd, "PING\r\n", true),
                        "-ERR this port takes TLS only\r\n(closed)");
    close(fd);
    need = TLS_OFF;
}

static void test_unix_socket_needs_no_tls(void **state)
{
    int fds[2];
    need = TLS_REQUIRED;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    stand_in_take(*state, fds[1], true);
    assert_string_equal(talk(*state, fds[0], "PING\r\n", true), "+PONG\r\n");
    close(fds[0]);
    need = TLS_OFF;
}

static void test_refused_clients_are_closed(void **state)
{
    uint64_t since_us = os_mono_us();
    int refused = client_new(*state), admin = client_new(*state);
    assert_string_equal(talk(*state, refused, "GET k\r\n", true), DOWN);
    assert_string_equal(talk(*state, admin, "STATUS\r\n", true), DOWN);
    stand_in_close_refused(*state, since_us, since_us + STRANDED_GRACE_US - 1);
    assert_string_equal(talk(*state, refused, "", true), "");
    stand_in_close_refused(*state, since_us, os_mono_us() + STRANDED_GRACE_US_MAX);
    assert_string_equal(talk(*state, refused, "", true), "(closed)");
    assert_string_equal(talk(*state, admin, "PING\r\n", true), "+PONG\r\n");
    close(refused);
    close(admin);
}

static void test_subscribers_are_closed_instead_of_refused(void **state)
{
    int fd = client_new(*state);
    stand_in_close_refused(*state, 0, os_mono_us());
    assert_string_equal(talk(*state, fd, "SUBSCRIBE news\r\n", true), DOWN);
    stand_in_close_refused(*state, os_mono_us(), os_mono_us());
    close(fd);
    fd = client_new(*state);
    assert_string_equal(talk(*state, fd, "PSUBSCRIBE news:*\r\n", true), "(closed)");
    close(fd);
    password = "secret";
    fd = client_new(*state);
    assert_memory_equal(talk(*state, fd, "SUBSCRIBE news\r\n", true), "-NOAUTH", 7);
    several_users = true; /* so no login can be checked */
    assert_string_equal(talk(*state, fd, "AUTH app x\r\nSUBSCRIBE news\r\n", true),
                        DOWN "(closed)");
    close(fd);
}

static void test_etcd_port(void **state)
{
    int fds[3][2];
    for (int i = 0; i < 3; i++) {
        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds[i]), 0);
        stand_in_take_etcd(*state, fds[i][1]);
    }
    const char *reply = talk(*state, fds[0][0], "GET /health HTTP/1.1\r\n\r\n", true);
    assert_ptr_equal(strstr(reply, "HTTP/1.1 503 "), reply);
    assert_non_null(strstr(reply, "\r\n\r\n{\"health\":\"false\""));
    assert_non_null(strstr(reply, "}\n(closed)"));
    assert_string_equal(talk(*state, fds[1][0], "PR", true), "(closed)");
    stand_in_end(*state); /* the silent one is no client of RESP */
    assert_int_equal(given_back, -1);
    for (int i = 0; i < 3; i++)
        close(fds[i][0]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_commands_that_are_answered, setup, teardown),
        cmocka_unit_test_setup_teardown(test_what_clients_need_to_connect, setup, teardown),
        cmocka_unit_test_setup_teardown(test_another_database, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_password_is_asked_for, setup, teardown),
        cmocka_unit_test_setup_teardown(test_commands_wait_for_certainty, setup, teardown),
        cmocka_unit_test_setup_teardown(test_back_with_what_waits, setup, teardown),
        cmocka_unit_test_setup_teardown(test_half_a_command_is_tried_again, setup, teardown),
        cmocka_unit_test_setup_teardown(test_limits, setup, teardown),
        cmocka_unit_test_setup_teardown(test_tls_waits, setup, teardown),
        cmocka_unit_test_setup_teardown(test_unix_socket_needs_no_tls, setup, teardown),
        cmocka_unit_test_setup_teardown(test_more_after_the_end, setup, teardown),
        cmocka_unit_test_setup_teardown(test_refused_clients_are_closed, setup, teardown),
        cmocka_unit_test_setup_teardown(test_subscribers_are_closed_instead_of_refused, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_etcd_port, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
