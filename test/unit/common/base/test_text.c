/* A mark chooses the encoding, every line end splits, and what is no text is refused. */
#include "base/text.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/status.h"

#define BYTES(literal)                                  \
    {                                                   \
        (const uint8_t *)(literal), sizeof(literal) - 1 \
    }

static void test_encodings(void **state)
{
    static const struct slice files[] = {
        BYTES("p\xf0\x9f\x98\x80"),
        BYTES("\xef\xbb\xbfp\xf0\x9f\x98\x80"),
        BYTES("\xff\xfep\0\x3d\xd8\0\xde"),
        BYTES("\xfe\xff\0p\xd8\x3d\xde\0"),
        BYTES("\xff\xfe\0\0p\0\0\0\0\xf6\x01\0"),
        BYTES("\0\0\xfe\xff\0\0\0p\0\x01\xf6\0"),
    };
    char why[TEXT_WHY_BYTES];
    for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
        BUFFER_AUTO struct buffer text = {0};
        assert_int_equal(text_read(files[i], &text, why), 0);
        assert_true(slice_equal(buffer_slice(&text), files[0]));
    }
}

static void test_refusals(void **state)
{
    static const struct {
        struct slice file;
        const char *why;
    } cases[] = {
        {BYTES("p\0q\0"), "line 1 has a NUL"},
        {BYTES("\0p\0q"), "line 1 has a NUL"},
        {BYTES("p\r\nq\rr\0"), "line 3 has a NUL"},
        {BYTES("\xff\xfep\0\n\0\0\0"), "line 2 has a NUL"},
        {BYTES("\xff\xfep\0q"), "UTF-16LE and damaged"},
        {BYTES("\xfe\xff\xdc\0\0p"), "UTF-16BE and damaged"},
        {BYTES("\xff\xfe\0\0\0\0\x11\0"), "UTF-32LE and damaged"},
    };
    char why[TEXT_WHY_BYTES];
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        BUFFER_AUTO struct buffer text = {0};
        assert_int_equal(text_read(cases[i].file, &text, why), ST_INVALID);
        assert_non_null(strstr(why, cases[i].why));
        assert_non_null(strstr(why, "as UTF-8"));
    }
}

static void test_lines(void **state)
{
    static const char *const lines[] = {"p", "q", "r", "", "s\xe9", "", "t"};
    struct slice rest = slice_str("p\nq\r\nr\r\r\n\xef\xbb\xbfs\xe9\n\rt");
    for (size_t i = 0; i < ARRAY_SIZE(lines); i++)
        assert_true(slice_equal(text_line(&rest), slice_str(lines[i])));
    assert_int_equal(rest.len, 0);
    assert_int_equal(text_line(&rest).len, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_encodings),
        cmocka_unit_test(test_refusals),
        cmocka_unit_test(test_lines),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
