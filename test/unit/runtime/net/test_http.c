/* The HTTP server over real sockets: responses, the connection limit, and timeouts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <arpa/inet.h>
#include <cmocka.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/http.h"

#define LONG_BYTES (8u << 20) /* larger than any socket buffer */
#define WAIT_MS    60000      /* a longer wait is a failure */
#define GET        "GET /page HTTP/1.1\r\nHost: a\r\n\r\n"

static struct http *http;
static const uint8_t zeros[LONG_BYTES];

static void answer(void *ctx, const struct http_request *request, const struct http_reader *reader,
                   struct http_answer *ret_answer)
{
    assert_int_equal(reader->from, HTTP_FROM_HERE);
    assert_true(peer_address_loopback(&reader->address));
    ret_answer->status = 200;
    ret_answer->type = "text/plain";
    if (slice_equal(request->path, slice_str("/stuck")))
        ret_answer->content = slice_make(zeros, sizeof(zeros));
    else if (slice_equal(request->path, slice_str("/long")))
        for (unsigned i = 0; i < LONG_BYTES / 8; i++)
            buffer_printf(&ret_answer->made, "%07x\n", i);
    else
        buffer_printf(&ret_answer->made, "this is %.*s\n", (int)request->path.len,
                      (const char *)request->path.data);
}

static void begin(unsigned head_ms, unsigned answer_ms)
{
    char error[LISTENER_ERROR_BYTES];
    struct http_options options = {
        .addresses = "127.0.0.1", .answer = answer, .head_ms = head_ms, .answer_ms = answer_ms};
    assert_int_equal(http_start(&options, &http, error), 0);
}

static int dial(void)
{
    struct sockaddr_in to = {.sin_family = AF_INET,
                             .sin_port = htons((uint16_t)http_port(http)),
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_true(fd >= 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&to, sizeof(to)), 0);
    return fd;
}

static void say(int fd, const char *text)
{
    assert_int_equal(send(fd, text, strlen(text), MSG_NOSIGNAL), (ssize_t)strlen(text));
}

/* Reads until EOF and closes `fd`. Returns the length, or a negative value on error. */
static ssize_t hear(int fd, char *to, size_t bytes)
{
    size_t len = 0;
    ssize_t n;
    while ((n = recv(fd, to + len, bytes - 1 - len, 0)) > 0)
        len += (size_t)n;
    to[len] = '\0';
    close(fd);
    return n < 0 ? n : (ssize_t)len;
}

static void expect(const char *request, const char *status, const char *content)
{
    char text[4096];
    int fd = dial();
    say(fd, request);
    assert_true(hear(fd, text, sizeof(text)) > 0);
    assert_memory_equal(text, status, strlen(status));
    const char *end = strstr(text, "\r\n\r\n");
    assert_non_null(end);
    assert_string_equal(end + 4, content);
}

static void test_answers(void **state)
{
    begin(0, 0);
    expect(GET, "HTTP/1.1 200 OK\r\n", "this is /page\n");
    expect("HEAD /page HTTP/1.1\r\nHost: a\r\n\r\n", "HTTP/1.1 200 OK\r\n", "");
    expect("hello\r\n", "HTTP/1.1 400 ", "this is not an HTTP/1.1 request\n");
    /* The request body is discarded, and the response still arrives. */
    expect("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\nhello", "HTTP/1.1 405 ",
           "there are pages to read here only: GET or HEAD\n");
    http_stop(http);
}

static void test_pieces(void **state)
{
    char text[4096];
    begin(0, 0);
    int fd = dial();
    for (const char *c = GET; *c != '\0'; c++) {
        char one[2] = {*c, '\0'};
        say(fd, one);
    }
    assert_true(hear(fd, text, sizeof(text)) > 0);
    assert_non_null(strstr(text, "this is /page\n"));
    http_stop(http);
}

static void test_long(void **state)
{
    char *text = malloc(LONG_BYTES + 4096);
    begin(0, 0);
    int fd = dial();
    say(fd, "GET /long HTTP/1.1\r\nHost: a\r\n\r\n");
    ssize_t len = hear(fd, text, LONG_BYTES + 4096);
    assert_true(len > (ssize_t)LONG_BYTES);
    assert_string_equal(text + len - 8, "00fffff\n");
    free(text);
    http_stop(http);
}

/* A client beyond the limit receives a 503. Freed slots are reused. */
static void test_too_many(void **state)
{
    int fds[HTTP_READERS_MAX];
    char text[4096];
    begin(60000, 0);
    for (unsigned i = 0; i < HTTP_READERS_MAX; i++) {
        fds[i] = dial(); /* a client that stops reading its response */
        say(fds[i], "GET /stuck HTTP/1.1\r\nHost: a\r\n\r\n");
        assert_int_equal(recv(fds[i], text, 1, 0), 1);
    }
    expect(GET, "HTTP/1.1 503 ", "too many readers at a time: try again\n");
    for (unsigned i = 0; i < HTTP_READERS_MAX; i++)
        close(fds[i]);
    do {
        int fd = dial();
        say(fd, GET);
        assert_true(hear(fd, text, sizeof(text)) > 0);
    } while (strstr(text, "this is /page\n") == NULL);
    http_stop(http);
}

/* Idle connections don't lock other clients out. */
static void test_idle_give_way(void **state)
{
    int fds[100];
    begin(60000, 0);
    for (unsigned i = 0; i < 100; i++)
        fds[i] = dial();
    expect(GET, "HTTP/1.1 200 ", "this is /page\n");
    for (unsigned i = 0; i < 100; i++)
        close(fds[i]);
    http_stop(http);
}

/* Clients that send nothing or read nothing are disconnected. */
static void test_hangs(void **state)
{
    char text[4096];
    begin(50, 50);
    int silent = dial(), deaf = dial();
    say(deaf, "GET /long HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_int_equal(hear(silent, text, sizeof(text)), 0);
    /* `deaf` must not read. Its EOF is queued behind the response, so detect the close by
     * sending. */
    for (unsigned ms = 0; send(deaf, "x", 1, MSG_NOSIGNAL) == 1; ms += 10) {
        assert_true(ms < WAIT_MS);
        usleep(10000);
    }
    char *all = malloc(LONG_BYTES + 4096);
    assert_true(hear(deaf, all, LONG_BYTES + 4096) < (ssize_t)LONG_BYTES);
    free(all);
    http_stop(http);
}

/* Stopping does not wait for clients. */
static void test_stop(void **state)
{
    begin(60000, 60000);
    int silent = dial(), deaf = dial();
    say(deaf, "GET /long HTTP/1.1\r\nHost: a\r\n\r\n");
    http_stop(http);
    close(silent);
    close(deaf);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_answers),       cmocka_unit_test(test_pieces),
        cmocka_unit_test(test_long),          cmocka_unit_test(test_too_many),
        cmocka_unit_test(test_idle_give_way), cmocka_unit_test(test_hangs),
        cmocka_unit_test(test_stop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
