/* The tally of a partition, against a model, with puts at every moment of its count. */
#include "store/engine_tally.h"

#include <stdio.h>

#include "base/prng.h"
#include "store/engine_fixture.h"
#include "store/engine_page.h"

#define KEYS      40
#define PAGE_ROWS 3
#define PART      ('a' % PARTITIONS)

static struct fixture f;
static struct prng prng;
static uint64_t over_ms[KEYS]; /* when each key ends; 0: it is absent */
static uint64_t weights[KEYS];
static engine_head_weight *weigh_head; /* NULL: keys are counted */
static bool page_done;

static uint64_t tenfold(struct slice key, struct slice value)
{
    return 10 * value.len;
}

static void change(bool expiring)
{
    char name[8];
    unsigned k = (unsigned)prng_below(&prng, KEYS), kind = (unsigned)prng_below(&prng, 8);
    snprintf(name, sizeof(name), "a%02u", k);
    over_ms[k] = kind < 3                ? 0
                 : kind == 3 && expiring ? f.now_ms + prng_below(&prng, 400)
                                         : UINT64_MAX;
    const struct slice value = slice_make("12345678", 1 + prng_below(&prng, 8));
    weights[k] = engine_key_weight(slice_str(name), value.len);
    if (over_ms[k] == 0)
        erase(&f, name);
    else
        put_value(&f, name, value, over_ms[k] == UINT64_MAX ? 0 : over_ms[k]);
    put(&f, "b", "of another partition");
}

static bool check_weight(void)
{
    const struct weight_sum *sum = engine_tally_weight(f.e, SPACE, PART, f.now_ms);
    uint64_t lasting = 0, live = 0;
    if (sum == NULL)
        return false;
    for (unsigned k = 0; k < KEYS; k++) {
        lasting += over_ms[k] == UINT64_MAX ? weights[k] : 0;
        live += over_ms[k] > f.now_ms ? weights[k] : 0;
    }
    assert_int_equal(sum->lasting.bytes, lasting);
    assert_true(lasting + sum->expiring.bytes <= live);
    return true;
}

/* Returns whether the tally is known. */
static bool check(void)
{
    uint64_t keys, live = 0;
    if (engine_tally_keys(f.e, SPACE, PART, f.now_ms, &keys) != 0)
        return false;
    for (unsigned k = 0; k < KEYS; k++)
        live += over_ms[k] > f.now_ms;
    assert_int_equal(keys, live);
    return true;
}

static uint64_t judge(struct engine_scan *scan)
{
    engine_tally_page_begin(f.e, scan, f.now_ms);
    return f.now_ms;
}

static void scanned(struct engine_scan *scan, int st)
{
    assert_int_equal(st, 0);
    engine_tally_page_end(f.e, scan);
    page_done = true;
}

/* `changes`: so many before each step of the engine. */
static void count(unsigned pages_max, unsigned changes, bool expiring)
{
    struct engine_scan scan;
    char last[8] = "";
    for (bool more = true; more && pages_max > 0; pages_max--) {
        scan = (struct engine_scan){.keyspace = SPACE,
                                    .partition = PART,
                                    .start = slice_str(last),
                                    .has_start = last[0] != 0,
                                    .start_exclusive = true,
                                    .limit_rows = PAGE_ROWS,
                                    .limit_bytes = UINT64_MAX,
                                    .weigh_head = weigh_head,
                                    .judge_ms = judge,
                                    .done = scanned};
        page_done = false;
        engine_scan_page(f.e, &scan, weigh_head != NULL ? 2 : 0);
        do {
            for (unsigned i = 0; i < changes; i++)
                change(expiring);
            check();
            check_weight();
            work_later_all(&f.later);
            turn(&f);
        } while (!page_done);
        if ((more = scan.more))
            memcpy(last, scan.rows[scan.row_count - 1].key.data, 3);
        engine_scan_free(&scan);
    }
    engine_tally_release(f.e, &scan);
}

static void begin(uint64_t seed)
{
    start(&f, false);
    prng = prng_make(seed);
    memset(over_ms, 0, sizeof(over_ms));
    for (unsigned i = 0; i < 2 * KEYS; i++)
        change(false);
    flush(&f);
}

static void test_follows_puts(void **state)
{
    for (unsigned seed = 0; seed < 200; seed++) {
        bool expiring = seed % 2;
        begin(seed);
        for (unsigned step = 0; step < 100; step++) {
            if (!check()) {
                assert_true(expiring || step == 0);
                count(KEYS, 3, expiring);
            }
            change(expiring);
            f.now_ms += 10;
            step % 16 == 0 ? flush(&f) : turn(&f);
        }
        finish(&f);
    }
}

static void test_weight_outlives_expiries_and_counts_of_keys(void **state)
{
    for (unsigned seed = 0; seed < 100; seed++) {
        begin(seed);
        engine_weigh(f.e, SPACE, weigh_head = tenfold);
        count(KEYS, 3, true);
        weigh_head = NULL;
        for (unsigned step = 0; step < 50; step++) {
            assert_true(check_weight());
            if (!check())
                count(KEYS, 1, true);
            change(true);
            f.now_ms += 10;
            step % 16 == 0 ? flush(&f) : turn(&f);
        }
        engine_weigh(f.e, SPACE, NULL);
        assert_false(check_weight());
        finish(&f);
    }
}

static void test_becomes_unknown(void **state)
{
    begin(1);
    count(2, 0, false); /* given up */
    assert_false(check());
    restart(&f);
    count(KEYS, 0, false);
    assert_true(check());
    change(false); /* over a row that only the tier may have */
    assert_false(check());
    count(KEYS, 0, false);
    assert_true(check());
    engine_partition(f.e, PART)->generation++;
    assert_false(check());
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_follows_puts),
        cmocka_unit_test(test_weight_outlives_expiries_and_counts_of_keys),
        cmocka_unit_test(test_becomes_unknown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
