/* The estimate of when a key was last flushed is never too early, and seldom too late. */
#include <stdio.h>

#include "base/prng.h"
#include "store/engine_filter.h"
#include "store/engine_fixture.h"

#define KEYS  400
#define PLACE ('a' % PARTITIONS)

static struct key key_number(char name[8], unsigned number)
{
    snprintf(name, 8, "a%03u", number);
    return key_in(SPACE, name);
}

static void test_last_flush_is_known(void **state)
{
    struct fixture f;
    struct prng prng = prng_make(5);
    uint64_t last[KEYS] = {0};
    unsigned exact = 0, looks = 0;
    char name[8];
    start(&f, false);
    engine_keep_deleted(f.e, PLACE, 0);
    for (unsigned round = 1; round <= 40; round++) {
        bool put_now[KEYS] = {false};
        for (unsigned n = 0; n < 10; n++) {
            unsigned number = (unsigned)prng_below(&prng, KEYS);
            key_number(name, number);
            put(&f, name, "value");
            put_now[number] = true;
        }
        flush(&f);
        for (unsigned i = 0; i < KEYS; i++) {
            struct key key = key_number(name, i);
            last[i] = put_now[i] ? engine_freezes(f.e) : last[i];
            uint64_t said = engine_filter_last(f.e, &key);
            assert_true(said >= last[i] && said <= engine_freezes(f.e));
            exact += said == last[i];
            looks++;
        }
    }
    assert_true(exact > looks * 8 / 10);
    finish(&f);
}

/* Old flushes lose their filters. Only the latest of those flushes is remembered. */
static void test_old_filters_go(void **state)
{
    struct fixture f;
    char name[8];
    start(&f, false);
    engine_keep_deleted(f.e, PLACE, 0);
    for (unsigned i = 0; i < 100; i++) {
        key_number(name, i);
        put(&f, name, "value");
        flush(&f);
    }
    struct key newest = key_number(name, 99);
    assert_int_equal(engine_filter_last(f.e, &newest), engine_freezes(f.e));
    struct key first = key_number(name, 0);
    uint64_t last = engine_filter_last(f.e, &first);
    assert_in_range(last, 36, 99);
    assert_true(f.e->filters_count <= 64);
    finish(&f);
}

/* A partition that keeps no tombstones causes no filter, and its keys are in none. */
static void test_only_where_deletes_stay(void **state)
{
    struct fixture f;
    start(&f, false);
    put(&f, "a", "value");
    flush(&f);
    assert_int_equal(f.e->filters_count, 0);
    engine_keep_deleted(f.e, PLACE, 0);
    put(&f, "a", "value");
    put(&f, "b", "value");
    flush(&f);
    struct key in = key_in(SPACE, "a"), out = key_in(SPACE, "b");
    assert_int_equal(engine_filter_last(f.e, &in), engine_freezes(f.e));
    assert_int_equal(engine_filter_last(f.e, &out), 0);
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_last_flush_is_known),
        cmocka_unit_test(test_old_filters_go),
        cmocka_unit_test(test_only_where_deletes_stay),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
