/* After a start: the tier's rows come back into memory, never over what is newer. */
#include <stdio.h>

#include "store/engine_export.h"
#include "store/engine_fixture.h"
#include "store/engine_install.h"
#include "store/engine_limit.h"

#define KEYS 2000

static void name_of(char name[16], int i)
{
    snprintf(name, 16, "%c%d", 'a' + i % PARTITIONS, i);
}

/* KEYS keys are in the tier only, which answers nothing at once. */
static void start_cold(struct fixture *f, struct slice value)
{
    char name[16];
    start(f, false);
    for (int i = 0; i < KEYS; i++) {
        name_of(name, i);
        put_value(f, name, value, 0);
    }
    flush(f);
    restart(f);
    tier_model_cached(f->model, 0);
}

static void warm_up(struct fixture *f)
{
    for (int i = 0; i < 100; i++)
        turns_and_work(f);
    assert_null(f->e->warm);
}

static void expect(struct fixture *f, const char *name, const char *value)
{
    struct record r;
    assert_int_equal(get(f, name, &r), 0);
    assert_true(slice_equal(r.value, slice_str(value)));
}

static void expect_count(struct fixture *f, uint64_t want)
{
    uint64_t keys, expiring;
    assert_int_equal(engine_count_known(f->e, SPACE, &keys, &expiring), 0);
    assert_int_equal(keys, want);
    assert_int_equal(expiring, 0);
}

static void expect_warming(struct fixture *f, uint64_t warming, uint64_t records)
{
    struct engine_stats stats;
    engine_stats(f->e, &stats);
    assert_int_equal(stats.warming, warming);
    assert_int_equal(stats.warmed_records, records);
}

static void test_all_comes_back(void **state)
{
    struct fixture f;
    char name[16];
    start_cold(&f, slice_str("1"));
    put(&f, "a0", "2"); /* as the replay does: blindly */
    put(&f, "new", "2");
    erase(&f, "b1");
    expect_warming(&f, 0, 0);
    engine_warm(f.e);
    expect_warming(&f, 1, 0);
    warm_up(&f);
    expect_warming(&f, 0, KEYS);
    for (int i = 2; i < KEYS; i++) {
        name_of(name, i);
        expect(&f, name, "1");
    }
    expect(&f, "a0", "2");
    expect_count(&f, KEYS);
    put(&f, "a4", "2");
    erase(&f, "c2");
    expect_count(&f, KEYS - 1);
    finish(&f);
}

static unsigned counts;

static void counted(struct engine_count *count, int st)
{
    assert_int_equal(st, 0);
    assert_int_equal(count->keys, KEYS);
    counts++;
}

/* Who asks for the exact number meanwhile gets it at the end; nothing is flushed for it. */
static void test_count_waits_for_the_end(void **state)
{
    struct fixture f;
    struct engine_stats stats;
    struct engine_count count = {.keyspace = SPACE, .done = counted};
    start_cold(&f, slice_str("1"));
    put(&f, "a0", "2");
    engine_warm(f.e);
    engine_count(f.e, &count);
    counts = 0;
    warm_up(&f);
    assert_int_equal(counts, 1);
    engine_stats(f.e, &stats);
    assert_int_equal(stats.flushes, 0);
    finish(&f);
}

/* Everything clean leaves memory, as when others need the cache. */
static void evict_all(struct fixture *f)
{
    table_cache_resize(f->e->table, 0);
    for (int i = 0; i < 1000; i++)
        table_step(f->e->table, 1000);
    table_cache_resize(f->e->table, 16 << 20);
}

/* A batch is read; then a key in it is written, flushed and evicted. */
static void overtake(struct fixture *f, unsigned flaws)
{
    start_cold(f, slice_str("old"));
    f->e->flaws = flaws;
    engine_warm(f->e);
    turn(f);
    work_later_run(&f->later, 0);
    put(f, "d3", "new");
    engine_flush(f->e, f->lsn);
    work_later_run(&f->later, 0);
    work_later_finish(&f->later, 1);
    assert_true(engine_flushed(f->e));
    evict_all(f);
    warm_up(f);
}

static void test_flush_overtakes(void **state)
{
    struct fixture f;
    overtake(&f, 0);
    expect(&f, "d3", "new");
    finish(&f);
    overtake(&f, ENGINE_FLAW_WARM_OUTDATED);
    expect(&f, "d3", "old"); /* so this test would notice */
    finish(&f);
}

/* What was submitted runs and ends, except the read that `ran` begins with. */
static void turn_but_for_the_read(struct fixture *f)
{
    turn(f);
    while (f->later.submitted_count > 0)
        work_later_run(&f->later, 0);
    while (f->later.ran_count > 1)
        work_later_finish(&f->later, 1);
}

/* Whether a batch comes in while the tier still has rows of the keyspace, or long after. */
static void test_drop_overtakes(void **state)
{
    for (int late = 0; late < 2; late++) {
        struct fixture f;
        struct engine_stats stats;
        start_cold(&f, slice_str("1"));
        engine_warm(f.e);
        turn(&f);
        work_later_run(&f.later, 0);
        engine_drop_keyspace(f.e, SPACE);
        if (!late)
            work_later_finish(&f.later, 0);
        for (int i = 0; !late && i < 10; i++)
            turn(&f);
        while (late && !list_empty(&f.e->drops))
            turn_but_for_the_read(&f);
        warm_up(&f);
        engine_stats(f.e, &stats);
        assert_int_equal(stats.records, 0);
        finish(&f);
    }
}

static void on_installed(struct engine_install *x, int st)
{
    assert_int_equal(st, 0);
    *(bool *)engine_install_ctx(x) = true;
}

/* The rows of a partition are exchanged for others (here: none) after they were read. */
static void test_installation_overtakes(void **state)
{
    struct fixture f;
    struct record r;
    bool done = false;
    const uint16_t partition = key_in(SPACE, "d3").partition;
    const struct engine_install_options options = {.done = on_installed, .ctx = &done};
    start_cold(&f, slice_str("1"));
    engine_warm(f.e);
    turn(&f);
    work_later_run(&f.later, 0);
    struct engine_install *x = engine_install_clear(f.e, &partition, 1, &options);
    while (!done)
        turn_but_for_the_read(&f);
    engine_install_free(x);
    warm_up(&f);
    tier_model_cached(f.model, 100);
    assert_int_equal(get(&f, "d3", &r), ST_NOTFOUND);
    expect(&f, "a0", "1");
    finish(&f);
}

/* Flushes end all the time: what has filled is not read again and again. */
static void test_goes_on_between_flushes(void **state)
{
    struct fixture f;
    start_cold(&f, slice_str("1"));
    engine_warm(f.e);
    for (int i = 0; i < 100 && f.e->warm != NULL; i++) {
        put(&f, "d3", "new");
        for (int j = 0; j < 3; j++) { /* read, hand over, fill */
            turn(&f);
            work_later_all(&f.later);
        }
        flush(&f);
    }
    assert_null(f.e->warm);
    expect(&f, "d3", "new");
    expect_count(&f, KEYS);
    finish(&f);
}

/* One batch waits to fill and the next one is being read, during both flushes. */
static void test_two_flushes_overtake(void **state)
{
    struct fixture f;
    start_cold(&f, slice_str("1"));
    engine_warm(f.e);
    turn(&f);
    work_later_all(&f.later);
    turn(&f);
    work_later_run(&f.later, 0);
    for (int i = 0; i < 2; i++) {
        put(&f, "a0", "2");
        engine_flush(f.e, f.lsn);
        work_later_run(&f.later, 0);
        work_later_finish(&f.later, 1);
        assert_true(engine_flushed(f.e));
    }
    warm_up(&f);
    expect_count(&f, KEYS);
    expect(&f, "d3", "1");
    finish(&f);
}

static int peek(struct fixture *f, uint32_t space, const char *name)
{
    struct record r;
    const struct key key = key_in(space, name);
    return engine_peek(f->e, &key, &r);
}

static void test_absent_without_the_tier(void **state)
{
    struct fixture f;
    start_cold(&f, slice_str("1"));
    put_value(&f, "expires", slice_str("1"), f.now_ms + 10);
    flush(&f);
    f.now_ms += 10;
    restart(&f);
    assert_int_equal(peek(&f, SPACE, "none"), ST_COLD);
    engine_warm(f.e);
    warm_up(&f);
    assert_int_equal(peek(&f, SPACE, "none"), ST_NOTFOUND);
    assert_int_equal(peek(&f, SPACE, "expires"), ST_COLD);
    put(&f, "new", "1");
    expect_count(&f, KEYS + 1);
    flush(&f);
    evict_all(&f);
    assert_int_equal(peek(&f, SPACE, "none"), ST_NOTFOUND);
    assert_int_equal(peek(&f, SPACE, "new"), ST_COLD);
    assert_int_equal(peek(&f, SPACE, "a0"), ST_COLD);
    finish(&f);
}

static void feed(struct engine_export *x, int st, struct slice data, bool last)
{
    assert_true(last);
    engine_install_feed(engine_export_ctx(x), data);
}

static void test_absent_after_installation(void **state)
{
    struct fixture f;
    bool done = false;
    start_cold(&f, slice_str("1"));
    struct engine_install *in = engine_install_create(
        f.e, &(struct engine_install_options){.done = on_installed, .ctx = &done});
    struct engine_export *out =
        engine_export_create(f.e, &(struct engine_export_options){.done = feed, .ctx = in});
    engine_export_read(out, 1 << 20);
    work_later_run(&f.later, 0);
    assert_int_equal(engine_export_total(out), 0); /* nothing of the worker's is read */
    turns_and_work(&f);
    engine_install_finish(in, engine_export_index(out), slice_str(""));
    turns_and_work(&f);
    assert_int_equal(peek(&f, SPACE, "d3"), ST_COLD);
    assert_int_equal(peek(&f, SPACE, "d4"), ST_NOTFOUND);
    engine_export_free(out);
    engine_install_free(in);
    finish(&f);
}

static void test_full_cache_ends_it(void **state)
{
    struct fixture f;
    struct engine_stats stats;
    uint64_t keys, expiring;
    static uint8_t value[16384];
    start_cold(&f, slice_make(value, sizeof(value)));
    engine_warm(f.e);
    warm_up(&f);
    engine_stats(f.e, &stats);
    assert_int_equal(stats.evictions, 0);
    assert_in_range(stats.cache_bytes, 15 << 20, 16 << 20);
    assert_int_equal(engine_count_known(f.e, SPACE, &keys, &expiring), ST_AGAIN);
    for (int i = 0; i < KEYS; i++) {
        char name[16];
        name_of(name, i);
        assert_int_not_equal(peek(&f, SPACE, name), ST_NOTFOUND);
    }
    assert_int_equal(peek(&f, SPACE, "d4"), ST_NOTFOUND); /* the first partition fitted */
    finish(&f);
}

/* They are in the first partition, and would fill the cache before the keys of the others. */
static void test_events_are_passed_over(void **state)
{
    struct fixture f;
    char name[16];
    static uint8_t value[16384];
    const struct record event =
        record_make(slice_make(value, sizeof(value)), UINT64_MAX / 2, false);
    start_cold(&f, slice_str("1"));
    for (int i = 0; i < KEYS; i++) {
        snprintf(name, sizeof(name), "D%d", i);
        const struct key key = key_in(SPACE + 1 + ROW_KEYSPACE_NODES, name);
        assert_int_equal(key.partition, 0);
        engine_partition(f.e, 0)->index++;
        engine_put(f.e, &key, &event);
    }
    flush(&f);
    restart(&f);
    engine_warm(f.e);
    warm_up(&f);
    expect_warming(&f, 0, KEYS + 1);
    assert_int_equal(peek(&f, SPACE + 1 + ROW_KEYSPACE_NODES, "D7"), ST_COLD);
    finish(&f);
}

static void test_ends_with_the_tier(void **state)
{
    struct fixture f;
    start_cold(&f, slice_str("1"));
    engine_warm(f.e);
    tier_model_fail(f.model, TIER_MODEL_ITER, ST_IO, 1);
    warm_up(&f);
    restart(&f);
    engine_warm(f.e);
    turn(&f); /* ... and with the engine */
    assert_non_null(f.e->warm);
    finish(&f);
}

static unsigned cold_of_100_random_keys(struct fixture *f)
{
    BUFFER_AUTO struct buffer out = {0};
    unsigned cold = 0;
    for (uint64_t i = 0; i < 100; i++)
        cold += engine_random(f->e, SPACE, i * 7919, f->now_ms, &out) == ST_COLD;
    return cold;
}

static void test_random_keys_need_the_tier_only_if_it_has_others(void **state)
{
    static const char value[4000];
    struct fixture f;
    start_cold(&f, slice_make(value, sizeof(value)));
    put(&f, "new", "2");
    assert_in_range(cold_of_100_random_keys(&f), 90, 100);
    engine_warm(f.e);
    warm_up(&f);
    assert_int_equal(cold_of_100_random_keys(&f), 0);
    engine_resize(f.e, 16 << 20, 1 << 20, false);
    turns_and_work(&f);
    assert_in_range(cold_of_100_random_keys(&f), 50, 100);
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_all_comes_back),
        cmocka_unit_test(test_count_waits_for_the_end),
        cmocka_unit_test(test_flush_overtakes),
        cmocka_unit_test(test_drop_overtakes),
        cmocka_unit_test(test_installation_overtakes),
        cmocka_unit_test(test_goes_on_between_flushes),
        cmocka_unit_test(test_two_flushes_overtake),
        cmocka_unit_test(test_absent_without_the_tier),
        cmocka_unit_test(test_absent_after_installation),
        cmocka_unit_test(test_full_cache_ends_it),
        cmocka_unit_test(test_events_are_passed_over),
        cmocka_unit_test(test_ends_with_the_tier),
        cmocka_unit_test(test_random_keys_need_the_tier_only_if_it_has_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
