#include "command/scan/scan_cursors.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/prng.h"
#include "base/status.h"

#define JAVASCRIPT_MAX (UINT64_C(1) << 53)

/* What is written is read, whatever the number of partitions. */
static void test_numbers(void **state)
{
    struct prng random = prng_make(7);
    for (unsigned partitions = 1; partitions <= 16384; partitions *= 2) {
        for (unsigned i = 0; i < 1000; i++) {
            uint64_t bytes = prng_u64(&random);
            struct slice key = slice_make(&bytes, sizeof(bytes));
            struct scan_position p = {.db = (unsigned)prng_u64(&random) % 64,
                                      .partition = (unsigned)prng_u64(&random) % partitions,
                                      .key_hash = scan_key_hash(partitions, key)};
            if (i % 2 == 0 && p.partition > 0)
                p.key_hash = 0;
            uint64_t cursor = scan_cursor_write(partitions, &p);
            struct scan_position found;
            assert_true(cursor != 0 && cursor < JAVASCRIPT_MAX);
            assert_int_equal(scan_cursor_read(partitions, cursor, &found), 0);
            assert_int_equal(found.db, p.db);
            assert_int_equal(found.partition, p.partition);
            assert_true(found.key_hash == p.key_hash);
            assert_false(found.home);

            cursor = scan_cursor_of_home(p.db, key);
            assert_true(cursor != 0 && cursor < JAVASCRIPT_MAX);
            assert_int_equal(scan_cursor_read(partitions, cursor, &found), 0);
            assert_true(found.home && found.db == p.db && found.key_hash == scan_key_hash(1, key));
        }
    }
}

static void test_made_up(void **state)
{
    struct scan_position found;
    unsigned taken = 0;
    for (uint64_t cursor = 1; cursor <= 51200; cursor++)
        taken += scan_cursor_read(256, cursor, &found) == 0;
    assert_true(taken < 300); /* one in 512 */
    assert_int_equal(scan_cursor_read(256, UINT64_MAX, &found), ST_NOTFOUND);
}

static void test_keys_kept(void **state)
{
    struct scan_cursors *t = scan_cursors_create();
    BUFFER_AUTO struct buffer key = {0};
    assert_false(scan_cursors_find(t, 5, &key));
    scan_cursors_keep(t, 5, slice_str("a key"));
    assert_true(scan_cursors_find(t, 5, &key));
    assert_true(slice_equal(buffer_slice(&key), slice_str("a key")));
    assert_false(scan_cursors_find(t, 6, &key));
    scan_cursors_keep_for_script(t, 8, slice_str("a script's key"));
    scan_cursors_keep_dead(t, 9, slice_str("a dead row's key"));
    for (uint64_t i = 100; i < 100 + 20 * SCAN_CURSORS_KEPT; i++)
        scan_cursors_keep(t, i, slice_str("another"));
    assert_true(scan_cursors_find(t, 8, &key));
    assert_true(scan_cursors_find(t, 9, &key));
    assert_false(scan_cursors_find(t, 5, &key));
    static const uint8_t text[SCAN_CURSORS_KEY_BYTES + 1];
    scan_cursors_keep(t, 7, slice_make(text, sizeof(text)));
    assert_false(scan_cursors_find(t, 7, &key));
    scan_cursors_destroy(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_numbers),
        cmocka_unit_test(test_made_up),
        cmocka_unit_test(test_keys_kept),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
