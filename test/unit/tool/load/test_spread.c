/* Key distributions of the load generator: they match YCSB's, and never draw a missing key. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <math.h>
#include <stdlib.h>

#include "base/check.h"
#include "load/mix.h"
#include "load/spread.h"

#define KEYS  1000
#define DRAWS 1000000

static struct prng prng;
static unsigned counts[KEYS];

static void draw(enum spread_kind kind)
{
    struct spread s = spread_make(kind);
    prng = prng_make(7);
    for (unsigned i = 0; i < KEYS; i++)
        counts[i] = 0;
    for (unsigned i = 0; i < DRAWS; i++) {
        uint64_t key = spread_draw(&s, &prng, KEYS);
        assert_true(key < KEYS);
        counts[key]++;
    }
}

static void test_uniform(void **state)
{
    draw(SPREAD_UNIFORM);
    for (unsigned i = 0; i < KEYS; i++)
        assert_in_range(counts[i], 800, 1200);
}

/* The newest key is the most popular, and shares follow Zipf's law. */
static void test_latest(void **state)
{
    double sum = 0;
    draw(SPREAD_LATEST);
    for (unsigned rank = 1; rank <= KEYS; rank++)
        sum += pow(rank, -0.99);
    for (unsigned rank = 1; rank <= KEYS; rank *= 3) {
        double want = DRAWS * pow(rank, -0.99) / sum, got = counts[KEYS - rank];
        assert_true(fabs(got - want) < 5 * sqrt(want));
    }
}

static int compare(const void *a, const void *b)
{
    return (int)(*(const unsigned *)b - *(const unsigned *)a);
}

/* Popular keys are scattered. Together they get at least their share by Zipf's law. */
static void test_zipf(void **state)
{
    unsigned most = 0, head = 0;
    draw(SPREAD_ZIPF);
    for (unsigned i = 1; i < KEYS; i++)
        most = counts[i] > counts[most] ? i : most;
    assert_true(most > 10 && most < KEYS - 10);
    qsort(counts, KEYS, sizeof(counts[0]), compare);
    for (unsigned i = 0; i < 100; i++)
        head += counts[i];
    assert_in_range(head, DRAWS * 2 / 3, DRAWS * 4 / 5);
}

static void test_zipf_reaches_every_key(void **state)
{
    static const unsigned sizes[] = {1, 2, 3, 10, 64, 65, 511, KEYS};
    prng = prng_make(9);
    for (unsigned i = 0; i < ARRAY_SIZE(sizes); i++) {
        struct spread s = spread_make(SPREAD_ZIPF);
        bool drawn[KEYS] = {0};
        for (unsigned n = 0; n < 300 * sizes[i]; n++) {
            uint64_t key = spread_draw(&s, &prng, sizes[i]);
            assert_true(key < sizes[i]);
            drawn[key] = true;
        }
        for (unsigned key = 0; key < sizes[i]; key++)
            assert_true(drawn[key]);
    }
}

static void test_growing(void **state)
{
    struct spread s = spread_make(SPREAD_LATEST);
    prng = prng_make(8);
    for (uint64_t keys = 1; keys < 5000; keys++)
        for (unsigned i = 0; i < 10; i++)
            assert_true(spread_draw(&s, &prng, keys) < keys);
}

static void test_names(void **state)
{
    enum spread_kind kind;
    for (enum spread_kind i = SPREAD_UNIFORM; i <= SPREAD_LATEST; i++)
        assert_true(spread_find(slice_str(spread_name(i)), &kind) && kind == i);
    assert_false(spread_find(slice_str("zip"), &kind));
}

static void test_mixes(void **state)
{
    for (const struct mix *m = mixes; m->name != NULL; m++) {
        unsigned picked[MIX_COUNT] = {0};
        assert_ptr_equal(mix_find(slice_str(m->name)), m);
        for (unsigned roll = 0; roll < 100; roll++)
            picked[mix_pick(m, roll)]++;
        for (unsigned op = 0; op < MIX_COUNT; op++)
            assert_int_equal(picked[op], m->percent[op]);
    }
    assert_null(mix_find(slice_str("g")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_uniform),
        cmocka_unit_test(test_latest),
        cmocka_unit_test(test_zipf),
        cmocka_unit_test(test_growing),
        cmocka_unit_test(test_names),
        cmocka_unit_test(test_mixes),
        cmocka_unit_test(test_zipf_reaches_every_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
