/* The sums of what the log holds for each node. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/log_holds.h"

static void test_shares_are_summed_by_node(void **state)
{
    struct log_holds *h = log_holds_create();
    struct log_hold a = {0}, b = {0}, c = {0}, own = {0};
    log_holds_set(h, &own, (struct log_hold){LOG_HOLDS_SELF, 900, 900, 0});
    assert_int_equal(log_holds_most(h, false), 0);
    log_holds_set(h, &a, (struct log_hold){7, 30, 1, 100});
    log_holds_set(h, &b, (struct log_hold){7, 30, 1, 200});
    log_holds_set(h, &c, (struct log_hold){8, 50, 5, 0});
    assert_int_equal(log_holds_sum(h, 7).rows_bytes, 300);
    assert_int_equal(log_holds_most(h, false), 7);
    assert_int_equal(log_holds_most(h, true), 8);

    log_holds_set(h, &a, (struct log_hold){0});
    assert_int_equal(log_holds_most(h, false), 8);
    log_holds_set(h, &b, (struct log_hold){9, 10, 1, 0});
    assert_int_equal(log_holds_sum(h, 7).weight, 0);
    assert_int_equal(log_holds_sum(h, 9).weight, 10);
    assert_int_equal(log_holds_sum(h, LOG_HOLDS_SELF).weight, 900);
    log_holds_free(h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_shares_are_summed_by_node)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
