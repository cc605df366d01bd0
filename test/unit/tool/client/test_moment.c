#include "client/moment.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <setjmp.h>

#include <cmocka.h>

#include "base/check.h"

static void test_spans(void **state)
{
    static const struct {
        const char *text;
        enum entry_unit unit;
        int status;
        int64_t ms;
    } cases[] = {
        {"60000", ENTRY_UNIT_MS, 0, 60000},
        {"60000.0", ENTRY_UNIT_MS, 0, 60000},
        {"60000,00", ENTRY_UNIT_MS, 0, 60000},
        {"60000.000", ENTRY_UNIT_MS, 0, 60000}, /* no group of thousands has five digits */
        {"1.5", ENTRY_UNIT_S, 0, 1500},
        {"10s", ENTRY_UNIT_UNSAID, 0, 10000},
        {"7,200,000", ENTRY_UNIT_MS, 0, 7200000},
        {"7.200.000,0", ENTRY_UNIT_MS, 0, 7200000},
        {"7\xc2\xa0"
         "200\xc2\xa0"
         "000",
         ENTRY_UNIT_MS, 0, 7200000},
        {"7 200", ENTRY_UNIT_MS, 0, 7200},
        {"7.200000E+06", ENTRY_UNIT_MS, 0, 7200000},
        {"7200000 ms", ENTRY_UNIT_UNSAID, 0, 7200000},
        {"7,20,000", ENTRY_UNIT_MS, ST_INVALID, 0},
        {"7 20", ENTRY_UNIT_MS, ST_INVALID, 0},
        {"9223372036854775807", ENTRY_UNIT_MS, 0, INT64_MAX},
        {"9223372036854775808", ENTRY_UNIT_MS, ST_INVALID, 0},
        {"9223372036854775", ENTRY_UNIT_S, ST_INVALID, 0},
        {"60.000", ENTRY_UNIT_MS, ENTRY_UNCLEAR, 0},
        {"60,000", ENTRY_UNIT_MS, ENTRY_UNCLEAR, 0},
        {"60", ENTRY_UNIT_UNSAID, ENTRY_UNCLEAR, 0},
        {"1.5", ENTRY_UNIT_MS, ST_INVALID, 0},
        {"0", ENTRY_UNIT_MS, ST_INVALID, 0},
        {"-1", ENTRY_UNIT_MS, ST_INVALID, 0},
        {"6E+04", ENTRY_UNIT_MS, ST_INVALID, 0},
        {"18446744073709551615", ENTRY_UNIT_MS, ST_INVALID, 0},
        {"soon", ENTRY_UNIT_MS, ST_INVALID, 0},
    };
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        int64_t ms = 0;
        struct failure failure;
        assert_int_equal(moment_parse_span(slice_str(cases[i].text), cases[i].unit, &ms, &failure),
                         cases[i].status);
        assert_int_equal(ms, cases[i].ms);
    }
}

static void test_moments(void **state)
{
    static const struct {
        const char *text;
        int status;
        int64_t ms;
    } cases[] = {
        {"1800000000", 0, 1800000000000},
        {"1800000000.5", 0, 1800000000500},
        {"1800000000123", 0, 1800000000123},
        {"2027-01-15T08:00:00Z", 0, 1800000000000},
        {"2027-01-15 08:00:00+00", 0, 1800000000000},
        {"2027-01-15 09:30:00.25+01:30", 0, 1800000000250},
        {"2027-01-15T03:00:00-0500", 0, 1800000000000},
        {"2027-01-15 08:00 UTC", 0, 1800000000000},
        {"2027-01-15 08:00:00", ENTRY_UNCLEAR, 0},
        {"01/02/2027", ENTRY_UNCLEAR, 0},
        {"31.01.2027", ENTRY_UNCLEAR, 0},
        {"3.1.2027 10:00", ENTRY_UNCLEAR, 0},
        {"60000", ENTRY_UNCLEAR, 0},
        {"2027-02-30T00:00:00Z", ST_INVALID, 0},
        {"2027-01-15T08:00:00Q", ST_INVALID, 0},
        {"1.8E+12", ST_INVALID, 0},
        {"-1", ST_INVALID, 0},
        {"tomorrow", ST_INVALID, 0},
    };
    struct failure failure;
    int64_t ms = 0;
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        ms = 0;
        assert_int_equal(moment_parse(slice_str(cases[i].text), false, false, &ms, &failure),
                         cases[i].status);
        assert_int_equal(ms, cases[i].ms);
    }
    assert_int_equal(moment_parse(slice_str("2027-01-15 08:00:00"), false, true, &ms, &failure), 0);
    assert_int_equal(ms, 1800000000000);
    assert_int_equal(moment_parse(slice_str("1800000000"), true, false, &ms, &failure),
                     ENTRY_UNCLEAR);
    /* An export may hold any expiry that the server accepted, however distant. */
    assert_int_equal(moment_parse(slice_str("100000000000000"), false, false, &ms, &failure),
                     ENTRY_UNCLEAR);
    assert_int_equal(moment_parse(slice_str("100000000000000"), true, false, &ms, &failure), 0);
    assert_int_equal(ms, 100000000000000);
    assert_int_equal(moment_parse(slice_str("9223372036854775807"), true, false, &ms, &failure), 0);
    assert_int_equal(ms, INT64_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_spans),
                                       cmocka_unit_test(test_moments)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
