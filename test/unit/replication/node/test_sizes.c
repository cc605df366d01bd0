/* What reports of two partitions add up to, and what they have evicted. */
#include "node/sizes.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static struct node *node;
static uint64_t now_us, late_us, term, age_ms;

static int setup(void **state)
{
    assert_int_equal(node_create(&(struct node_options){.shards = 1, .partitions = 2}, &node), 0);
    node->keyspaces.limit[0] = (struct size_limit){1000, SIZE_ALLKEYS_LRU};
    late_us = 0;
    term = 2;
    age_ms = 1;
    return 0;
}

static int teardown(void **state)
{
    node_free(node);
    return 0;
}

static void report(unsigned partition, uint64_t bytes, uint64_t expiring_bytes)
{
    BUFFER_AUTO struct buffer body = {0};
    sizes_report_begin(&body, node, 0, 0, age_ms, ++now_us - late_us);
    sizes_report_add(&body, partition, term, bytes, expiring_bytes, bytes);
    sizes_hear(node, buffer_slice(&body), false, now_us);
}

static uint64_t rounds(unsigned count)
{
    uint64_t bytes = 0;
    while (count-- > 0)
        bytes += sizes_round(node, 0, now_us += SIZES_ROUND_US).bytes;
    return bytes;
}

static void test_an_excess_is_evicted_once(void **state)
{
    report(0, 900, 0);
    report(1, 600, 0);
    assert_int_equal(rounds(1), 100);
    assert_true(sizes_of(node, 0).known);
    assert_in_range(rounds(100), 350, 400);
}

static void test_late_reports_repeat_no_excess(void **state)
{
    uint64_t bytes = 0;
    for (; late_us < 2000000; late_us += SIZES_ROUND_US) {
        report(0, 2000, 0);
        bytes += rounds(1);
    }
    assert_in_range(bytes, 900, 1400); /* the first two count as in time */
}

static void test_a_deposed_leader_is_ignored(void **state)
{
    report(0, 900, 0);
    term--;
    report(0, 2000, 0);
    assert_int_equal(rounds(1), 0);
}

static void test_old_and_unknown_parts_evict_nothing(void **state)
{
    report(0, 900, 0);
    rounds(SIZES_FRESH_US / SIZES_ROUND_US);
    report(1, 600, 0);
    assert_int_equal(rounds(1), 0);
    report(0, 900, 0);
    report(1, SIZES_UNKNOWN, 0);
    assert_int_equal(rounds(1), 0);
    assert_false(sizes_of(node, 0).known);
    assert_int_equal(sizes_of(node, 0).bytes, 1500);
}

static void test_a_policy_applies_to_earlier_reports(void **state)
{
    report(0, 5000, 30);
    node->keyspaces.limit[0].policy = SIZE_NOEVICTION;
    assert_int_equal(rounds(1), 0);
    node->keyspaces.limit[0].policy = SIZE_VOLATILE_LRU;
    assert_int_equal(rounds(5), 30);
}

static void test_wrong_reports_are_ignored(void **state)
{
    BUFFER_AUTO struct buffer body = {0};
    sizes_report_begin(&body, node, 0, 0, 1, now_us);
    sizes_report_add(&body, 0, term, 5000, 0, 5000);
    for (size_t len = 0; len < body.len; len++)
        sizes_hear(node, slice_make(body.data, len), false, now_us);
    report(2, 5000, 0);
    report(1, 5000, 5001);
    assert_int_equal(rounds(1), 0);
    report(1, 5000, 0);
    node->keyspaces.id[0] = NODE_DBS; /* a flush */
    sizes_hear(node, buffer_slice(&body), false, now_us);
    assert_int_equal(rounds(1), 0);
    assert_int_equal(sizes_of(node, 0).bytes, 0);
}

static struct sizes_pace pace_at_ages(uint64_t large_ms, uint64_t small_ms, uint64_t small_bytes)
{
    age_ms = large_ms;
    report(0, 1100, 0);
    age_ms = small_ms;
    report(1, small_bytes, 0);
    return sizes_round(node, 0, now_us += SIZES_ROUND_US);
}

static void test_the_oldest_victims_set_the_pace(void **state)
{
    const struct sizes_pace pace = pace_at_ages(10, 8000, 400);
    assert_int_equal(pace.age_min_ms, 6000);
    assert_int_equal(pace.bytes, 100);
    assert_int_equal(pace.evictable_bytes, 400);
    assert_int_equal(pace_at_ages(6000, 8000, 400).evictable_bytes, 1500);
    assert_int_equal(pace_at_ages(10, 8000, 0).age_min_ms, 8);
    assert_int_equal(pace_at_ages(1, 0, 0).age_min_ms, 1);
}

static void test_only_the_first_ages_are_awaited(void **state)
{
    pace_at_ages(1, 1, 400); /* as under CLIENT PAUSE */
    assert_int_equal(pace_at_ages(8000, 0, 400).age_min_ms, 0);
    assert_int_equal(pace_at_ages(8000, 8000, 400).age_min_ms, 6000);
    assert_int_equal(pace_at_ages(8000, 0, 400).age_min_ms, 6000);
    assert_int_equal(pace_at_ages(0, 0, 400).age_min_ms, 0);
    assert_int_equal(pace_at_ages(8000, 0, 400).age_min_ms, 0);
}

static void fit(void)
{
    report(0, 500, 0);
    report(1, 400, 0);
    rounds(2);
}

static void test_all_help_a_shard_that_keeps_writers_waiting(void **state)
{
    for (uint64_t slow_ms = 0; slow_ms <= 8000; slow_ms += 8000) {
        fit();
        for (unsigned n = 0; n < SIZES_FRESH_US / SIZES_ROUND_US; n++)
            assert_int_equal(pace_at_ages(10, slow_ms, 400 - n).age_min_ms, slow_ms * 3 / 4);
        assert_int_equal(pace_at_ages(10, slow_ms, 370).age_min_ms, 1);
    }
    /* A round goes by the size of the one before. */
    pace_at_ages(10, 8000, 10);
    assert_int_equal(pace_at_ages(10, 8000, 100).age_min_ms, 6000);
    assert_int_equal(pace_at_ages(10, 8000, 100).evictable_bytes, 1200);
}

/* Only a pace makes a shard learn its age. */
static void test_shards_without_an_age_help_too(void **state)
{
    fit();
    for (unsigned n = 0; n < SIZES_FRESH_US / SIZES_ROUND_US; n++)
        pace_at_ages(0, 0, 400 - n);
    struct sizes_pace pace = pace_at_ages(0, 0, 370);
    assert_int_equal(pace.age_min_ms, 1);
    assert_true(pace.bytes > 0);
}

static void test_inherited_excess_and_short_waits_need_no_help(void **state)
{
    for (unsigned n = 0; n < 100; n++)
        assert_int_equal(pace_at_ages(10, 8000, 400).age_min_ms, 6000);
    fit();
    for (unsigned n = 0; n < 100; n++)
        assert_int_equal(pace_at_ages(10, 8000, n % 10 == 0 ? 100 : 400).age_min_ms, 6000);
}

/* Each report tells of one eviction. */
static void hear(uint64_t sent_us, uint64_t bytes, bool as_copy)
{
    BUFFER_AUTO struct buffer body = {0}, copy = {0}, again = {0};
    sizes_report_begin(&body, node, 0, 1, 1, sent_us);
    sizes_report_add(&body, 0, term, bytes, 0, bytes);
    assert_true(sizes_report_copy(&copy, buffer_slice(&body)));
    assert_false(sizes_report_copy(&again, buffer_slice(&copy)));
    sizes_hear(node, buffer_slice(as_copy ? &copy : &body), false, now_us);
}

static void test_a_report_and_its_copy_count_once(void **state)
{
    for (unsigned n = 1; n <= 2; n++) {
        uint64_t sent_us = now_us;
        hear(sent_us, 1500, n == 1);
        assert_int_equal(rounds(1), 100);
        hear(sent_us, 1500, n == 2);
        assert_int_equal(rounds(1), 80);
        assert_int_equal(sizes_of(node, 0).evictions, n);
    }
}

static void test_an_overtaken_copy_is_ignored(void **state)
{
    hear(2, 900, false);
    rounds(SIZES_FRESH_US / SIZES_ROUND_US);
    hear(1, 5000, true);
    term--;
    hear(3, 5000, true);
    assert_int_equal(rounds(1), 0);
    assert_int_equal(sizes_of(node, 0).bytes, 900);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_an_excess_is_evicted_once, setup, teardown),
        cmocka_unit_test_setup_teardown(test_late_reports_repeat_no_excess, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_deposed_leader_is_ignored, setup, teardown),
        cmocka_unit_test_setup_teardown(test_old_and_unknown_parts_evict_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_policy_applies_to_earlier_reports, setup, teardown),
        cmocka_unit_test_setup_teardown(test_wrong_reports_are_ignored, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_oldest_victims_set_the_pace, setup, teardown),
        cmocka_unit_test_setup_teardown(test_only_the_first_ages_are_awaited, setup, teardown),
        cmocka_unit_test_setup_teardown(test_all_help_a_shard_that_keeps_writers_waiting, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_shards_without_an_age_help_too, setup, teardown),
        cmocka_unit_test_setup_teardown(test_inherited_excess_and_short_waits_need_no_help, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_report_and_its_copy_count_once, setup, teardown),
        cmocka_unit_test_setup_teardown(test_an_overtaken_copy_is_ignored, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
