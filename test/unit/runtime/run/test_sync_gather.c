/* A sync is delayed only while frames keep arriving, and only briefly. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "run/shard/sync_gather.h"

static void test_a_turn_without_frames_ends_it(void **state)
{
    struct sync_gather g = {0};
    sync_gather_frame(&g);
    assert_false(sync_gather_pending(&g));
    sync_gather_ask(&g, 10);
    assert_false(sync_gather_over(&g, 11));
    sync_gather_ask(&g, 12);
    assert_true(sync_gather_over(&g, 13));
    assert_false(sync_gather_pending(&g));
}

static void test_frames_put_it_off_until_the_limit(void **state)
{
    struct sync_gather g = {0};
    for (uint64_t now_us = 0; now_us <= SYNC_GATHER_US; now_us++) {
        sync_gather_frame(&g);
        sync_gather_ask(&g, now_us);
        assert_int_equal(sync_gather_over(&g, now_us), now_us == SYNC_GATHER_US);
    }
}

static void test_a_long_turn_syncs_at_once(void **state)
{
    struct sync_gather g = {0};
    sync_gather_ask(&g, 10);
    assert_true(sync_gather_over(&g, 10 + SYNC_GATHER_US));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_turn_without_frames_ends_it),
        cmocka_unit_test(test_frames_put_it_off_until_the_limit),
        cmocka_unit_test(test_a_long_turn_syncs_at_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
