/* The engine requests compactions until the tombstones of many tree nodes reach the last level. */
#include "store/engine_fixture.h"
#include "store/engine_reclaim.h"

#define LEVELS 4
#define ROWS   100000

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

static void pass_seconds(struct fixture *f, unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        f->now_ms += 1000;
        turns_and_work(f);
    }
}

static void test_requests_repeat_and_end(void **state)
{
    struct fixture f;
    start(&f, false);
    const struct tier_ops *real = f.e->tier->ops;
    struct tier_ops ops = *real;
    ops.tidy = count_request;
    ops.stats = stats_by_requests;
    f.e->tier->ops = &ops;

    put(&f, "a", "1");
    pass_seconds(&f, 100);
    assert_int_equal(requests, 0);
    engine_reclaim_note(f.e, ROWS);
    pass_seconds(&f, 300);
    assert_in_range(requests, LEVELS, 3 * LEVELS);
    unsigned before = requests;
    pass_seconds(&f, 300);
    assert_int_equal(requests, before);

    f.e->tier->ops = real;
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_requests_repeat_and_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
