/* Which HTTP request heads are accepted or refused. Each is also cut at every byte: no prefix of a
 * valid head is refused, and an invalid head always gets the same error. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/buffer.h"
#include "base/status.h"
#include "wire/http_request.h"

static int parse(const char *text, struct http_request *r)
{
    struct slice whole = slice_str(text);
    int st = http_request_parse(whole, r);
    for (size_t len = 0; len < whole.len; len++) {
        struct http_request part;
        int early = http_request_parse(slice_make(text, len), &part);
        assert_true(early == ST_AGAIN || early == st);
    }
    return st;
}

static void expect(const char *text, const char *path, const char *host, bool head_only)
{
    struct http_request r;
    assert_int_equal(parse(text, &r), 0);
    assert_true(slice_equal(r.path, slice_str(path)));
    assert_int_equal(r.host.data == NULL, host == NULL);
    assert_true(host == NULL || slice_equal(r.host, slice_str(host)));
    assert_int_equal(r.head_only, head_only);
}

static void test_good(void **state)
{
    expect("GET / HTTP/1.1\r\nHost: localhost:7402\r\n\r\n", "/", "localhost:7402", false);
    expect("HEAD /livez?verbose=1 HTTP/1.1\r\nAccept: */*\r\nhOsT:\t n1 \r\n\r\n", "/livez", "n1",
           true);
    expect("GET /metrics HTTP/1.0\n\n", "/metrics", NULL, false);
    expect("GET http://n1:80/metrics?x HTTP/1.1\r\nHost: n2\r\n\r\n", "/metrics", "n1:80", false);
    expect("GET http://n1 HTTP/1.1\r\nHost: n2\r\n\r\n", "/", "n1", false);
    expect("GET / HTTP/1.1\r\nHost:\r\n\r\nmore", "/", "", false);
}

static void test_bad(void **state)
{
    static const struct {
        const char *text;
        int st;
    } all[] = {
        {"GET / HTTP/1.1\r\nHost: a\r\n", ST_AGAIN},
        {"POST / HTTP/1.1\r\nHost: a\r\n\r\n", ST_UNSUPPORTED},
        {"get / HTTP/1.1\r\nHost: a\r\n\r\n", ST_UNSUPPORTED},
        {"GET / HTTP/2.0\r\nHost: a\r\n\r\n", ST_VERSION},
        {"GET / HTTP/1.1\r\n\r\n", ST_PROTOCOL},
        {"GET / HTTP/1.1\r\nHost: a\r\nHost: a\r\n\r\n", ST_PROTOCOL},
        {"GET / HTTP/1.1\r\nHost : a\r\n\r\n", ST_PROTOCOL},
        {"GET / HTTP/1.1\r\nHost: a\r\n folded: b\r\n\r\n", ST_PROTOCOL},
        {"GET / HTTP/1.1\r\nHost: a\r\nX: \x01\r\n\r\n", ST_PROTOCOL},
        {"GET  / HTTP/1.1\r\nHost: a\r\n\r\n", ST_PROTOCOL},
        {"GET x HTTP/1.1\r\nHost: a\r\n\r\n", ST_PROTOCOL},
        {"GET ? HTTP/1.1\r\nHost: a\r\n\r\n", ST_PROTOCOL},
        {"GET /\r\n\r\n", ST_PROTOCOL},
        {"*1\r\n$4\r\nPING\r\n", ST_PROTOCOL},
        {"\r\n\r\n", ST_PROTOCOL},
    };
    struct http_request r;
    for (unsigned i = 0; i < sizeof(all) / sizeof(all[0]); i++)
        assert_int_equal(parse(all[i].text, &r), all[i].st);
}

static void test_too_long(void **state)
{
    BUFFER_AUTO struct buffer text = {0};
    struct http_request r;
    buffer_append_str(&text, "GET / HTTP/1.1\r\nHost: a\r\nX: ");
    while (text.len < HTTP_HEAD_BYTES_MAX - 4)
        buffer_append_u8(&text, 'x');
    assert_int_equal(http_request_parse(buffer_slice(&text), &r), ST_AGAIN);
    buffer_append_str(&text, "\r\n\r\n"); /* just fits */
    assert_int_equal(http_request_parse(buffer_slice(&text), &r), 0);
    text.len -= 4;
    buffer_append_str(&text, "x\r\n\r\n");
    assert_int_equal(http_request_parse(buffer_slice(&text), &r), ST_LIMIT);
}

static void test_logins(void **state)
{
    static const struct {
        const char *line, *login;
    } cases[] = {{"Authorization: Basic ZGVmYXVsdDpw", "ZGVmYXVsdDpw"},
                 {"authorization:basic   eA== ", "eA=="},
                 {"Authorization: Bearer eA==", NULL},
                 {"Authorization: Basic", NULL},
                 {"X: Basic eA==", NULL}};
    for (unsigned i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        char text[200];
        struct http_request r;
        snprintf(text, sizeof(text), "GET / HTTP/1.1\r\nHost: a\r\n%s\r\n\r\n", cases[i].line);
        assert_int_equal(http_request_parse(slice_str(text), &r), 0);
        if (cases[i].login == NULL)
            assert_null(r.login.data);
        else
            assert_true(slice_equal(r.login, slice_str(cases[i].login)));
    }
}

static void test_local_hosts(void **state)
{
    static const char *const local[] = {"localhost",   "LOCALHOST:7402", "127.0.0.1",
                                        "127.1.2.3:1", "[::1]",          "[::1]:7402"};
    static const char *const foreign[] = {
        "",
        ":7402",
        "example.org",
        "localhost.example.org",
        "127.0.0.1.org",
        "127.0.0",
        "127.0.0.1:80x",
        "127..0.1",
        "10.0.0.1",
        "1127.0.0.1",
        "[::2]:7402",
        "localhost:1:2",
        "evil@localhost",
        "127.0.0.1.",
        "[::1",
    };
    for (unsigned i = 0; i < sizeof(local) / sizeof(local[0]); i++)
        assert_true(http_request_host_is_local(slice_str(local[i])));
    for (unsigned i = 0; i < sizeof(foreign) / sizeof(foreign[0]); i++)
        assert_false(http_request_host_is_local(slice_str(foreign[i])));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_good),        cmocka_unit_test(test_bad),
        cmocka_unit_test(test_too_long),    cmocka_unit_test(test_logins),
        cmocka_unit_test(test_local_hosts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
