/* Large rows in tables: reads of other rows don't touch them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/prng.h"
#include "base/status.h"
#include "rocks/tier_rocks.h"
#include "rocks/tier_rocks_private.h"
#include "store/record.h"
#include "support/temp_dir.h"

#define LARGE_BYTES (2u << 20) /* more than the block cache */
#define SMALL_BYTES 16
#define PARTITIONS  64

static struct fixture {
    char dir[64], path[80];
    struct tier *tier;
} f;

static int start(void **state)
{
    f = (struct fixture){0};
    temp_dir_make(f.dir);
    snprintf(f.path, sizeof(f.path), "%s/cold", f.dir);
    char error[256];
    const struct tier_rocks_options options = {.path = f.path, .create = true};
    return tier_rocks_open(&options, error, sizeof(error), &f.tier);
}

static int finish(void **state)
{
    rocks_close(f.tier);
    temp_dir_remove(f.dir);
    return 0;
}

/* By all threads of this process. */
static uint64_t read_bytes(void)
{
    char line[64];
    FILE *file = fopen("/proc/self/io", "re");
    if (file == NULL)
        skip();
    assert_non_null(fgets(line, sizeof(line), file));
    fclose(file);
    return strtoull(line + strlen("rchar:"), NULL, 10);
}

static struct slice row_of(struct buffer *out, unsigned partition)
{
    buffer_clear(out);
    row_key_encode(out, (uint16_t)partition, 0, 0, slice_str("k"));
    return buffer_slice(out);
}

static struct slice value_of(struct buffer *out, uint64_t seed, size_t bytes)
{
    struct prng p = prng_make(seed);
    buffer_clear(out);
    record_encode(out, &(struct record){0});
    while (out->len < bytes)
        buffer_append_u64(out, prng_u64(&p));
    return buffer_slice(out);
}

/* One row in each partition of the two sets. */
static void put(uint64_t small, uint64_t large, uint64_t seed)
{
    BUFFER_AUTO struct buffer row = {0}, value = {0};
    struct tier_bulk *bulk;
    assert_int_equal(rocks_bulk(f.tier, &bulk), 0);
    for (unsigned p = 0; p < PARTITIONS; p++) {
        size_t bytes = large >> p & 1 ? LARGE_BYTES : SMALL_BYTES;
        if ((small | large) >> p & 1)
            assert_int_equal(rocks_bulk_add(bulk, row_of(&row, p), value_of(&value, seed, bytes)),
                             0);
    }
    assert_int_equal(rocks_bulk_finish(bulk), 0);
}

static void expect(unsigned partition, uint64_t seed, size_t bytes)
{
    BUFFER_AUTO struct buffer row = {0}, got = {0}, value = {0};
    assert_int_equal(f.tier->ops->get(f.tier, row_of(&row, partition), false, &got), 0);
    assert_true(slice_equal(buffer_slice(&got), value_of(&value, seed, bytes)));
}

/* Returns the set of partitions in [first, behind) that have a row. */
static uint64_t scan(unsigned first, unsigned behind, unsigned flags)
{
    BUFFER_AUTO struct buffer from = {0}, to = {0};
    struct tier_iter *it;
    struct slice row, value;
    uint64_t found = 0;
    int st = f.tier->ops->iter(f.tier, NULL, row_of(&from, first), row_of(&to, behind), flags, &it);
    assert_int_equal(st, 0);
    while ((st = f.tier->ops->iter_next(it, &row, &value)) == 0)
        found |= UINT64_C(1) << row.data[1];
    assert_int_equal(st, ST_NOTFOUND);
    f.tier->ops->iter_close(it);
    return found;
}

static void test_neighbours_are_read_alone(void **state)
{
    put(1 | 4, 2, 1);
    uint64_t before = read_bytes();
    expect(0, 1, SMALL_BYTES);
    expect(2, 1, SMALL_BYTES);
    assert_in_range(read_bytes() - before, 1, LARGE_BYTES / 8);
}

static void test_a_page_reads_little(void **state)
{
    put(1 | 2, 4, 1);
    uint64_t before = read_bytes();
    assert_int_equal(scan(0, 1, TIER_ITER_ONCE | TIER_ITER_PAGE), 1);
    assert_in_range(read_bytes() - before, 1, 16384);
}

/* As a start does. The first file is at the last level, the second at level 0. */
static void test_seeks_in_each_partition(void **state)
{
    const uint64_t small = 1 | UINT64_C(1) << 63, first = 1 << 20, second = UINT64_C(1) << 40;
    put(small, first, 1);
    put(0, second, 2);
    uint64_t before = read_bytes(), found = 0;
    for (unsigned p = 0; p < PARTITIONS; p++)
        found |= scan(p, p + 1, TIER_ITER_REVERSE);
    assert_int_equal(found, small | first | second);
    assert_in_range(read_bytes() - before, 2 * LARGE_BYTES, 9 * LARGE_BYTES);
}

static void test_scans_miss_no_row(void **state)
{
    const uint64_t all = 0x2ad4;
    put(0x0844, 0x0010, 1);
    put(0x0200, 0x2080, 2);
    for (unsigned first = 0; first < 15; first++)
        for (unsigned behind = first + 1; behind <= first + 3; behind++) {
            uint64_t rows = all & ((UINT64_C(1) << behind) - (UINT64_C(1) << first));
            assert_int_equal(scan(first, behind, 0), rows);
            assert_int_equal(scan(first, behind, TIER_ITER_REVERSE), rows);
        }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start, finish)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_neighbours_are_read_alone),
        TEST(test_a_page_reads_little),
        TEST(test_seeks_in_each_partition),
        TEST(test_scans_miss_no_row),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
