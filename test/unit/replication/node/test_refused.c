/* Records of refused requests: which is shown, for how long, and what other members get. */
#include "node/refused.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/mem.h"

static struct refused_request last;

static void add(struct refused *r, uint64_t now_us, const char *command)
{
    refused_add(r, REFUSED_TIME, now_us, slice_str(command), slice_str("a\r\n\033\377"));
}

static void test_a_request_is_shown_for_an_hour(void **state)
{
    MEM_AUTO struct refused *r = refused_create();
    BUFFER_AUTO struct buffer sent = {0};
    add(r, 5, "eval");
    assert_false(refused_latest(r, REFUSED_VALUE, 5, &last));
    assert_true(refused_latest(r, REFUSED_TIME, REFUSED_SHOWN_US + 4, &last));
    assert_string_equal(last.details, "a????");
    assert_false(refused_latest(r, REFUSED_TIME, REFUSED_SHOWN_US + 5, &last));
    refused_encode(r, REFUSED_SHOWN_US + 5, &sent);
    assert_int_equal(sent.len, 0);
    assert_int_equal(refused_count(r, REFUSED_TIME), 1);
}

/* The receiver's clock began after the request. */
static void test_the_latest_of_all_members_is_shown(void **state)
{
    MEM_AUTO struct refused *here = refused_create(), *there = refused_create();
    BUFFER_AUTO struct buffer newer = {0}, older = {0};
    add(there, 1000, "copy");
    refused_encode(there, 1100, &newer);
    refused_encode(there, 1200, &older);
    refused_decode(here, 7, 10, buffer_slice(&newer));
    refused_decode(here, 8, 10, buffer_slice(&older));
    assert_true(refused_latest(here, REFUSED_TIME, 20, &last));
    assert_int_equal(last.node, 7);
    assert_int_equal(refused_age_us(&last, 20), 110);
    assert_int_equal(refused_count(here, REFUSED_TIME), 0);
    add(here, 30, "eval");
    assert_true(refused_latest(here, REFUSED_TIME, 30, &last));
    assert_string_equal(last.command, "eval");
}

static void test_cut_and_unknown_records_are_skipped(void **state)
{
    MEM_AUTO struct refused *here = refused_create(), *there = refused_create();
    BUFFER_AUTO struct buffer sent = {0};
    add(there, 1, "copy");
    refused_encode(there, 1, &sent);
    sent.data[0] = REFUSED_LIMIT_COUNT;
    refused_encode(there, 1, &sent);
    for (size_t len = 0; len <= sent.len; len++) {
        refused_decode(here, 7, 1, slice_make(sent.data, len));
        assert_int_equal(refused_latest(here, REFUSED_TIME, 1, &last), len == sent.len);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_request_is_shown_for_an_hour),
        cmocka_unit_test(test_the_latest_of_all_members_is_shown),
        cmocka_unit_test(test_cut_and_unknown_records_are_skipped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
