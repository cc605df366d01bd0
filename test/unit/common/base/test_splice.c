#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/prng.h"
#include "base/splice.h"
#include "base/status.h"

static void test_bytes(void **state)
{
    BUFFER_AUTO struct buffer out = {0};
    struct splice splice;
    assert_true(splice_compute(0x0102, slice_str("the quick brown fox jumps over"),
                               slice_str("the quick red fox jumps over"), &splice));
    splice_encode(&out, &splice);
    assert_int_equal(out.len, 13);
    assert_memory_equal(out.data, "\2\1\0\0\0\0\0\0\x0a\5red", 13);
}

static void test_it_must_save_half(void **state)
{
    struct splice splice;
    struct slice base = slice_str("abcdefghijklmnopqrstuv");
    assert_true(splice_compute(1, base, slice_str("abcdefghijk-mnopqrstuv"), &splice));
    assert_false(splice_compute(1, base, slice_str("abcdefghijk--nopqrstuv"), &splice));
    assert_false(splice_compute(1, (struct slice){0}, base, &splice));
    assert_false(splice_compute(1, base, (struct slice){0}, &splice));
}

/* Bytes are 0 or 1, so that prefix and suffix often could overlap. */
static void test_random_changes_come_back(void **state)
{
    struct prng prng = prng_make(1);
    uint8_t bytes[810];
    for (uint64_t i = 0; i < 5000; i++) {
        BUFFER_AUTO struct buffer value = {0}, encoded = {0}, applied = {0};
        for (size_t k = 0; k < sizeof(bytes); k++)
            bytes[k] = prng_below(&prng, 1 + i % 50) == 1;
        struct slice base = slice_make(bytes, 100 + prng_below(&prng, 700));
        size_t removed = prng_below(&prng, 20), added = prng_below(&prng, 10);
        size_t offset = prng_below(&prng, base.len - removed + 1);
        buffer_append(&value, bytes, offset);
        buffer_append(&value, bytes + 800, added);
        buffer_append(&value, bytes + offset + removed, base.len - offset - removed);

        struct splice splice, decoded;
        assert_true(splice_compute(i, base, buffer_slice(&value), &splice));
        assert_true(splice.added.len <= added);
        splice_encode(&encoded, &splice);
        assert_int_equal(splice_decode(buffer_slice(&encoded), &decoded), 0);
        assert_int_equal(decoded.base_id, i);
        assert_int_equal(splice_apply(&applied, base, &decoded), 0);
        assert_true(slice_equal(buffer_slice(&applied), buffer_slice(&value)));
    }
}

static void test_bad_splices(void **state)
{
    BUFFER_AUTO struct buffer out = {0};
    const struct splice beyond[] = {
        {.offset = 4}, {.offset = 2, .removed = 2}, {.offset = 2, .removed = UINT64_MAX}};
    struct splice splice;
    for (size_t len = 0; len < 10; len++)
        assert_int_equal(splice_decode(slice_make("12345678\1\1", len), &splice), ST_CORRUPT);
    for (size_t i = 0; i < 3; i++)
        assert_int_equal(splice_apply(&out, slice_str("abc"), &beyond[i]), ST_CORRUPT);
    assert_int_equal(out.len, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_bytes),
        cmocka_unit_test(test_it_must_save_half),
        cmocka_unit_test(test_random_changes_come_back),
        cmocka_unit_test(test_bad_splices),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
