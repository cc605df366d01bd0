#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <sched.h>

#include "net/latch.h"
#include "net/os.h"

#define THREADS 4
#define ROUNDS  2000

static struct latch latch;
static unsigned guarded;

static void *count(void *argument)
{
    for (unsigned done = 0, tries = 0; done < ROUNDS; tries++) {
        const uint64_t limits_us[] = {0, os_mono_us() + 1, UINT64_MAX};
        if (!latch_take(&latch, limits_us[tries % 3]))
            continue;
        unsigned seen = guarded;
        if (++done % 100 == 0)
            sched_yield();
        guarded = seen + 1;
        latch_give(&latch);
    }
    return NULL;
}

static void test_one_thread_has_it_at_a_time(void **state)
{
    for (unsigned spin_us = 0; spin_us <= 5; spin_us += 5) {
        pthread_t threads[THREADS];
        latch_init(&latch, spin_us);
        guarded = 0;
        for (unsigned i = 0; i < THREADS; i++)
            assert_int_equal(pthread_create(&threads[i], NULL, count, NULL), 0);
        latch_give(&latch);
        for (unsigned i = 0; i < THREADS; i++)
            pthread_join(threads[i], NULL);
        assert_int_equal(guarded, THREADS * ROUNDS);
        assert_true(latch_take(&latch, 0));
        latch_done(&latch);
    }
}

static uint64_t in_a_year_us(void)
{
    return os_mono_us() + UINT64_C(365) * 86400 * 1000000;
}

static void *take(void *taken)
{
    *(bool *)taken = latch_take(&latch, in_a_year_us());
    return NULL;
}

static void expect_hand_over(void)
{
    pthread_t thread;
    bool taken = false;
    assert_false(latch_wanted(&latch));
    assert_int_equal(pthread_create(&thread, NULL, take, &taken), 0);
    while (!latch_wanted(&latch))
        sched_yield();
    latch_give(&latch);
    assert_false(latch_take(&latch, 0));
    pthread_join(thread, NULL);
    assert_true(taken);
}

static void test_a_waiter_is_not_overtaken(void **state)
{
    latch_init(&latch, 0);
    expect_hand_over();
    latch_done(&latch);
}

static void test_a_slow_holder_is_waited_for_once(void **state)
{
    latch_init(&latch, 0);
    assert_false(latch_take(&latch, os_mono_us() + 100));
    assert_false(latch_take(&latch, in_a_year_us()));
    latch_give(&latch);
    assert_true(latch_take(&latch, 0));
    expect_hand_over();
    latch_done(&latch);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_one_thread_has_it_at_a_time),
        cmocka_unit_test(test_a_waiter_is_not_overtaken),
        cmocka_unit_test(test_a_slow_holder_is_waited_for_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
