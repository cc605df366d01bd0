/* Only keys that are stored are read, in whatever order inserts end. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "load/inserts.h"

static void begin(struct inserts *in, uint64_t expected)
{
    uint64_t key = 0;
    assert_true(inserts_begin(in, &key));
    assert_int_equal(key, expected);
}

static void test_no_gap_is_read(void **state)
{
    struct inserts *in = inserts_create(10, 13, true);
    uint64_t key;
    for (key = 10; key < 13; key++)
        begin(in, key);
    assert_false(inserts_begin(in, &key));
    inserts_end(in, 12, true);
    assert_int_equal(inserts_there(in), 10);
    inserts_end(in, 11, false);
    inserts_end(in, 10, true);
    assert_int_equal(inserts_there(in), 11);
    assert_int_equal(inserts_stored(in), 2);
    begin(in, 11);
    inserts_end(in, 11, true);
    assert_int_equal(inserts_there(in), 13);
    inserts_free(in);
}

/* Every third insert fails, as if its server were down for a while. */
static void test_failed_keys_leave_room(void **state)
{
    struct inserts *in = inserts_create(0, UINT64_MAX, true);
    uint64_t key, errors = 0;
    for (unsigned i = 0; i < 3000; i++) {
        assert_true(inserts_begin(in, &key));
        inserts_end(in, key, key % 3 != 0);
        errors += key % 3 == 0;
    }
    assert_in_range(errors, 1000, 1200);
    assert_int_equal(inserts_there(in), 0);
    for (unsigned i = 0; i < 1000 * (INSERTS_BETWEEN + 1); i++) {
        assert_true(inserts_begin(in, &key));
        inserts_end(in, key, true);
    }
    assert_int_equal(inserts_there(in), inserts_stored(in));
    inserts_free(in);
}

static void test_far_behind(void **state)
{
    struct inserts *in = inserts_create(0, UINT64_MAX, false);
    begin(in, 0);
    for (uint64_t key = 1; key < INSERTS_AHEAD_MAX; key++) {
        assert_int_equal(inserts_there(in), 0);
        begin(in, key);
        inserts_end(in, key, true);
    }
    begin(in, INSERTS_AHEAD_MAX);
    inserts_end(in, 0, true); /* key 0 shares a ring slot with the newest key */
    assert_int_equal(inserts_there(in), INSERTS_AHEAD_MAX);
    inserts_free(in);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_gap_is_read),
        cmocka_unit_test(test_failed_keys_leave_room),
        cmocka_unit_test(test_far_behind),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
