/* A wall clock is checked against other nodes' clocks. The verdict stays when those nodes go
 * down. */
#include "base/wall_judge.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define SKEW   500
#define HOURS  28800000
#define BASE   INT64_C(1700000000000)
#define SECOND UINT64_C(1000000)

/* Feeds clock samples, relative to BASE, to the judge at second `at_s`. */
static void hear(struct wall_judge *j, unsigned at_s, int64_t own, size_t members, size_t count,
                 int64_t first, int64_t second)
{
    int64_t others[] = {BASE + first, BASE + second};
    wall_judge_hear(j, at_s * SECOND, BASE + own, others, count, 0, members, SKEW);
}

static int64_t time_of(const struct wall_judge *j, int64_t own)
{
    return wall_judge_time(j, BASE + own) - BASE;
}

static void test_bad_stands_without_witnesses(void **state)
{
    struct wall_judge j = {0};
    hear(&j, 1, 0, 3, 2, 10, -10);
    assert_false(j.bad);
    hear(&j, 2, HOURS, 3, 2, 10, -10);
    assert_true(j.bad);
    hear(&j, 3, HOURS, 3, 1, 10, 0); /* one peer goes down, then the other */
    assert_true(j.bad);
    hear(&j, 100000, HOURS, 3, 0, 0, 0);
    assert_true(j.bad);
    assert_in_range(time_of(&j, HOURS) + SKEW, 0, 2 * SKEW);
}

/* The clock is stepped while no peer is reachable. */
static void test_step_alone(void **state)
{
    struct wall_judge j = {0};
    hear(&j, 1, 0, 3, 2, 0, 0);
    assert_false(wall_judge_look(&j, 5 * SECOND, BASE - HOURS, SKEW));
    assert_int_equal(time_of(&j, -HOURS), 0);
}

static void test_put_right(void **state)
{
    struct wall_judge j = {0};
    hear(&j, 1, HOURS, 3, 2, 0, 0);
    assert_true(j.bad);
    assert_false(wall_judge_look(&j, 3600 * SECOND, BASE + HOURS / 2, SKEW)); /* half corrected */
    assert_true(wall_judge_look(&j, 3600 * SECOND, BASE + 100, SKEW));
    assert_int_equal(time_of(&j, 100), 100);
}

static void test_majority_agrees(void **state)
{
    struct wall_judge j = {0};
    hear(&j, 1, HOURS, 5, 2, 0, 0);
    assert_true(j.bad);
    hear(&j, 2, HOURS, 5, 1, HOURS, 0); /* only two of five agree */
    assert_true(j.bad);
    assert_int_equal(time_of(&j, HOURS), 0);
    hear(&j, 3, HOURS, 5, 2, HOURS, HOURS + 100);
    assert_false(j.bad);
}

/* All clocks are stepped in turn. Each counts as bad until a majority has the new time. */
static void test_all_are_set(void **state)
{
    struct wall_judge first = {0}, second = {0};
    int64_t old[] = {BASE};
    hear(&first, 1, 0, 3, 2, 0, 0);
    hear(&second, 1, 0, 3, 2, 0, 0);
    hear(&first, 2, HOURS, 3, 2, 0, 0);
    assert_true(first.bad);
    wall_judge_hear(&second, 3 * SECOND, BASE + HOURS, old, 1, 1, 3, SKEW);
    assert_false(second.bad);
    hear(&first, 4, HOURS, 3, 2, 0, HOURS);
    assert_false(first.bad);
}

/* If only two clocks disagree, either could be wrong, so the earlier time is used. */
static void test_doubt(void **state)
{
    struct wall_judge j = {0};
    hear(&j, 1, HOURS, 3, 1, 0, 0);
    assert_false(j.bad);
    assert_int_equal(time_of(&j, HOURS), 0);
    assert_false(wall_judge_unheard(&j));
    hear(&j, 10, HOURS, 3, 0, 0, 0);
    assert_true(wall_judge_unheard(&j));
    j = (struct wall_judge){0};
    hear(&j, 1, 0, 3, 1, HOURS, 0);
    assert_int_equal(time_of(&j, 0), 0);
    hear(&j, 2, 0, 3, 2, HOURS, HOURS); /* a third clock breaks the tie */
    assert_true(j.bad);
    assert_int_equal(time_of(&j, 0), HOURS);
}

static void test_alone_is_right(void **state)
{
    struct wall_judge j = {0};
    hear(&j, 1, 0, 1, 0, 0, 0);
    hear(&j, 2, HOURS, 1, 0, 0, 0);
    assert_false(j.bad);
    assert_int_equal(time_of(&j, HOURS), HOURS);
    hear(&j, 3, HOURS, 2, 0, 0, 0); /* with a second member, its own clock is no evidence */
    assert_false(j.bad);
    assert_false(j.known);
}

static void test_old_evidence(void **state)
{
    struct wall_judge j = {0};
    hear(&j, 1, 0, 3, 2, 0, 0);
    assert_false(wall_judge_look(&j, 2 * SECOND, BASE + 1000, SKEW));
    hear(&j, 3, 0, 3, 2, 0, 0);
    assert_true(wall_judge_look(&j, 1003 * SECOND, BASE + 1000, SKEW)); /* could be drift */
    assert_false(wall_judge_look(&j, 1003 * SECOND, BASE + HOURS, SKEW));
}

/* On a long-isolated node this offset could be drift, but not if it appears within a second. */
static void test_step_is_no_drift(void **state)
{
    struct wall_judge j = {0};
    hear(&j, 1, 0, 3, 2, 0, 0);
    assert_false(wall_judge_stepped(&j, 3600 * SECOND, BASE, SKEW));
    assert_true(wall_judge_stepped(&j, 3601 * SECOND, BASE + 60000, SKEW));
    assert_false(wall_judge_stepped(&j, 3602 * SECOND, BASE + 60000, SKEW)); /* reported once */
    assert_true(j.bad);
    /* a correction is not reported */
    assert_false(wall_judge_stepped(&j, 3603 * SECOND, BASE, SKEW));
    assert_false(j.bad);
}

static void test_restart(void **state)
{
    struct wall_judge j = {0};
    hear(&j, 1, HOURS, 3, 2, 0, 0);
    uint64_t kept = wall_judge_keep(&j);
    struct wall_judge again = wall_judge_resume(kept, 5 * SECOND);
    hear(&again, 6, HOURS, 3, 1, 0, 0);
    assert_true(again.bad);
    assert_int_equal(time_of(&again, HOURS), 0);
    assert_true(wall_judge_look(&again, 7 * SECOND, BASE, SKEW));
    assert_false(wall_judge_resume(CLOCK_KEPT_NONE, 0).known);
    assert_false(wall_judge_kept_differs(kept, kept));
    assert_true(wall_judge_kept_differs(kept, wall_judge_keep(&again)));
}

/* A reboot resets the monotonic clock, so a majority must decide whether the wall clock was
 * fixed. */
static void test_reboot(void **state)
{
    struct wall_judge j = {0};
    int64_t off_ms;
    hear(&j, 1, HOURS, 3, 2, 0, 0);
    assert_true(wall_judge_kept_bad(wall_judge_keep(&j), BASE + HOURS, &off_ms));
    assert_int_equal(off_ms, HOURS);
    j = wall_judge_resume(wall_judge_kept_anew(off_ms, BASE), SECOND);
    hear(&j, 2, 0, 3, 0, 0, 0);
    assert_true(j.bad);
    assert_int_equal(time_of(&j, 0), -HOURS);
    hear(&j, 3, 0, 3, 1, 0, 0);
    assert_false(j.bad);
    assert_int_equal(time_of(&j, 0), 0);
    j = wall_judge_resume(wall_judge_kept_anew(-HOURS, BASE), SECOND); /* the clock was behind */
    hear(&j, 2, 0, 3, 0, 0, 0);
    assert_true(j.bad);
    assert_int_equal(time_of(&j, 0), 0);
    hear(&j, 3, 0, 3, 1, HOURS, 0); /* still behind: one peer is enough to confirm */
    assert_true(j.bad);
    assert_int_equal(time_of(&j, 0), HOURS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_bad_stands_without_witnesses),
        cmocka_unit_test(test_step_alone),
        cmocka_unit_test(test_put_right),
        cmocka_unit_test(test_majority_agrees),
        cmocka_unit_test(test_all_are_set),
        cmocka_unit_test(test_doubt),
        cmocka_unit_test(test_alone_is_right),
        cmocka_unit_test(test_old_evidence),
        cmocka_unit_test(test_step_is_no_drift),
        cmocka_unit_test(test_restart),
        cmocka_unit_test(test_reboot),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
