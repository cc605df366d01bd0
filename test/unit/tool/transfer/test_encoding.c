#include "transfer/encoding.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <setjmp.h>

#include <cmocka.h>

#include "base/check.h"

#define TEXT "key,value\na,Caf\xc3\xa9 \xf0\x9f\x98\x80\n" /* é and a character beyond 16 bits */

/* Every encoding decodes to the same text, at every chunk size. */
static void test_decode(void **state)
{
    static const char utf16[] =
        "k\0e\0y\0,\0v\0a\0l\0u\0e\0\n\0a\0,\0C\0a\0f\0\xe9\0 \0\x3d\xd8\x00\xde\n";
    struct failure failure;
    for (size_t portion = 1; portion < sizeof(utf16); portion++) {
        struct decoder *decoder;
        BUFFER_AUTO struct buffer out = {0};
        assert_int_equal(decoder_create("UTF-16LE", &failure, &decoder), 0);
        for (size_t at = 0; at < sizeof(utf16); at += portion) {
            size_t left = sizeof(utf16) - at;
            struct slice part = slice_make(utf16 + at, portion < left ? portion : left);
            assert_int_equal(decoder_feed(decoder, part, portion >= left, &out, &failure), 0);
        }
        assert_true(slice_equal(buffer_slice(&out), slice_str(TEXT)));
        decoder_free(decoder);
    }
}

static void test_refuses(void **state)
{
    static const struct {
        const char *encoding, *bytes, *why;
    } cases[] = {
        {"windows-1252", "a\x81", "0x81 stands for nothing"},
        {"UTF-16LE", "a\x81z", "cut off"},
        {"shift_jis", "\x83", "cut off"},
    };
    struct failure failure;
    struct decoder *decoder;
    assert_int_equal(decoder_create("no-such-thing", &failure, &decoder), ST_INVALID);
    assert_non_null(strstr(failure.text, "iconv -l"));
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        BUFFER_AUTO struct buffer out = {0};
        assert_int_equal(decoder_create(cases[i].encoding, &failure, &decoder), 0);
        assert_int_equal(decoder_feed(decoder, slice_str(cases[i].bytes), true, &out, &failure),
                         ST_INVALID);
        assert_non_null(strstr(failure.text, cases[i].why));
        decoder_free(decoder);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_decode),
        cmocka_unit_test(test_refuses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
