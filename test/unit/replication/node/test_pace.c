/* The rate that senders share: what goes in a second, what was not used, and who waits when the
 * rate changes. */
#include "node/pace.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define RATE 1000000u

static void test_none(void **state)
{
    struct pace p = {0};
    assert_int_equal(pace_take(&p, UINT64_MAX, 5), 5);
    assert_int_equal(pace_take(&p, 1, 5), 5);
}

/* Three that always have something to send: none of them gets more than the others, and together
 * they get the rate, and the burst once. */
static void test_shared(void **state)
{
    struct pace p = {0};
    uint64_t sent[3] = {0}, place_us[3] = {0}, all = 0;
    pace_set(&p, RATE, 1000000);
    for (uint64_t now_us = 2000000; now_us < 12000000; now_us += 1000) {
        for (unsigned i = 0; i < 3; i++) {
            if (now_us < place_us[i])
                continue;
            place_us[i] = pace_take(&p, 40000, now_us);
            sent[i] += 40000;
            all += 40000;
        }
    }
    assert_in_range(all, 10 * RATE - 120000, 10 * RATE + RATE / 10 + 160000);
    for (unsigned i = 0; i < 3; i++)
        assert_in_range(sent[i], all / 3 - 40000, all / 3 + 40000);
}

static void test_unused(void **state)
{
    struct pace p = {0};
    pace_set(&p, RATE, 0);
    /* idle for an hour: no more than the burst is made good */
    uint64_t now_us = 3600000000u;
    assert_int_equal(pace_take(&p, 100000, now_us), now_us);
    assert_int_equal(pace_take(&p, 1, now_us), now_us);
    assert_int_equal(pace_take(&p, 1, now_us), now_us + 1);
}

static void test_changed(void **state)
{
    struct pace p = {0};
    pace_set(&p, 1000, 0);
    pace_take(&p, 1000000, 200000); /* sixteen minutes */
    assert_true(pace_take(&p, 1, 200000) > 1000000000 - 1);
    pace_set(&p, 1000, 300000); /* the same: those who wait go on waiting */
    assert_true(pace_take(&p, 1, 300000) > 1000000000 - 1);
    pace_set(&p, RATE, 300000);
    assert_int_equal(pace_take(&p, 1, 300000), 300000);
    pace_set(&p, 0, 300000);
    assert_int_equal(pace_take(&p, UINT64_MAX, 300000), 300000);
}

static void test_large(void **state)
{
    struct pace p = {0};
    pace_set(&p, UINT64_C(1) << 40, 0);
    pace_take(&p, UINT64_C(1) << 50, 1000000); /* 1024 s, without overflow */
    assert_in_range(pace_take(&p, 1, 1000000), UINT64_C(1024) * 1000000, UINT64_C(1026) * 1000000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_none),   cmocka_unit_test(test_shared),
        cmocka_unit_test(test_unused), cmocka_unit_test(test_changed),
        cmocka_unit_test(test_large),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
