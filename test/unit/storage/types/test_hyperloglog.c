/* The encodings of a HyperLogLog, and damaged ones. test/suites/diff compares with Redis. */
#include "types/hyperloglog.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/prng.h"

#define HEADER_BYTES 16

static void fill(struct hyperloglog *h, uint64_t count, struct buffer *value)
{
    *h = (struct hyperloglog){0};
    for (uint64_t n = 0; n < count; n++)
        hyperloglog_add(h, slice_make(&n, sizeof(n)));
    hyperloglog_encode(h, value);
}

static void assert_decodes_to(struct slice value, const struct hyperloglog *h)
{
    struct hyperloglog back = {0};
    assert_true(hyperloglog_is(value));
    assert_true(hyperloglog_merge(&back, value));
    assert_memory_equal(back.registers, h->registers, sizeof(h->registers));
}

static void test_round_trip(void **state)
{
    BUFFER_AUTO struct buffer value = {0};
    struct hyperloglog h;
    for (uint64_t count = 0; count < 200000; count = count * 3 + 1) {
        fill(&h, count, &value);
        assert_decodes_to(buffer_slice(&value), &h);
        assert_int_equal(value.len == HYPERLOGLOG_BYTES_MAX, count > 2000);
        assert_in_range(hyperloglog_estimate(&h), count - count / 40, count + count / 40);
    }
}

static void test_high_ranks(void **state)
{
    BUFFER_AUTO struct buffer value = {0};
    struct hyperloglog h = {0};
    for (uint8_t rank = 32; rank <= 33; rank++) {
        memset(h.registers + HYPERLOGLOG_REGISTERS - 9, rank, 9);
        hyperloglog_encode(&h, &value);
        assert_decodes_to(buffer_slice(&value), &h);
        assert_int_equal(value.len == HYPERLOGLOG_BYTES_MAX, rank == 33);
    }
    memset(h.registers, 51, sizeof(h.registers));
    assert_int_equal(hyperloglog_estimate(&h), INT64_MAX);
    h.registers[5] = 52; /* no hash produces this value */
    hyperloglog_encode(&h, &value);
    assert_false(hyperloglog_merge(&(struct hyperloglog){0}, buffer_slice(&value)));
}

static void test_dense_merge_keeps_the_higher_rank(void **state)
{
    BUFFER_AUTO struct buffer value = {0};
    struct hyperloglog ours = {0}, theirs = {0}, both;
    struct prng random = prng_make(1);
    for (size_t i = 0; i < HYPERLOGLOG_REGISTERS; i++) {
        uint8_t a = ours.registers[i] = (uint8_t)(prng_u64(&random) % 52);
        uint8_t b = theirs.registers[i] = (uint8_t)(prng_u64(&random) % 52);
        both.registers[i] = a > b ? a : b;
    }
    hyperloglog_encode(&theirs, &value);
    for (size_t bit = 0; bit < (size_t)HYPERLOGLOG_REGISTERS * 6; bit++)
        assert_int_equal(value.data[HEADER_BYTES + bit / 8] >> bit % 8 & 1,
                         theirs.registers[bit / 6] >> bit % 6 & 1);
    assert_true(hyperloglog_merge(&ours, buffer_slice(&value)));
    assert_memory_equal(ours.registers, both.registers, sizeof(both.registers));
}

static void test_too_high_a_rank_is_found_anywhere(void **state)
{
    BUFFER_AUTO struct buffer value = {0};
    BUFFER_AUTO struct buffer copy = {0};
    for (size_t i = 0; i < HYPERLOGLOG_REGISTERS; i += 127) { /* from the first to the last */
        for (uint8_t rank = 51; rank <= 52; rank++) {
            struct hyperloglog h = {0};
            h.registers[i] = rank;
            hyperloglog_encode(&h, &value);
            assert_int_equal(hyperloglog_copy_dense(buffer_slice(&value), &copy), rank == 51);
            assert_int_equal(hyperloglog_merge(&h, buffer_slice(&value)), rank == 51);
        }
    }
}

static void test_adding_to_a_copy_gives_the_same_bytes(void **state)
{
    BUFFER_AUTO struct buffer value = {0};
    BUFFER_AUTO struct buffer copy = {0};
    struct hyperloglog h;
    fill(&h, 5000, &value);
    memset(value.data + 5, 1, HEADER_BYTES - 5); /* unused bytes, and a cached estimate */
    assert_true(hyperloglog_copy_dense(buffer_slice(&value), &copy));
    for (uint64_t n = 0; n < 200000; n++)
        hyperloglog_add_dense(&copy, slice_make(&n, sizeof(n)));
    fill(&h, 200000, &value);
    assert_int_equal(copy.len, value.len);
    assert_memory_equal(copy.data, value.data, value.len);
}

/* Returns whether the fast path applies. If so, it must agree with the general one. */
static bool adds_sparse(struct slice value, uint64_t n)
{
    BUFFER_AUTO struct buffer got = {0}, wanted = {0};
    struct hyperloglog h = {0};
    if (!hyperloglog_add_sparse(value, slice_make(&n, sizeof(n)), &got))
        return false;
    assert_true(hyperloglog_merge(&h, value));
    if (hyperloglog_add(&h, slice_make(&n, sizeof(n))))
        hyperloglog_encode(&h, &wanted);
    assert_true(slice_equal(buffer_slice(&got), buffer_slice(&wanted)));
    return true;
}

/* Each value is in memory of its exact size, so that a sanitizer sees a read beyond it. */
static bool is_accepted(const uint8_t *bytes, size_t len)
{
    BUFFER_AUTO struct buffer again = {0};
    MEM_AUTO uint8_t *copy = mem_dup(bytes, len);
    struct hyperloglog h = {0};
    struct slice value = slice_make(copy, len);
    if (!hyperloglog_is(value))
        return false;
    adds_sparse(value, len);
    if (!hyperloglog_merge(&h, value))
        return false;
    assert_true(hyperloglog_estimate(&h) >= 0);
    hyperloglog_encode(&h, &again);
    assert_decodes_to(buffer_slice(&again), &h);
    return true;
}

static void test_damage(void **state)
{
    BUFFER_AUTO struct buffer value = {0};
    struct hyperloglog h;
    struct prng random = prng_make(1);
    for (uint64_t count = 100; count <= 10000; count *= 100) { /* sparse, dense */
        unsigned accepted = 0, rounds = 300;
        fill(&h, count, &value);
        for (size_t len = 1; len < value.len; len++)
            assert_false(is_accepted(value.data, len));
        for (unsigned i = 0; i < rounds; i++) {
            uint8_t *byte = value.data + prng_u64(&random) % value.len, before = *byte;
            *byte = (uint8_t)prng_u64(&random);
            accepted += is_accepted(value.data, value.len);
            *byte = before;
        }
        assert_in_range(accepted, 1, rounds - 1);
    }
}

/* The run lengths overflow a 32-bit sum, which wraps to exactly the number of registers. */
static void test_runs_that_overflow(void **state)
{
    BUFFER_AUTO struct buffer value = {0};
    struct hyperloglog h;
    fill(&h, 0, &value);
    assert_int_equal(value.len, HEADER_BYTES + 2);
    for (unsigned i = 0; i < (UINT64_C(1) << 32) / HYPERLOGLOG_REGISTERS; i++)
        buffer_append(&value, "\x7f\xff", 2);
    assert_false(is_accepted(value.data, value.len));
}

static void test_adding_to_runs_gives_the_same_bytes(void **state)
{
    BUFFER_AUTO struct buffer value = {0};
    struct hyperloglog h;
    unsigned added = 0, repeated = 0;
    for (uint64_t n = 0; n < 2000; n++) { /* until it is dense */
        fill(&h, n, &value);
        added += adds_sparse(buffer_slice(&value), n);
        repeated += adds_sparse(buffer_slice(&value), n / 2);
    }
    assert_in_range(added, 1400, repeated);
    /* Valid, but not the shortest: split zeros, split ranks, and a long form of a short run. */
    const char *const foreign[] = {"\x01\x7f\xfd", "\x80\x80\x7f\xfd", "\x40\x01\x80\x7f\xfc"};
    for (size_t i = 0; i < sizeof(foreign) / sizeof(foreign[0]); i++) {
        fill(&h, 0, &value);
        value.len = HEADER_BYTES;
        buffer_append_str(&value, foreign[i]);
        assert_true(is_accepted(value.data, value.len));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_round_trip),
        cmocka_unit_test(test_high_ranks),
        cmocka_unit_test(test_dense_merge_keeps_the_higher_rank),
        cmocka_unit_test(test_too_high_a_rank_is_found_anywhere),
        cmocka_unit_test(test_adding_to_a_copy_gives_the_same_bytes),
        cmocka_unit_test(test_damage),
        cmocka_unit_test(test_runs_that_overflow),
        cmocka_unit_test(test_adding_to_runs_gives_the_same_bytes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
