/* Finding the end of each reply, however the input is split. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

#include "load/reply_end.h"

/* Feeds `text` in chunks of `piece` bytes, and writes a character for each reply: "." ok, "n" nil,
 * "e" error, "!" malformed, "?" incomplete. */
static void ends(const char *text, size_t piece, char *ret_ends)
{
    struct reply_end r = {0};
    size_t len = strlen(text), there = 0, at = 0, used;
    while (there < len) {
        there = there + piece < len ? there + piece : len;
        enum reply_state state = REPLY_ENDED;
        while (state == REPLY_ENDED) {
            state = reply_end_look(&r, (const uint8_t *)text + at, there - at, &used);
            assert_true(used <= there - at);
            at += used;
            if (state == REPLY_ENDED) {
                *ret_ends++ = r.error[0] != '\0' ? 'e' : r.nil ? 'n' : '.';
                reply_end_reset(&r);
            }
        }
        if (state == REPLY_BROKEN) {
            *ret_ends++ = '!';
            break;
        }
    }
    if (r.begun || at < there)
        *ret_ends++ = '?';
    *ret_ends = '\0';
}

static void expect(const char *text, const char *want)
{
    char got[64];
    for (size_t piece = 1; piece <= strlen(text); piece++) {
        ends(text, piece, got);
        assert_string_equal(got, want);
    }
}

static void test_replies(void **state)
{
    expect("+OK\r\n:-12\r\n$3\r\na\nb\r\n$0\r\n\r\n", "....");
    expect("$-1\r\n*-1\r\n-ERR no\r\n+OK\r\n", "nne.");
    expect("*0\r\n*2\r\n$1\r\na\r\n*2\r\n:1\r\n$-1\r\n+OK\r\n", "...");
    expect("*2\r\n-ERR a\r\n:1\r\n:2\r\n", "e.");
}

static void test_parts(void **state)
{
    expect("+OK\r\n+O", ".?");
    expect("$5\r\nab", "?");
    expect("*2\r\n:1\r\n", "?");
}

static void test_broken(void **state)
{
    expect("+OK\n+OK\r\n", "!?");
    expect("\r\n", "!?");
    expect("$x\r\n", "!?");
    expect("*-2\r\n", "!?");
    expect("+OK\r\nHTTP/1.1 400\r\n", ".!?");
}

static void test_long_line(void **state)
{
    static uint8_t line[4096];
    struct reply_end r = {0};
    size_t used;
    memset(line, 'x', sizeof(line));
    line[0] = '-';
    assert_int_equal(reply_end_look(&r, line, REPLY_LINE_BYTES, &used), REPLY_MORE);
    assert_int_equal(reply_end_look(&r, line, REPLY_LINE_BYTES + 1, &used), REPLY_BROKEN);
}

/* A long error still parses; only its saved text is truncated. */
static void test_long_error(void **state)
{
    static char line[600];
    struct reply_end r = {0};
    size_t used;
    memset(line, 'x', sizeof(line));
    line[0] = '-';
    memcpy(line + sizeof(line) - 2, "\r\n", 2);
    assert_int_equal(reply_end_look(&r, (uint8_t *)line, sizeof(line), &used), REPLY_ENDED);
    assert_int_equal(strlen(r.error), REPLY_ERROR_BYTES);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_replies),    cmocka_unit_test(test_parts),
        cmocka_unit_test(test_broken),     cmocka_unit_test(test_long_line),
        cmocka_unit_test(test_long_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
