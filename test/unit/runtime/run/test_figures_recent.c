/* Metric samples of the last minutes, from counters that grow, stay constant or are reset. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "run/http/figures_board.h"
#include "run/http/figures_recent.h"

static struct figures_recent recent;
static struct server_figures now;

static const struct recent_point *last(void)
{
    return figures_recent_at(&recent, recent.count - 1);
}

static void pass(uint64_t points)
{
    now.at_us += points * RECENT_POINT_US;
    figures_recent_add(&recent, &now);
}

static void test_points(void **state)
{
    now.at_us = 77;
    now.node.metrics.commands_processed = 1000000; /* before the first sample */
    figures_recent_add(&recent, &now);
    assert_int_equal(recent.count, 0);

    now.node.metrics.commands_processed += 500;
    now.node.metrics.error_replies += 1;
    now.node.engine.hits += 75;
    now.node.engine.misses += 25;
    histogram_add_many(&now.took_ns[FIGURES_READS], 20000, 99);
    histogram_add_many(&now.took_ns[FIGURES_READS], 5000000, 2);
    now.at_us += RECENT_POINT_US - 1; /* too early */
    figures_recent_add(&recent, &now);
    assert_int_equal(recent.count, 0);
    now.at_us++;
    figures_recent_add(&recent, &now);
    assert_int_equal(recent.count, 1);
    assert_int_equal(last()->requests_per_s, 100);
    assert_int_equal(last()->errors_per_s, 1);
    assert_int_equal(last()->at_us, now.at_us);
    assert_int_equal(last()->hit_permille, 750);
    assert_in_range(last()->read_p50_us, 20, 21);
    assert_in_range(last()->read_p99_us, 5000, 5100);
    assert_int_equal(last()->write_p99_us, -1);

    pass(1); /* no requests */
    assert_int_equal(last()->requests_per_s, 0);
    assert_int_equal(last()->hit_permille, -1);
    assert_int_equal(last()->read_p99_us, -1);

    now.node.metrics.commands_processed = 50; /* the counter was reset */
    pass(1);
    assert_int_equal(last()->requests_per_s, 10);
}

static void test_ring(void **state)
{
    for (unsigned i = 0; i < 2 * RECENT_POINTS + 7; i++) {
        now.node.metrics.commands_processed += 5 * i;
        pass(1);
    }
    assert_int_equal(recent.count, RECENT_POINTS);
    for (unsigned i = 0; i < RECENT_POINTS; i++)
        assert_int_equal(figures_recent_at(&recent, i)->requests_per_s, RECENT_POINTS + 7 + i);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_points), cmocka_unit_test(test_ring)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
