/* The last minute: what was long ago is forgotten, what was just now is not. */
#include "route/recent.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static struct recent r;
static struct histogram sum;

static uint64_t count_at(uint64_t now_us)
{
    histogram_reset(&sum);
    recent_sum(&r, now_us, &sum);
    return sum.count;
}

static void test_minute(void **state)
{
    const uint64_t s = 1000000;
    assert_int_equal(count_at(0), 0);
    for (uint64_t at = 0; at < 300; at++)
        recent_add(&r, at * s, at, 2);
    assert_in_range(count_at(299 * s), 120, 140);
    assert_true(sum.min >= 230 && sum.max == 299);
    assert_in_range(count_at(340 * s), 1, 60);
    assert_int_equal(count_at(370 * s), 0);
    recent_add(&r, 1000 * s, 7, 1);
    assert_int_equal(count_at(1000 * s), 1);
    assert_int_equal(sum.max, 7);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_minute)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
