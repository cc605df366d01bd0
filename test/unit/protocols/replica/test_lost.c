/* Rows of the conflict ledger: order, encoding, and invalid input. */
#include "replica/lost.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "base/status.h"

static struct record record_of(const char *value, uint64_t stamp)
{
    return (struct record){.value = slice_str(value), .actor = 7, .counter = 3, .stamp = stamp};
}

/* A key's rows are adjacent, newest first. Keyspaces don't mix. */
static void test_order(void **state)
{
    uint8_t early[LOST_KEY_BYTES], late[LOST_KEY_BYTES], other[LOST_KEY_BYTES],
        next[LOST_KEY_BYTES], prefix[LOST_PREFIX_BYTES];
    struct record before = record_of("a", 100), after = record_of("b", 200);
    struct slice key = slice_str("cart");
    lost_key(early, 255, key, &before);
    lost_key(late, 255, key, &after);
    lost_key(other, 255, slice_str("cart2"), &after);
    lost_key(next, 256, key, &after);
    lost_prefix(prefix, 255, key);
    assert_memory_equal(early, prefix, sizeof(prefix));
    assert_memory_equal(late, prefix, sizeof(prefix));
    assert_true(memcmp(late, early, sizeof(late)) < 0);
    assert_memory_not_equal(other, prefix, sizeof(prefix));
    assert_true(memcmp(other, next, sizeof(next)) < 0);
    assert_int_equal(lost_incarnation(slice_make(next, sizeof(next))), 256);
}

static void test_bytes(void **state)
{
    BUFFER_AUTO struct buffer out = {0};
    struct lost lost = {.node = 9, .key = slice_str("cart"), .record = record_of("apples", 5)}, got;
    lost_write(&out, &lost);
    assert_int_equal(lost_read(buffer_slice(&out), &got), 0);
    assert_int_equal(got.node, 9);
    assert_true(slice_equal(got.key, lost.key));
    assert_true(slice_equal(got.record.value, lost.record.value));
    assert_int_equal(got.record.stamp, 5);

    /* The value takes the rest of the row. Any truncation before it is an error. */
    for (size_t len = 0; len < out.len - lost.record.value.len; len++)
        assert_int_equal(lost_read(slice_make(out.data, len), &got), ST_PROTOCOL);
    out.data[0] = 2;
    assert_int_equal(lost_read(buffer_slice(&out), &got), ST_VERSION);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_order),
        cmocka_unit_test(test_bytes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
