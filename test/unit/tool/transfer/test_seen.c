/* The table of the keys that an import has read. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "transfer/seen.h"

static uint64_t add(struct seen *seen, const char *keyspace, uint64_t key, uint64_t line)
{
    return seen_add(seen, slice_str(keyspace), slice_make(&key, sizeof(key)), line);
}

static void test_keys_survive_growth_and_the_table_is_bounded(void **state)
{
    enum { KEYS = 5000 };
    struct seen seen = {.keys_max = KEYS};
    for (uint64_t key = 0; key < 4 * KEYS; key++)
        assert_int_equal(add(&seen, "0", key, key + 1), 0);
    assert_int_equal(seen.not_added, 3 * KEYS);
    assert_int_equal(seen.capacity, 8192);
    for (uint64_t key = 0; key < 2 * KEYS; key++)
        assert_int_equal(add(&seen, "0", key, 99999), key < KEYS ? key + 1 : 0);
    assert_int_equal(add(&seen, "0", 7, UINT64_C(1) << 32), 99999);
    assert_int_equal(add(&seen, "0", 7, 1), UINT32_MAX);
    assert_int_equal(add(&seen, "1", 7, 1), 0);
    assert_int_equal(add(&seen, "1", 7, 2), 1); /* as the siblings of an export */
    seen_done(&seen);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_keys_survive_growth_and_the_table_is_bounded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
