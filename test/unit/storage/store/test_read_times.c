/* Times survive growth, and a table that is too small keeps the latest ones. */
#include "store/read_times.h"

#include "store/engine_fixture.h"

#define KEYS 50000

static uint64_t hash_of(uint64_t n)
{
    return hash_bytes(0, &n, sizeof(n));
}

/* Key n was read at time n. */
static unsigned known(const struct read_times *r, uint64_t from, uint64_t to)
{
    unsigned count = 0;
    for (uint64_t n = from; n <= to; n++)
        count += read_times_get(r, hash_of(n)) == n;
    return count;
}

static void test_grows_and_shrinks(void **state)
{
    struct read_times r = {0};
    read_times_note(&r, hash_of(1), 1);
    assert_int_equal(known(&r, 1, 1), 0);
    for (uint64_t n = 1; n <= KEYS; n++) {
        read_times_fit(&r, n, UINT64_MAX);
        read_times_note(&r, hash_of(n), n);
    }
    assert_true(known(&r, 1, KEYS) > KEYS * 98 / 100);
    assert_int_equal(read_times_get(&r, hash_of(0)), 0);
    read_times_fit(&r, KEYS, 100000);
    assert_int_equal(read_times_memory(&r), 65536);
    assert_int_equal(known(&r, KEYS - 999, KEYS), 1000);
    assert_int_equal(known(&r, 1, 1000), 0);
    read_times_clear(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_grows_and_shrinks)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
