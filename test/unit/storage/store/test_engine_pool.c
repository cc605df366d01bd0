/* Table and cache share one pool of memory. The fixture gives each 16 MiB. */
#include <stdio.h>

#include "store/engine_fixture.h"
#include "store/engine_limit.h"

#define MIB (UINT64_C(1) << 20)

static void begin(struct fixture *f, uint64_t extra_bytes)
{
    start(f, false);
    engine_resize(f->e, 16 * MIB, 16 * MIB, true);
    engine_pool(f->e);
    engine_pool_extend(f->e, extra_bytes);
    turn(f);
}

static uint64_t used_mib(const struct fixture *f)
{
    struct engine_stats s;
    engine_stats(f->e, &s);
    return (s.table_bytes + s.frozen_bytes + s.cache_bytes + s.index_bytes) / MIB;
}

/* Writes about a mebibyte of new keys in each turn. No flush runs meanwhile. */
static void write_mib(struct fixture *f, unsigned mib, size_t value_bytes)
{
    static const uint8_t value[32000];
    static unsigned number;
    for (; mib > 0; mib--) {
        for (size_t i = 0; i < MIB / (value_bytes + 48); i++) {
            char name[16];
            snprintf(name, sizeof(name), "%u", number++);
            put_value(f, name, slice_make(value, value_bytes), 0);
        }
        turn(f);
    }
}

static void settle(struct fixture *f)
{
    flush(f);
    while (engine_turn(f->e, f->lsn, f->now_ms))
        continue;
}

static void fill_cache(struct fixture *f)
{
    for (unsigned i = 0; i < 6; i++) {
        write_mib(f, 6, 500);
        settle(f);
    }
}

static void test_cache_uses_what_the_table_leaves(void **state)
{
    struct fixture f;
    begin(&f, 0);
    fill_cache(&f);
    assert_in_range(used_mib(&f), 29, 32);
    write_mib(&f, 14, 32000); /* few rows, for which many must be evicted */
    assert_in_range(used_mib(&f), 29, 35);
    finish(&f);
}

static void test_table_borrows_while_the_pool_is_extended(void **state)
{
    struct fixture f;
    begin(&f, 32 * MIB);
    write_mib(&f, 24, 32000);
    assert_int_equal(engine_freezes(f.e), 0);
    write_mib(&f, 12, 32000);
    assert_int_equal(engine_freezes(f.e), 1);
    assert_int_equal(engine_pressure(f.e), 0);
    engine_pool_extend(f.e, 0);
    turn(&f);
    assert_int_equal(engine_pressure(f.e), 1000);
    settle(&f);
    assert_int_equal(engine_pressure(f.e), 0);
    assert_in_range(used_mib(&f), 29, 32);
    finish(&f);
}

static void test_a_small_loan_comes_out_of_the_pool(void **state)
{
    struct fixture f;
    begin(&f, 0);
    engine_cache_lend(f.e, 4 * MIB);
    fill_cache(&f);
    assert_in_range(used_mib(&f), 25, 28);
    engine_cache_lend(f.e, 10 * MIB);
    settle(&f);
    assert_in_range(used_mib(&f), 3, 7);
    finish(&f);
}

static void test_clients_do_not_suspend_the_pool(void **state)
{
    struct fixture f;
    begin(&f, 0);
    engine_cache_yield(f.e, 10 * MIB);
    fill_cache(&f);
    assert_in_range(used_mib(&f), 19, 22);
    finish(&f);
}

static void test_loans_are_void_while_a_command_fetches_in_vain(void **state)
{
    struct fixture f;
    begin(&f, 0);
    engine_cache_yield(f.e, 10 * MIB);
    engine_cache_lend(f.e, 10 * MIB);
    engine_cache_recall(f.e, 1);
    fill_cache(&f);
    assert_in_range(used_mib(&f), 3, 7);
    engine_cache_recall(f.e, 9);
    fill_cache(&f);
    assert_in_range(used_mib(&f), 29, 32);
    f.now_ms += 10000;
    settle(&f);
    assert_in_range(used_mib(&f), 3, 7);
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_cache_uses_what_the_table_leaves),
        cmocka_unit_test(test_table_borrows_while_the_pool_is_extended),
        cmocka_unit_test(test_a_small_loan_comes_out_of_the_pool),
        cmocka_unit_test(test_clients_do_not_suspend_the_pool),
        cmocka_unit_test(test_loans_are_void_while_a_command_fetches_in_vain),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
