#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <pthread.h>
#include <sched.h>
#include <unistd.h>

#include "store/pace.h"
#include "support/skip.h"

#define STEP_US 100

static unsigned yields;

int sched_yield(void)
{
    yields++;
    return 0;
}

/* Simulates ten seconds of steps. Each yield costs the thread taken_us, and each step loses lost_us
 * regardless. Returns the thread's CPU share in percent. */
static uint64_t run(uint64_t taken_us, uint64_t lost_us, unsigned *ret_offered_percent)
{
    struct pace_share share = {0};
    const uint64_t begin_us = 77000000;
    uint64_t wall_us = begin_us, ran_us = 0, offers = 0;
    while (wall_us < begin_us + 10000000) {
        wall_us += STEP_US + lost_us;
        ran_us += STEP_US;
        if (pace_may_yield(&share, wall_us, ran_us)) {
            wall_us += taken_us;
            offers++;
        }
    }
    *ret_offered_percent = (unsigned)(offers * STEP_US * 100 / ran_us);
    return ran_us * 100 / (wall_us - begin_us);
}

static void test_offers_while_it_has_its_quarter(void **state)
{
    unsigned offered;
    assert_int_equal(run(STEP_US, 0, &offered), 50);
    assert_int_equal(offered, 100);
}

static void test_offers_do_not_starve_it(void **state)
{
    unsigned offered;
    assert_in_range(run(4000, 0, &offered), 24, 25);
    assert_in_range(offered, 1, 10);
    assert_int_equal(run(4000, 9 * STEP_US, &offered), 9); /* a tenth, even without yielding */
    assert_int_equal(offered, 0);
}

static void test_time_without_work_does_not_count(void **state)
{
    struct pace_share share = {.wall_us = 1000, .credit_us = -PACE_CREDIT_US};
    assert_false(pace_may_yield(&share, 1000 + STEP_US, STEP_US));
    assert_true(pace_may_yield(&share, 60000000, STEP_US + STEP_US));
}

static void *pass(void *nicer)
{
    if (nicer != NULL)
        (void)!nice(1);
    for (unsigned i = 0; i < 1000; i++)
        pace_row(1000);
    return NULL;
}

static unsigned yields_of_thread(void *nicer)
{
    pthread_t thread;
    yields = 0;
    assert_int_equal(pthread_create(&thread, NULL, pass, nicer), 0);
    pthread_join(thread, NULL);
    return yields;
}

static void test_only_threads_of_lower_priority(void **state)
{
    assert_int_equal(yields_of_thread(NULL), 0);
    if (nice(0) == 19)
        skip_because("the process has the lowest priority already");
    assert_in_range(yields_of_thread(&yields), 1, 50);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_offers_while_it_has_its_quarter),
        cmocka_unit_test(test_offers_do_not_starve_it),
        cmocka_unit_test(test_time_without_work_does_not_count),
        cmocka_unit_test(test_only_threads_of_lower_priority),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
