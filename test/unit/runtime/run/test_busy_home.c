/* A home counts as busy after a minute without a break, and for ten minutes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "run/cluster/busy_home.h"

/* Returns the busy keyspace after these windows. */
static uint32_t run(struct busy_home *b, unsigned windows, unsigned percent, uint32_t keyspace)
{
    while (windows-- > 0)
        busy_home_window(b, b->at_us + BUSY_HOME_WINDOW_US,
                         b->cpu_us + BUSY_HOME_WINDOW_US * percent / 100, keyspace);
    return b->keyspace;
}

static void test_needs_a_whole_minute(void **state)
{
    struct busy_home b = {0};
    assert_int_equal(run(&b, 10, 100, 0), 0);
    assert_int_equal(run(&b, 5, 100, 7), 0);
    assert_int_equal(run(&b, 1, 69, 7), 0);
    assert_int_equal(run(&b, 5, 100, 7), 0);
    assert_int_equal(run(&b, 5, 70, 8), 0);
    assert_int_equal(run(&b, 1, 70, 8), 8);
}

static void test_outlasts_the_load(void **state)
{
    struct busy_home b = {0};
    assert_int_equal(run(&b, 100, 100, 7), 7);
    assert_int_equal(run(&b, 59, 0, 7), 7);
    assert_int_equal(run(&b, 1, 0, 7), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_needs_a_whole_minute),
                                       cmocka_unit_test(test_outlasts_the_load)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
