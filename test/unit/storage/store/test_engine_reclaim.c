/* The engine requests compactions until the tombstones of many tree nodes reach the last level. */
#include <stdio.h>

#include "store/engine_fixture.h"

#define LEVELS 4
#define ROWS   5000

static unsigned requests;

static void count_request(struct tier *t, const struct tier_range *range)
{
    requests++;
}

/* Each request moves the deletes down by one level, and the data is in the last. */
static void stats_by_requests(struct tier *t, struct tier_stats *ret_stats)
{
    *ret_stats = (struct tier_stats){.disk_bytes = requests < LEVELS ? ROWS * 2000 : 1000};
}

/* Puts tree nodes with values of this length, or deletes them if it is 0. */
static void write_nodes(struct fixture *f, const char *prefix, unsigned count, size_t bytes)
{
    static const uint8_t value[100000];
    const struct record r = {.value = slice_make(value, bytes),
                             .flags = bytes == 0 ? RECORD_TOMBSTONE : 0};
    char name[32];
    for (unsigned i = 0; i < count; i++) {
        snprintf(name, sizeof(name), "%s%u", prefix, i);
        const struct key key = key_in(SPACE + ROW_KEYSPACE_NODES, name);
        engine_partition(f->e, key.partition)->index++;
        engine_put(f->e, &key, &r);
        f->lsn += 50;
    }
}

/* A queue of steady length is in use all the time. */
static void pass_seconds(struct fixture *f, unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        write_nodes(f, "queue", 100, 1);
        write_nodes(f, "queue", 100, 0);
        f->now_ms += 1000;
        turns_and_work(f);
    }
}

static void check_shrinking(unsigned count, size_t bytes)
{
    struct fixture f;
    requests = 0;
    start(&f, false);
    const struct tier_ops *real = f.e->tier->ops;
    struct tier_ops ops = *real;
    ops.tidy = count_request;
    ops.stats = stats_by_requests;
    f.e->tier->ops = &ops;

    write_nodes(&f, "large", count, bytes);
    pass_seconds(&f, 100);
    assert_int_equal(requests, 0);
    write_nodes(&f, "large", count, 0);
    pass_seconds(&f, 300);
    assert_in_range(requests, LEVELS, 3 * LEVELS);
    unsigned before = requests;
    pass_seconds(&f, 300);
    assert_int_equal(requests, before);

    f.e->tier->ops = real;
    finish(&f);
}

static void test_requests_repeat_and_end(void **state)
{
    check_shrinking(ROWS, 1);
}

static void test_long_nodes_count_by_their_size(void **state)
{
    check_shrinking(100, 100000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_requests_repeat_and_end),
        cmocka_unit_test(test_long_nodes_count_by_their_size),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
