/* A partition that keeps its tombstones: how scans, counts and exports treat them.
 * test_engine_random.c shows that they survive flushes, compactions and crashes. */
#include <stdio.h>

#include "store/engine_export.h"
#include "store/engine_fixture.h"
#include "store/engine_install.h"
#include "store/engine_scan.h"

#define KEEPS ('a' % PARTITIONS)

static bool always(void *ctx)
{
    return true;
}

static const struct tier_policy policy = {.purge_tombstones = always};

static void start_keeping(struct fixture *f)
{
    start(f, false);
    tier_model_policy(f->model, &policy);
    engine_keep_deleted(f->e, KEEPS, 0);
    assert_true(engine_keeps_deleted(f->e, KEEPS));
    assert_false(engine_keeps_deleted(f->e, 'b' % PARTITIONS));
}

/* --- scans --- */

static unsigned tidied;

static void note_tidy(struct tier *t, const struct tier_range *range)
{
    tidied++;
}

static void scanned(struct engine_scan *scan, int st)
{
    assert_int_equal(st, 0);
    assert_int_equal(scan->row_count, 1);
}

/* A scan that meets many tombstones requests a flush and compaction, unless the partition keeps
 * them: every scan would then repeat that in vain. */
static void test_scans_leave_them(void **state)
{
    struct fixture f;
    char name[8];
    start_keeping(&f);
    struct tier *tier = tier_model_tier(f.model);
    const struct tier_ops *real = tier->ops;
    struct tier_ops noting = *real;
    noting.tidy = note_tidy;
    tier->ops = &noting;
    tidied = 0;
    for (int i = 0; i < 2 * (int)SCAN_DEAD_ROWS; i++) {
        snprintf(name, sizeof(name), "a%05d", i);
        erase(&f, name);
    }
    put(&f, "az", "1");
    for (int flushed = 0; flushed < 2; flushed++) {
        struct engine_scan scan = {.keyspace = SPACE,
                                   .partition = -1,
                                   .limit_rows = 1,
                                   .limit_bytes = 100,
                                   .now_ms = f.now_ms,
                                   .done = scanned};
        engine_scan(f.e, &scan);
        turns_and_work(&f);
        engine_scan_free(&scan);
        assert_int_equal(tier_model_bulks(f.model), flushed);
        assert_int_equal(tidied, 0);
        flush(&f);
    }
    tier->ops = real;
    finish(&f);
}

/* --- counts --- */

static void counted(struct engine_count *count, int st)
{
    assert_int_equal(st, 0);
    count->impl = NULL;
    count->now_ms = 0; /* signals completion */
}

static uint64_t count_of(struct fixture *f)
{
    struct engine_count count = {.keyspace = SPACE, .now_ms = 1, .done = counted};
    engine_count(f->e, &count);
    for (int i = 0; i < 100 && count.now_ms != 0; i++)
        turns_and_work(f);
    assert_int_equal(count.now_ms, 0);
    return count.keys;
}

/* Counts exclude tombstones in memory and on disk, whether the count is cached or recomputed. */
static void test_counts_leave_them_out(void **state)
{
    struct fixture f;
    start_keeping(&f);
    put(&f, "a1", "live");
    put(&f, "a2", "deleted");
    erase(&f, "a2");
    erase(&f, "a3");
    put_value(&f, "a4", slice_str("expires"), f.now_ms + 10);
    put_value(&f, "a5", slice_str("had expired before it came"), f.now_ms - 10);
    turns_and_work(&f);
    assert_int_equal(count_of(&f), 1);
    flush(&f);
    assert_int_equal(count_of(&f), 1);
    tier_model_compact(f.model);
    for (int warm = 0; warm < 2; warm++) {
        restart(&f);
        if (warm == 1)
            engine_warm(f.e);
        turns_and_work(&f);
        assert_int_equal(count_of(&f), 1);
        assert_int_equal(tier_model_rows(f.model), 6); /* including the watermark */
    }
    erase(&f, "a1");
    assert_int_equal(count_of(&f), 0);
    finish(&f);
}

/* --- export to another node --- */

struct copy {
    struct buffer stream;
    bool last, done;
};

static void on_read(struct engine_export *x, int st, struct slice data, bool last)
{
    struct copy *copy = engine_export_ctx(x);
    assert_int_equal(st, 0);
    buffer_append_slice(&copy->stream, data);
    copy->last = last;
}

static void on_done(struct engine_install *x, int st)
{
    assert_int_equal(st, 0);
    ((struct copy *)engine_install_ctx(x))->done = true;
}

static void test_exports_have_them(void **state)
{
    struct fixture from, to;
    struct copy copy = {0};
    start_keeping(&from);
    start_keeping(&to);
    erase(&from, "a");
    flush(&from);
    const struct engine_export_options options = {
        .partition = KEEPS, .done = on_read, .ctx = &copy};
    struct engine_export *x = engine_export_create(from.e, &options);
    while (!copy.last) {
        engine_export_read(x, 1000);
        work_later_all(&from.later);
    }
    const struct engine_install_options into = {.partition = KEEPS, .done = on_done, .ctx = &copy};
    struct engine_install *i = engine_install_create(to.e, &into);
    engine_install_feed(i, buffer_slice(&copy.stream));
    work_later_all(&to.later);
    copy.done = false;
    engine_install_finish(i, engine_export_index(x), slice_str(""));
    turns_and_work(&to);
    assert_true(copy.done);
    struct record record;
    tier_model_compact(to.model);
    tier_model_cached(to.model, 100);
    assert_int_equal(get(&to, "a", &record), 0);
    assert_true(record.flags & RECORD_TOMBSTONE);
    engine_export_free(x);
    engine_install_free(i);
    buffer_free(&copy.stream);
    finish(&from);
    finish(&to);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_scans_leave_them),
        cmocka_unit_test(test_counts_leave_them_out),
        cmocka_unit_test(test_exports_have_them),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
