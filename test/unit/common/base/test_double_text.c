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
#include "base/prng.h"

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

/* The shortest form of a normal number with a fraction, by the C library alone. */
static void print_shortest(char *to, size_t size, double value)
{
    int after = -1; /* digits after the first */
    do
        snprintf(to, size, "%.*e", ++after, value);
    while (after < 16 && strtod(to, NULL) != value);
    char *e = strchr(to, 'e');
    int exponent = (int)strtol(e + 1, NULL, 10);
    if (after - exponent > 6 && abs(exponent) > 3)
        snprintf(e, size - (size_t)(e - to), "e%+d", exponent);
    else
        snprintf(to, size, "%.*f", after - exponent, value);
}

static void assert_neighbors_as_printf(double middle)
{
    const double values[] = {nextafter(middle, 0), -middle, nextafter(middle, INFINITY)};
    char printed[DOUBLE_TEXT_BYTES];
    for (size_t i = 0; i < ARRAY_SIZE(values); i++) {
        snprintf(printed, sizeof(printed), "%.17g", values[i]);
        assert_string_equal(text_of(values[i], false), printed);
        if (values[i] == floor(values[i]))
            continue;
        print_shortest(printed, sizeof(printed), values[i]);
        assert_string_equal(text_of(values[i], true), printed);
    }
}

static void test_digits_are_those_of_printf(void **state)
{
    struct prng random = prng_make(1);
    for (int n = -60; n <= 60; n++) {
        assert_neighbors_as_printf(ldexp(1, n));
        assert_neighbors_as_printf(pow(10, n));
    }
    for (int i = 0; i < 10000; i++) {
        uint64_t bits = prng_u64(&random);
        double whole = (double)(bits >> (11 + bits % 53) | 1);
        assert_neighbors_as_printf(ldexp(whole, -(i % 90))); /* some are ties */
        assert_neighbors_as_printf(whole / pow(10, i % 23)); /* as people write them */
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_forms_of_redis_74),
        cmocka_unit_test(test_every_magnitude),
        cmocka_unit_test(test_digits_are_those_of_printf),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
