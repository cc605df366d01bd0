/* Dead rows leave memory, and those that still matter are found in the tier. */
#include <stdio.h>

#include "store/engine_fixture.h"
#include "store/engine_limit.h"

#define ROWS 40000

static struct engine_stats pass_a_minute(struct fixture *f)
{
    struct engine_stats stats;
    for (unsigned i = 0; i < 60; i++) {
        f->now_ms += 1000;
        turns_and_work(f);
    }
    engine_stats(f->e, &stats);
    return stats;
}

/* Half of the keys are deleted, and half expire. All are in the partition of "d". */
static void churn(struct fixture *f)
{
    char name[32];
    for (unsigned i = 0; i < ROWS; i++) {
        snprintf(name, sizeof(name), "d%u", i);
        put_value(f, name, slice_str("v"), f->now_ms + 1);
        if (i % 2 == 0)
            erase(f, name);
    }
}

static int peek(struct fixture *f, const char *name)
{
    const struct key key = key_in(SPACE, name);
    struct record r;
    return engine_peek(f->e, &key, &r);
}

static void test_only_void_rows_become_absent(void **state)
{
    struct fixture f;
    start(&f, false);
    const struct key head = key_in(SPACE, "head");
    const struct record typed = record_make(slice_str("h"), f.now_ms + 1, true);
    engine_put(f.e, &head, &typed);
    engine_keep_deleted(f.e, key_in(SPACE, "quorum").partition, 0);
    erase(&f, "quorum");
    engine_partition(f.e, key_in(SPACE, "behind").partition)->judge_ms = f.now_ms;
    put_value(&f, "behind", slice_str("v"), f.now_ms + 1);
    put_value(&f, "live", slice_str("v"), f.now_ms + 1000000);
    churn(&f);
    assert_int_equal(pass_a_minute(&f).records, 1);
    assert_int_equal(peek(&f, "live"), 0);
    assert_int_equal(peek(&f, "d0"), ST_NOTFOUND);
    assert_int_equal(peek(&f, "d1"), ST_NOTFOUND);
    assert_int_equal(peek(&f, "head"), ST_COLD);
    assert_int_equal(peek(&f, "quorum"), ST_COLD);
    assert_int_equal(peek(&f, "behind"), ST_COLD);
    finish(&f);
}

static void test_kept_and_unflushed_rows_stay(void **state)
{
    struct fixture f;
    start(&f, false);
    churn(&f);
    engine_cache_keep(f.e, true);
    assert_int_equal(pass_a_minute(&f).records, ROWS);
    erase(&f, "late");
    engine_cache_keep(f.e, false);
    assert_int_equal(pass_a_minute(&f).records, 1);
    assert_int_equal(peek(&f, "late"), 0);
    finish(&f);
}

static void test_a_minority_of_dead_rows_causes_no_flush(void **state)
{
    struct fixture f;
    char name[32];
    start(&f, false);
    churn(&f);
    for (unsigned i = 0; i < 2 * ROWS; i++) {
        snprintf(name, sizeof(name), "l%u", i);
        put(&f, name, "v");
    }
    assert_int_equal(pass_a_minute(&f).flushes, 0);
    finish(&f);
}

static void test_runs_again_after_the_table_has_shrunk(void **state)
{
    struct fixture f;
    char name[32];
    start(&f, false);
    for (unsigned i = 0; i < ROWS / 2; i++) {
        snprintf(name, sizeof(name), "l%u", i);
        put(&f, name, "v");
    }
    churn(&f);
    struct engine_stats stats = pass_a_minute(&f);
    assert_int_equal(stats.records, ROWS / 2);
    assert_int_equal(stats.evictions, 0); /* these would say that the cache is too small */
    engine_drop_keyspace(f.e, SPACE);
    assert_int_equal(pass_a_minute(&f).records, 0);
    for (unsigned i = 0; i < ROWS; i++) {
        snprintf(name, sizeof(name), "d%u", i);
        const struct key key = key_in(SPACE + 1, name);
        engine_put(f.e, &key, &(struct record){.flags = RECORD_TOMBSTONE});
    }
    assert_int_equal(pass_a_minute(&f).records, 0);
    finish(&f);
}

/* Writes a MiB in few keys that expire at once. */
static void put_expiring_mib(struct fixture *f, const char *prefix, unsigned round)
{
    static const char value[16 << 10];
    char name[32];
    for (unsigned i = 0; i < 64; i++) {
        snprintf(name, sizeof(name), "%s%u.%u", prefix, round, i);
        put_value(f, name, slice_make(value, sizeof(value)), f->now_ms + 1);
    }
}

static void test_kept_values_leave_after_their_expiry(void **state)
{
    struct fixture f;
    start(&f, false);
    engine_keep_deleted(f.e, key_in(SPACE, "quorum").partition, 0);
    engine_partition(f.e, key_in(SPACE, "behind").partition)->judge_ms = f.now_ms;
    put_expiring_mib(&f, "quorum", 0);
    put_expiring_mib(&f, "quorum", 1);
    assert_int_equal(pass_a_minute(&f).records, 0);
    put_expiring_mib(&f, "behind", 0);
    put_expiring_mib(&f, "behind", 1);
    assert_int_equal(pass_a_minute(&f).records, 0);
    assert_int_equal(peek(&f, "quorum0.0"), ST_COLD);
    assert_int_equal(peek(&f, "behind0.0"), ST_COLD);
    finish(&f);
}

static void test_steady_expiry_causes_no_early_flush(void **state)
{
    struct fixture f;
    struct engine_stats stats;
    start(&f, false);
    engine_keep_deleted(f.e, key_in(SPACE, "quorum").partition, 0);
    for (unsigned second = 0; second < 30; second++) {
        if (second % 5 == 0)
            put_expiring_mib(&f, "quorum", second);
        f.now_ms += 1000;
        turns_and_work(&f);
    }
    engine_stats(f.e, &stats);
    assert_int_equal(stats.flushes, 0);
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_void_rows_become_absent),
        cmocka_unit_test(test_kept_and_unflushed_rows_stay),
        cmocka_unit_test(test_a_minority_of_dead_rows_causes_no_flush),
        cmocka_unit_test(test_runs_again_after_the_table_has_shrunk),
        cmocka_unit_test(test_kept_values_leave_after_their_expiry),
        cmocka_unit_test(test_steady_expiry_causes_no_early_flush),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
