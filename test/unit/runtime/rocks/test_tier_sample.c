/* A sample estimates the share of a file's bytes that can be purged, and stores no value data. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "rocks/tier_sample.h"
#include "store/record.h"

static void add(struct tier_sample *s, unsigned rows, size_t value_bytes, uint8_t flags, bool stays)
{
    static char secret[100000];
    BUFFER_AUTO struct buffer row = {0}, value = {0};
    memset(secret, 's', sizeof(secret));
    row_key_encode(&row, 1, 0, 1, slice_str("a key of some length"));
    record_encode(&value, &(struct record){.value = slice_make(secret, value_bytes),
                                           .versions = slice_make(secret, 9),
                                           .counter = UINT64_MAX,
                                           .expire_ms = 7,
                                           .flags = flags | RECORD_VERSIONED});
    for (unsigned i = 0; i < rows; i++)
        tier_sample_add(s, (const char *)row.data, row.len, (const char *)value.data, value.len,
                        stays);
}

static bool expires(void *ctx, const char *row, size_t row_len, const char *value, size_t value_len)
{
    struct record record;
    return record_decode(slice_make(value, value_len), &record) == 0 && record_expiry(&record) == 7;
}

static unsigned percent_expiring(const struct tier_sample *s)
{
    char bytes[TIER_SAMPLE_BYTES_MAX];
    size_t len = tier_sample_encode(s, bytes);
    assert_null(memmem(bytes, len, "ss", 2));
    return tier_sample_percent(bytes, len, expires, NULL);
}

static void test_share_is_of_bytes(void **state)
{
    struct tier_sample s = {0};
    assert_int_equal(percent_expiring(&s), 0);
    add(&s, 10, 100000, RECORD_EXPIRES, false);
    assert_int_equal(percent_expiring(&s), 100);
    add(&s, 10000, 32, 0, false); /* 1000 times the rows, but the same total bytes */
    assert_in_range(percent_expiring(&s), 46, 54);
    add(&s, 20, 100000, RECORD_EXPIRES, true);
    assert_in_range(percent_expiring(&s), 21, 29);
}

static void test_cut_sample(void **state)
{
    struct tier_sample s = {0};
    char bytes[TIER_SAMPLE_BYTES_MAX];
    add(&s, 1, 10, RECORD_EXPIRES, false);
    size_t len = tier_sample_encode(&s, bytes), row_len = len / s.count;
    for (size_t cut = 1; cut <= len; cut++)
        assert_int_equal(tier_sample_percent(bytes, cut, expires, NULL), cut % row_len ? 0 : 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_share_is_of_bytes),
        cmocka_unit_test(test_cut_sample),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
