/* Detection of wall clock steps. Requests carry a wall clock deadline only while it is steady. */
#include "handlers/fake_fixture.h"
#include "route/reach.h"

#define MINUTE_MS 60000

static void pass_ms(uint64_t ms)
{
    node->mono_us += ms * 1000;
    node->wall_ms += ms;
}

/* A hung disk makes a turn last seconds. That must not count as a clock step, since stale writes
 * may be queued just then. */
static void test_long_turn(void **state)
{
    struct reach r = {.front = node->shards[0].front};
    assert_true(reach_clock_steady(&r));
    pass_ms(node->turn_ms = 6000);
    assert_true(reach_clock_steady(&r));
    assert_int_equal(reach_wall_ms(&r), node->wall_ms);
    node->turn_ms = 0;
    assert_true(reach_clock_steady(&r));
}

static void test_set(void **state)
{
    struct reach r = {.front = node->shards[0].front};
    assert_true(reach_clock_steady(&r));
    node->wall_ms -= 3000;
    assert_false(reach_clock_steady(&r));
    pass_ms(MINUTE_MS - 1);
    assert_false(reach_clock_steady(&r));
    pass_ms(2);
    assert_true(reach_clock_steady(&r));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_long_turn, setup, teardown),
        cmocka_unit_test_setup_teardown(test_set, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
