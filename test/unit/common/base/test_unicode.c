#include "base/unicode.h"

#include <stdarg.h>
#include <string.h>

#include <setjmp.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/status.h"

static void test_detect(void **state)
{
    static const struct {
        const char *bytes;
        size_t len;
        enum unicode_form form;
        size_t mark_bytes;
    } cases[] = {
        {"key,value", 9, UNICODE_UNSEEN, 0},
        {"\xef\xbb\xbfkey", 6, UNICODE_UTF_8, 3},
        {"\xff\xfek\0", 4, UNICODE_UTF_16LE, 2},
        {"\xfe\xff\0k", 4, UNICODE_UTF_16BE, 2},
        {"\xff\xfe\0\0k\0\0\0", 8, UNICODE_UTF_32LE, 4},
        {"\0\0\xfe\xff\0\0\0k", 8, UNICODE_UTF_32BE, 4},
        {"k\0e\0y\0,\0", 8, UNICODE_UTF_16LE, 0},
        {"\0k\0e\0y\0,", 8, UNICODE_UTF_16BE, 0},
        {"#\0 \0\x16\x04", 6, UNICODE_UTF_16LE, 0}, /* a comment in Russian */
        {"a\0", 2, UNICODE_UNSEEN, 0},
        {"", 0, UNICODE_UNSEEN, 0},
        {"\xe9t\xe9", 3, UNICODE_UNSEEN, 0},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        size_t mark_bytes;
        enum unicode_form form =
            unicode_detect(slice_make(cases[i].bytes, cases[i].len), &mark_bytes);
        assert_int_equal(form, cases[i].form);
        assert_int_equal(mark_bytes, cases[i].mark_bytes);
    }
}

static void put(enum unicode_form form, uint32_t unit, struct buffer *out)
{
    bool little = form == UNICODE_UTF_16LE || form == UNICODE_UTF_32LE;
    size_t bytes = form >= UNICODE_UTF_32LE ? 4 : 2;
    for (size_t i = 0; i < bytes; i++)
        buffer_append_u8(out, (uint8_t)(unit >> 8 * (little ? i : bytes - 1 - i)));
}

/* Checks every code point against the UTF-8 encoding of RFC 3629. */
static void test_all_characters(void **state)
{
    for (int form = UNICODE_UTF_16LE; form <= UNICODE_UTF_32BE; form++) {
        BUFFER_AUTO struct buffer wide = {0}, out = {0};
        for (uint32_t c = 0; c <= 0x110000; c++) {
            bool surrogate = c >= 0xd800 && c<0xe000, pair = c> 0xffff && form < UNICODE_UTF_32LE;
            if (pair && c > 0x10ffff)
                break; /* beyond the range of surrogate pairs */
            buffer_clear(&wide);
            buffer_clear(&out);
            put(form, pair ? 0xd7c0 + (c >> 10) : c, &wide);
            if (pair)
                put(form, 0xdc00 | (c & 0x3ff), &wide);
            else if (surrogate)
                put(form, 'x', &wide);
            struct slice text = buffer_slice(&wide);
            if (surrogate || c > 0x10ffff) {
                assert_int_equal(unicode_decode(form, &text, &out), ST_INVALID);
                assert_true(text.data == wide.data && out.len == 0);
                continue;
            }
            assert_int_equal(unicode_decode(form, &text, &out), 0);
            assert_int_equal(text.len, 0);
            size_t bits = c == 0 ? 1 : 32 - (size_t)__builtin_clz(c);
            assert_int_equal(out.len, bits <= 7 ? 1 : bits <= 11 ? 2 : bits <= 16 ? 3 : 4);
            uint32_t again = out.len == 1 ? out.data[0] : out.data[0] & (0x7f >> out.len);
            for (size_t i = 1; i < out.len; i++) {
                assert_int_equal(out.data[i] & 0xc0, 0x80);
                again = again << 6 | (out.data[i] & 0x3f);
            }
            assert_int_equal(again, c);
        }
    }
}

/* An incomplete character at the end stays in the input. */
static void test_waits_for_the_rest(void **state)
{
    static const char text[] = "a\0\x3d\xd8\x00\xde"; /* 'a' and a surrogate pair */
    for (size_t len = 0; len < sizeof(text); len++) {
        BUFFER_AUTO struct buffer out = {0};
        struct slice part = slice_make(text, len);
        assert_int_equal(unicode_decode(UNICODE_UTF_16LE, &part, &out), 0);
        assert_int_equal(part.len, len < 2 ? len : len < 6 ? len - 2 : len - 6);
        assert_int_equal(out.len, len < 2 ? 0 : len < 6 ? 1 : 5);
    }
}

static void test_open(void **state)
{
    static const struct {
        const char *bytes;
        size_t len;
        const char *text;
        int st;
    } cases[] = {
        {"port = 1", 8, "port = 1", 0},
        {"\xef\xbb\xbfport", 7, "port", 0},
        {"\xff\xfep\0\xe9\0", 6, "p\xc3\xa9", 0},
        {"\xff\xfe\xff\xfep\0", 6, "p", 0},
        {"\xef\xbb\xbf\xef\xbb\xbfport", 10, "port", 0},
        {"\xff\xfep\0\xe9", 5, "p", ST_INVALID},
        {"\xff\xfep\0\0\xdcx\0", 8, "p", ST_INVALID},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        BUFFER_AUTO struct buffer room = {0};
        struct slice text = slice_make(cases[i].bytes, cases[i].len);
        assert_int_equal(unicode_open(&text, &room), cases[i].st);
        assert_true(slice_equal(text, slice_str(cases[i].text)));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_detect),
        cmocka_unit_test(test_all_characters),
        cmocka_unit_test(test_waits_for_the_rest),
        cmocka_unit_test(test_open),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
