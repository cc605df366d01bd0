#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/double_text.h"

static const char *text_of(double value, bool shortest)
{
    static char text[DOUBLE_TEXT_BYTES];
    size_t len = double_text(text, value, shortest).len;
    assert_true(len < sizeof(text));
    text[len] = '\0';
    return text;
}

static void test_forms_of_redis_74(void **state)
{
    static const char *const texts[] = {"0",
                                        "-0",
                                        "inf",
                                        "-inf",
                                        "0.1",
                                        "-2.5",
                                        "0.30000000000000004",
                                        "0.000001",
                                        "1e-7",
                                        "1.5e-6",
                                        "0.0012345678",
                                        "1.23456789012e+4",
                                        "100000000000000000",
                                        "5e+18",
                                        "12345678901234000000",
                                        "5e-324",
                                        "-1.7976931348623157e+308"};
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
        assert_string_equal(text_of(strtod(texts[i], NULL), true), texts[i]);
    assert_string_equal(text_of(-NAN, true), "nan");
}

static void test_every_magnitude(void **state)
{
    char printed[DOUBLE_TEXT_BYTES];
    double value = 5e-324;
    while (isfinite(value)) {
        snprintf(printed, sizeof(printed), "%.17g", value);
        assert_string_equal(text_of(value, false), printed);
        assert_true(strtod(text_of(value, true), NULL) == value);
        value *= -1.7;
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_forms_of_redis_74),
        cmocka_unit_test(test_every_magnitude),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
