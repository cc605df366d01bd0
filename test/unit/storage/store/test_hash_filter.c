/* The growing Bloom filter: no false negatives, few false positives, bounded memory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/prng.h"
#include "store/hash_filter.h"

#define HASHES 200000

static void add(struct hash_filter *f, uint64_t seed)
{
    struct prng p = prng_make(seed);
    for (unsigned i = 0; i < HASHES; i++)
        hash_filter_add(f, prng_u64(&p));
}

static unsigned found(const struct hash_filter *f, uint64_t seed)
{
    struct prng p = prng_make(seed);
    unsigned count = 0;
    for (unsigned i = 0; i < HASHES; i++)
        count += hash_filter_has(f, prng_u64(&p));
    return count;
}

static void test_grows(void **state)
{
    struct hash_filter f = {0};
    hash_filter_limit(&f, 1 << 30);
    assert_int_equal(found(&f, 1), 0);
    add(&f, 1);
    assert_int_equal(found(&f, 1), HASHES);
    assert_in_range(found(&f, 2), 0, HASHES / 50);
    assert_in_range(f.bytes, 1, 8 * HASHES);
    hash_filter_limit(&f, f.bytes / 2);
    assert_int_equal(f.bytes, 0);
    assert_int_equal(found(&f, 1), HASHES);
    hash_filter_done(&f);
}

static void test_saturates_at_its_limit(void **state)
{
    struct hash_filter f = {0};
    hash_filter_limit(&f, HASHES);
    for (uint64_t seed = 1; seed <= 5; seed++) {
        add(&f, seed);
        assert_in_range(f.bytes, 0, HASHES);
        assert_int_equal(found(&f, 1), HASHES);
        assert_int_equal(found(&f, seed), HASHES);
    }
    assert_true(f.saturated);
    hash_filter_done(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_grows),
        cmocka_unit_test(test_saturates_at_its_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
