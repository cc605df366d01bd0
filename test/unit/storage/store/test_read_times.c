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

static void test_counts_reads(void **state)
{
    enum { NOW_MS = 1000, HALF_LIFE_MS = 65536 };
    struct read_times r = {.counts_reads = true};
    read_times_fit(&r, 1, UINT64_MAX);
    for (uint64_t n = 0; n < 20; n++)
        for (uint64_t read = 0; read < UINT64_C(1) << n; read++)
            read_times_note(&r, hash_of(n), NOW_MS);
    read_times_fit(&r, KEYS, UINT64_MAX); /* a move is no read */
    for (uint64_t n = 0; n < 20; n++) {
        uint64_t half_lives = (read_times_get(&r, hash_of(n)) - NOW_MS) / HALF_LIFE_MS;
        assert_int_equal(half_lives, n == 0 ? 1 : n < 17 ? n : 17);
    }
    uint64_t later_ms = NOW_MS + 20 * HALF_LIFE_MS; /* all counts have decayed */
    read_times_note(&r, hash_of(19), later_ms);
    assert_int_equal(read_times_get(&r, hash_of(19)), later_ms + HALF_LIFE_MS);
    read_times_clear(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_grows_and_shrinks),
                                       cmocka_unit_test(test_counts_reads)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
