/* Backup rows survive a round trip, and malformed bytes are distinguished from the end of input. */
#include "wire/backup_row.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include "base/check.h"
#include "base/status.h"

static const struct backup_row samples[] = {
    {.kind = BACKUP_ROW,
     .space = 7,
     .expire_ms = 12345678901234,
     .key = {(uint8_t *)"k", 1},
     .value = {(uint8_t *)"value", 5}},
    {.kind = BACKUP_ROW},
    {.kind = BACKUP_ROW, .form = BACKUP_HEAD},
    {.kind = BACKUP_GONE, .form = BACKUP_NODE},
    {.kind = BACKUP_PUT, .form = BACKUP_NODE, .key = {(uint8_t *)"a transaction 0123 N", 20}},
    {.kind = BACKUP_PUT, .space = 1, .key = {(uint8_t *)"a transaction 0123 key", 22}},
    {.kind = BACKUP_DELETE, .space = 1, .key = {(uint8_t *)"a transaction 0123 key", 22}},
    {.kind = BACKUP_DECISION, .key = {(uint8_t *)"a transaction 0123", 18}},
};

static void test_there_and_back(void **state)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct backup_row row;
    for (size_t i = 0; i < ARRAY_SIZE(samples); i++)
        backup_row_put(&bytes, &samples[i]);
    struct slice left = buffer_slice(&bytes);
    for (size_t i = 0; i < ARRAY_SIZE(samples); i++) {
        assert_int_equal(backup_row_take(&left, &row), 0);
        assert_int_equal(row.kind, samples[i].kind);
        assert_int_equal(row.form, samples[i].form);
        assert_int_equal(row.space, samples[i].space);
        assert_int_equal(row.expire_ms, samples[i].expire_ms);
        assert_true(slice_equal(row.key, samples[i].key));
        assert_true(slice_equal(row.value, samples[i].value));
    }
    assert_int_equal(backup_row_take(&left, &row), ST_NOTFOUND);
}

static void test_malformed(void **state)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct backup_row row;
    backup_row_put(&bytes, &samples[0]);
    for (size_t len = 1; len < bytes.len; len++) {
        struct slice cut = slice_make(bytes.data, len);
        assert_int_equal(backup_row_take(&cut, &row), ST_PROTOCOL);
        assert_int_equal(cut.len, len);
    }
    for (unsigned kind = 0; kind < 256; kind++) { /* a key too short for a transaction's name */
        struct slice left = buffer_slice(&bytes);
        bytes.data[0] = (uint8_t)kind;
        bool known =
            (kind < 64 || kind / 16 == 15) && (kind % 16 == BACKUP_ROW || kind % 16 == BACKUP_GONE);
        assert_int_equal(backup_row_take(&left, &row), known ? 0 : ST_PROTOCOL);
    }
}

static void test_siblings(void **state)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct slice value;
    uint64_t expire_ms;
    backup_sibling_put(&bytes, slice_str("milk"), 7);
    for (size_t len = 0; len <= bytes.len; len++) {
        struct slice left = slice_make(bytes.data, len);
        assert_int_equal(backup_sibling_take(&left, &value, &expire_ms), len == bytes.len);
        assert_int_equal(left.len, len == bytes.len ? 0 : len);
    }
    assert_true(slice_equal(value, slice_str("milk")) && expire_ms == 7);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_there_and_back),
        cmocka_unit_test(test_malformed),
        cmocka_unit_test(test_siblings),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
