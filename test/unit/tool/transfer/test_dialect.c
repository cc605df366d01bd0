#include "transfer/dialect.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <setjmp.h>

#include <cmocka.h>

#include "base/check.h"

static void test_choose(void **state)
{
    static const struct {
        const char *text;
        bool no_header;
        int status;
        char separator;
        unsigned skip;
        const char *why;
    } cases[] = {
        {"key,value\na,1;2\n", false, 0, ',', 0, NULL},
        {"key;value\nprice;12,50\n", false, 0, ';', 0, NULL},
        {"Key\tValue\r\na\t1\r\n", false, 0, '\t', 0, NULL},
        {"sep=;\r\nkey;value\r\n", false, 0, ';', 1, NULL},
        {"\"sep=,\"\nkey,value\n", false, 0, ',', 1, NULL},
        {",,\n\nkey,value\n", false, 0, ',', 2, NULL},
        {"sku,name\n", false, ST_INVALID, 0, 0, "no column \"key\""},
        {"Report of May\n\nkey,value\n", false, ST_INVALID, 0, 0, "are in line 3"},
        {"", false, ST_INVALID, 0, 0, "is empty"},
        {"", true, 0, ',', 0, NULL},
        {"key, \"value\"\na, \"1, 2\"\n", false, 0, ',', 0, NULL},
        {"a,1;2\nb,3;4\n", true, 0, ',', 0, NULL}, /* a comma ends the key */
        {"a;1\nb;2\n", true, 0, ';', 0, NULL},
        {"price;12,50\ngreeting;hello\n", true, 0, ';', 0, NULL},
        {"price;12,50\ngreeting;hello, world\n", true, ENTRY_UNCLEAR, 0, 0,
         "--separator semicolon"},
        {"price;12,50\na;1", true, 0, ';', 0, NULL}, /* the last line counts */
        {"a;1\nb;2\nc;\"3\n", true, 0, ';', 0, NULL},
        {"\n\nkey;value", false, 0, ';', 2, NULL},
        {"user|1,ann\nuser|2,bob\n", true, 0, ',', 0, NULL},
        {"a,\"1\n2\",90000\r\ny,3\r\n", true, 0, ',', 0, NULL},
    };
    const struct entry_fields usual = {0};
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct dialect dialect = {0};
        struct failure failure;
        const struct dialect_options options = {.no_header = cases[i].no_header, .whole = true};
        assert_int_equal(
            dialect_choose(slice_str(cases[i].text), &options, &usual, &dialect, &failure),
            cases[i].status);
        assert_int_equal(dialect.separator, cases[i].separator);
        assert_int_equal(dialect.skip, cases[i].skip);
        if (cases[i].why)
            assert_non_null(strstr(failure.text, cases[i].why));
    }
}

/* A chunk's last line may be incomplete: "hello" could continue as "hello, world". */
static void test_cut_off(void **state)
{
    const struct dialect_options part = {.no_header = true};
    const struct entry_fields usual = {0};
    struct dialect dialect;
    struct failure failure;
    assert_int_equal(
        dialect_choose(slice_str("price;12,50\na;hello"), &part, &usual, &dialect, &failure),
        ENTRY_UNCLEAR);
}

static void test_separators(void **state)
{
    char separator = 0;
    assert_true(dialect_parse_separator("tab", &separator) && separator == '\t');
    assert_true(dialect_parse_separator(";", &separator) && separator == ';');
    assert_false(dialect_parse_separator("", &separator));
    assert_false(dialect_parse_separator("ab", &separator));
    assert_false(dialect_parse_separator("\"", &separator));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_choose),
                                       cmocka_unit_test(test_cut_off),
                                       cmocka_unit_test(test_separators)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
