/* Counts of keys, dropped keyspaces, expiry. */
#include <stdio.h>

#include "store/engine_fixture.h"
#include "store/engine_install.h"
#include "store/engine_keyspaces.h"

struct counter {
    struct engine_count count;
    int st;
    unsigned calls;
};

static void counted(struct engine_count *count, int st)
{
    struct counter *c = container_of(count, struct counter, count);
    c->st = st;
    c->calls++;
}

static struct counter count(struct fixture *f)
{
    struct counter c = {.count = {.keyspace = SPACE, .now_ms = f->now_ms, .done = counted}};
    engine_count(f->e, &c.count);
    if (c.calls == 0)
        turns_and_work(f);
    assert_int_equal(c.calls, 1);
    assert_int_equal(c.st, 0);
    return c;
}

static void test_count_stays_known(void **state)
{
    struct fixture f;
    uint64_t keys, expiring;
    start(&f, false);
    put(&f, "a", "1");
    put_value(&f, "b", slice_str("1"), f.now_ms + 50000);
    put(&f, "c", "1");
    erase(&f, "c");
    erase(&f, "x");
    flush(&f);
    put(&f, "a", "2"); /* still in memory: its former state is known */
    assert_int_equal(engine_count_known(f.e, SPACE, &keys, &expiring), 0);
    assert_int_equal(keys, 2);
    assert_int_equal(expiring, 1);
    f.now_ms += 60000; /* b is in the tier too, from where it may vanish unseen */
    turn(&f);
    assert_int_equal(engine_count_known(f.e, SPACE, &keys, &expiring), ST_AGAIN);
    assert_int_equal(count(&f).count.keys, 1);
    assert_int_equal(engine_count_known(f.e, SPACE, &keys, &expiring), 0);
    assert_int_equal(expiring, 0);
    finish(&f);
}

static void test_count_after_restart(void **state)
{
    struct fixture f;
    uint64_t keys, expiring;
    start(&f, false);
    for (char name[2] = "a"; name[0] <= 'h'; name[0]++)
        put(&f, name, "1");
    flush(&f);
    restart(&f);
    assert_int_equal(engine_count_known(f.e, SPACE, &keys, &expiring), ST_AGAIN);
    assert_int_equal(engine_count_known(f.e, SPACE + 1, &keys, &expiring), 0); /* a new one */
    assert_int_equal(keys, 0);
    put(&f, "a", "2");
    put(&f, "i", "2");
    assert_int_equal(count(&f).count.keys, 9);
    put(&f, "b", "3"); /* blind: was it there? */
    assert_int_equal(engine_count_known(f.e, SPACE, &keys, &expiring), ST_AGAIN);
    assert_int_equal(count(&f).count.keys, 9);
    finish(&f);
}

static void expect_known(struct fixture *f, uint64_t want)
{
    uint64_t keys, expiring;
    assert_int_equal(engine_count_known(f->e, SPACE, &keys, &expiring), 0);
    assert_int_equal(keys, want);
}

/* Followed through changes in memory, and counted anew with the keys. */
static void test_expiries_add_up(void **state)
{
    struct fixture f;
    start(&f, false);
    uint64_t base_ms = f.now_ms + 1000000;
    put_value(&f, "a", slice_str("1"), base_ms + 5);
    put_value(&f, "b", slice_str("1"), base_ms + 7);
    put_value(&f, "b", slice_str("2"), base_ms + 8);
    put_value(&f, "c", slice_str("1"), base_ms + 9);
    put(&f, "d", "1");
    assert_true(engine_expiries_ms(f.e, SPACE) == 3.0 * (double)base_ms + 22);
    erase(&f, "c");
    assert_true(engine_expiries_ms(f.e, SPACE) == 2.0 * (double)base_ms + 13);
    flush(&f);
    restart(&f);
    put_value(&f, "a", slice_str("2"), base_ms + 6); /* blind: was it there? */
    assert_int_equal(count(&f).count.keys_expiring, 2);
    assert_true(engine_expiries_ms(f.e, SPACE) == 2.0 * (double)base_ms + 14);
    finish(&f);
}

static struct tier_ops noted_ops;
static int (*noted_iter)(struct tier *t, struct tier_snapshot *s, struct slice start,
                         struct slice end, unsigned flags, struct tier_iter **ret_iter);
static unsigned fills, passes; /* iterators that leave what they read in the cache, or don't */

static int note_iter(struct tier *t, struct tier_snapshot *s, struct slice start, struct slice end,
                     unsigned flags, struct tier_iter **ret_iter)
{
    *(flags & TIER_ITER_ONCE ? &passes : &fills) += 1;
    return noted_iter(t, s, start, end, flags, ret_iter);
}

/* The first count after a start warms the tier's cache; those that follow leave it alone. */
static void test_first_count_fills_the_cache(void **state)
{
    struct fixture f;
    start(&f, false);
    put(&f, "a", "1");
    put(&f, "b", "1");
    flush(&f);
    restart(&f);
    struct tier *tier = tier_model_tier(f.model);
    noted_ops = *tier->ops;
    noted_iter = noted_ops.iter;
    noted_ops.iter = note_iter;
    tier->ops = &noted_ops;
    fills = passes = 0;
    assert_int_equal(count(&f).count.keys, 2);
    assert_true(fills > 0);
    assert_int_equal(passes, 0);
    fills = 0;
    put(&f, "b", "2"); /* blind: was it there? */
    flush(&f);
    assert_int_equal(count(&f).count.keys, 2);
    assert_int_equal(fills, 0);
    assert_true(passes > 0);
    finish(&f);
}

static void test_count_soon(void **state)
{
    struct fixture f;
    uint64_t keys, expiring;
    start(&f, false);
    for (char name[2] = "a"; name[0] <= 'h'; name[0]++)
        put(&f, name, "1");
    flush(&f);
    restart(&f);
    f.e->count_step_rows = 1;
    engine_count_soon(f.e, SPACE);
    put(&f, "i", "1"); /* before the freeze */
    turn(&f);
    for (int steps = 0; steps < PARTITIONS; steps++) { /* the flush is one work too */
        assert_int_equal(engine_count_known(f.e, SPACE, &keys, &expiring), ST_AGAIN);
        assert_int_equal(work_later_pending(&f.later), 1);
        work_later_run(&f.later, 0);
        work_later_finish(&f.later, 0);
    }
    put(&f, "j", "1"); /* while it is counted: nothing is known to be in the tier */
    engine_count_estimate(f.e, SPACE, &keys, &expiring);
    assert_int_equal(keys, 10); /* with what the tier had at the start */
    turns_and_work(&f);
    assert_int_equal(engine_count_known(f.e, SPACE, &keys, &expiring), ST_AGAIN);
    engine_count_estimate(f.e, SPACE, &keys, &expiring);
    assert_int_equal(keys, 10);
    engine_count_soon(f.e, SPACE); /* not yet again */
    turns_and_work(&f);
    assert_int_equal(engine_count_known(f.e, SPACE, &keys, &expiring), ST_AGAIN);
    f.now_ms += ENGINE_COUNT_PAUSE_MS_MIN;
    turn(&f);
    engine_count_soon(f.e, SPACE);
    turns_and_work(&f);
    expect_known(&f, 10);
    finish(&f);
}

static void on_cleared(struct engine_install *install, int st)
{
    assert_int_equal(st, 0);
}

static void clear_partition_of(struct fixture *f, const char *name)
{
    const uint16_t partition = key_in(SPACE, name).partition;
    struct engine_install *install = engine_install_clear(
        f->e, &partition, 1, &(struct engine_install_options){.done = on_cleared});
    turns_and_work(f);
    engine_install_free(install);
}

static int count_soon_after(struct fixture *f, uint64_t ms)
{
    uint64_t keys, expiring;
    f->now_ms += ms;
    turn(f);
    engine_count_soon(f->e, SPACE);
    turns_and_work(f);
    return engine_count_known(f->e, SPACE, &keys, &expiring);
}

/* A count of a minute is followed by a pause of twenty, but not if partitions have moved. */
static void test_counted_soon_after_the_last_move(void **state)
{
    struct fixture f;
    start(&f, false);
    put(&f, "a", "1");
    put(&f, "b", "1");
    put(&f, "c", "1");
    flush(&f);
    restart(&f);
    engine_count_soon(f.e, SPACE);
    turn(&f);
    assert_int_equal(count_soon_after(&f, 60000), 0);
    clear_partition_of(&f, "a");
    assert_int_equal(count_soon_after(&f, 50000), ST_AGAIN);
    clear_partition_of(&f, "b");
    assert_int_equal(count_soon_after(&f, 50000), ST_AGAIN);
    assert_int_equal(count_soon_after(&f, 30000), 0);
    expect_known(&f, 1);
    finish(&f);
}

/* Other work gets its turn while one large partition is counted. */
static void test_count_steps_within_partition(void **state)
{
    static const uint8_t value[1 << 20];
    struct fixture f;
    uint64_t keys, expiring;
    unsigned rows = 0, steps = 0;
    start(&f, false);
    for (unsigned n = 0; rows < 30; n++) {
        char name[16];
        snprintf(name, sizeof(name), "%c%u", 'a' + n % 26, n);
        if (key_in(SPACE, name).partition != 0)
            continue;
        put_value(&f, name, slice_make(value, sizeof(value)), 0);
        flush(&f);
        rows++;
    }
    restart(&f);
    engine_count_soon(f.e, SPACE);
    for (turn(&f); work_later_pending(&f.later) > 0; steps++) {
        assert_int_equal(f.later.submitted[0]->klass, WORK_COUNT);
        work_later_run(&f.later, 0);
        work_later_finish(&f.later, 0);
    }
    assert_int_equal(engine_count_known(f.e, SPACE, &keys, &expiring), 0);
    assert_int_equal(keys, rows);
    assert_int_equal(steps, 4);
    finish(&f);
}

static void test_count_stops(void **state)
{
    struct fixture f;
    uint64_t keys, expiring;
    start(&f, false);
    for (char name[2] = "a"; name[0] <= 'h'; name[0]++)
        put(&f, name, "1");
    flush(&f);
    restart(&f);
    engine_count_soon(f.e, SPACE);
    turn(&f);
    assert_false(engine_idle(f.e));
    engine_counts_stop(f.e);
    work_later_all(&f.later);
    assert_true(engine_idle(f.e));
    assert_int_equal(engine_count_known(f.e, SPACE, &keys, &expiring), ST_AGAIN);
    finish(&f);
}

static void test_count_failure_is_told(void **state)
{
    struct fixture f;
    struct counter c = {.count = {.keyspace = SPACE, .done = counted}};
    start(&f, false);
    put(&f, "a", "1");
    flush(&f);
    restart(&f);
    put(&f, "b", "1");
    tier_model_fail(f.model, TIER_MODEL_FINISH, ST_NOSPACE, 1);
    engine_count(f.e, &c.count);
    turn(&f);
    work_later_all(&f.later);
    assert_int_equal(c.calls, 1);
    assert_int_equal(c.st, ST_NOSPACE);
    f.now_ms += 1000;
    assert_int_equal(count(&f).count.keys, 2);
    finish(&f);
}

/* A flush that failed for good is never tried again: counts that need it, or one behind it, end. */
static void test_counts_end_when_flushes_failed_for_good(void **state)
{
    struct fixture f;
    struct counter early = {.count = {.keyspace = SPACE, .done = counted}};
    struct counter late = early;
    uint64_t keys, expiring;
    start(&f, false);
    put(&f, "a", "1");
    flush(&f);
    restart(&f);
    put(&f, "b", "1");
    engine_flush(f.e, f.lsn);
    put(&f, "c", "1");
    tier_model_fail(f.model, TIER_MODEL_FINISH, ST_IO, 1);
    engine_count(f.e, &early.count); /* freezes a generation behind the one that is flushed */
    turn(&f);
    assert_int_equal(f.e->frozen_count, 2);
    work_later_all(&f.later);
    assert_int_equal(early.calls, 1);
    assert_int_equal(early.st, ST_IO);
    engine_count(f.e, &late.count);
    turn(&f);
    assert_int_equal(late.calls, 1);
    assert_int_equal(late.st, ST_IO);
    f.now_ms += ENGINE_COUNT_PAUSE_MS_MIN;
    engine_count_soon(f.e, SPACE);
    turns_and_work(&f);
    assert_int_equal(engine_count_known(f.e, SPACE, &keys, &expiring), ST_AGAIN);
    finish(&f);
}

static void test_drop_frees_both(void **state)
{
    struct fixture f;
    struct engine_stats stats;
    start(&f, false);
    for (char name[2] = "a"; name[0] <= 'h'; name[0]++)
        put(&f, name, "1");
    flush(&f);
    assert_int_equal(tier_model_rows(f.model), 8 + PARTITIONS);
    put(&f, "i", "1");
    engine_drop_keyspace(f.e, SPACE);
    turns_and_work(&f);
    assert_int_equal(tier_model_rows(f.model), PARTITIONS); /* the watermarks */
    engine_stats(f.e, &stats);
    assert_int_equal(stats.records, 0);
    flush(&f);
    turns_and_work(&f);
    assert_int_equal(tier_model_rows(f.model), PARTITIONS);
    assert_true(list_empty(&f.e->drops));
    finish(&f);
}

static void test_drop_during_flush(void **state)
{
    struct fixture f;
    start(&f, false);
    put(&f, "a", "1");
    engine_flush(f.e, f.lsn); /* begun: does not know of the drop */
    engine_drop_keyspace(f.e, SPACE);
    turn(&f);
    assert_int_equal(work_later_pending(&f.later), 1); /* the drop's own work waits for it */
    turns_and_work(&f);
    assert_int_equal(tier_model_rows(f.model), 1);
    assert_true(list_empty(&f.e->drops));
    finish(&f);
}

/* As test suites do it, thousands of times: nothing for the tier to forget. */
static void test_drop_of_what_was_never_flushed(void **state)
{
    struct fixture f;
    start(&f, false);
    engine_keyspace(f.e, SPACE - 1);
    flush(&f);
    put(&f, "a", "1");
    engine_drop_keyspace(f.e, SPACE);
    turn(&f);
    turn(&f);
    assert_int_equal(work_later_pending(&f.later), 0);
    turns_and_work(&f);
    assert_true(list_empty(&f.e->drops));
    finish(&f);
}

/* After FLUSHALL the keys are counted from the first on, whatever the tier has of others. */
static void test_new_keyspace_is_counted(void **state)
{
    struct fixture f;
    uint64_t keys, expiring;
    start(&f, false);
    put(&f, "a", "1");
    flush(&f);
    engine_drop_keyspace(f.e, SPACE);
    const struct key key = key_in(SPACE + 1, "a");
    const struct record record = {.value = slice_str("1")};
    engine_partition(f.e, key.partition)->index++;
    engine_put(f.e, &key, &record);
    assert_int_equal(engine_count_known(f.e, SPACE + 1, &keys, &expiring), 0);
    assert_int_equal(keys, 1);
    finish(&f);
}

/* A flush of the turn that the drop is made in has its rows. */
static void test_drop_and_flush_in_a_turn(void **state)
{
    struct fixture f;
    start(&f, false);
    put(&f, "a", "1");
    engine_drop_keyspace(f.e, SPACE);
    engine_flush(f.e, f.lsn);
    work_later_all(&f.later);
    assert_int_equal(tier_model_rows(f.model), 2);
    turns_and_work(&f);
    assert_int_equal(tier_model_rows(f.model), 1);
    assert_true(list_empty(&f.e->drops));
    finish(&f);
}

/* --- expiry --- */

static void test_expired_values_leave_memory(void **state)
{
    struct fixture f;
    uint8_t value[4096] = {0};
    struct engine_stats before, after;
    start(&f, true);
    for (int i = 0; i < 4000; i++) {
        char name[16];
        snprintf(name, sizeof(name), "%d", i);
        put_value(&f, name, slice_make(value, sizeof(value)), f.now_ms + 100);
    }
    engine_stats(f.e, &before);
    f.now_ms += 200;
    for (int i = 0; i < 400; i++) {
        f.now_ms += 100;
        turn(&f);
    }
    engine_stats(f.e, &after);
    assert_int_equal(after.expired, 4000);
    assert_int_equal(after.records, 0);
    assert_true(after.table_bytes < before.table_bytes / 4);
    finish(&f);
}

/* Records that had expired when they were frozen, and that the upkeep has not met before their
 * flush was over, are not counted for ever. */
static void test_expired_before_their_flush(void **state)
{
    struct fixture f;
    char name[16];
    start(&f, false);
    for (int i = 0; i < 20000; i++) {
        snprintf(name, sizeof(name), "a%d", i);
        put_value(&f, name, slice_str("1"), f.now_ms + 5);
    }
    f.now_ms += 10;
    turn(&f);
    flush(&f);
    f.now_ms += 60000;
    for (int i = 0; i < 1000; i++) {
        f.now_ms += 100;
        turn(&f);
        work_later_all(&f.later);
    }
    expect_known(&f, 0);
    finish(&f);
}

/* A key whose record had expired in the tier is a new one when it is written, right after it was
 * read or later, and whether its partition keeps the record or not. */
static void test_written_after_it_expired(void **state)
{
    struct record r;
    for (int round = 0; round < 4; round++) {
        bool keeps = round & 1, later = round & 2;
        struct fixture f;
        start(&f, false);
        if (keeps)
            engine_keep_deleted(f.e, 'a' % PARTITIONS, 0);
        put(&f, "b", "1");
        put_value(&f, "a", slice_str("1"), f.now_ms + 5);
        flush(&f);
        f.now_ms += 1000;
        restart(&f);
        engine_warm(f.e);
        turns_and_work(&f);
        expect_known(&f, 1);
        tier_model_cached(f.model, 100);
        assert_int_equal(get(&f, "a", &r), 0);
        assert_false(record_live(&r, f.now_ms));
        if (later)
            turns_and_work(&f);
        expect_known(&f, 1);
        put(&f, "a", "2");
        expect_known(&f, 2);
        finish(&f);
    }
}

static uint64_t tree_bytes(struct fixture *f)
{
    engine_keyspace_tree_bytes(f->e, SPACE);
    turns_and_work(f);
    return engine_keyspace_tree_bytes(f->e, SPACE);
}

/* After a start tree nodes are counted at once, and from then on rarely. */
static void test_tree_bytes(void **state)
{
    struct fixture f;
    struct key a = key_in(SPACE + ROW_KEYSPACE_NODES, "a"), b = key_in(a.keyspace, "b");
    const struct record node = {.value = slice_str("123456789")},
                        gone = {.flags = RECORD_TOMBSTONE};
    start(&f, false);
    assert_int_equal(tree_bytes(&f), 0);
    engine_put(f.e, &a, &node);
    engine_put(f.e, &b, &node);
    assert_int_equal(tree_bytes(&f), 20);
    flush(&f);
    restart(&f);
    assert_int_equal(tree_bytes(&f), 20);
    engine_put(f.e, &a, &gone); /* blind */
    f.now_ms += 60000;
    assert_int_equal(tree_bytes(&f), 20);
    f.now_ms += 600000;
    turn(&f);
    assert_int_equal(tree_bytes(&f), 10);
    finish(&f);
}

/* A recount freezes the table. */
static void test_blind_puts_are_resolved(void **state)
{
    struct fixture f;
    start(&f, false);
    for (char name[2] = "a"; name[0] <= 'h'; name[0]++)
        put_value(&f, name, slice_str("1"), name[0] <= 'b' ? f.now_ms + 50000 : 0);
    flush(&f);
    restart(&f);
    assert_int_equal(count(&f).count.keys, 8);
    uint64_t freezes = engine_freezes(f.e);
    put(&f, "a", "22");
    put(&f, "a", "333");
    erase(&f, "c");
    erase(&f, "x");
    put(&f, "y", "1");
    struct counter c = {.count = {.keyspace = SPACE, .done = counted}};
    engine_count(f.e, &c.count);
    turn(&f);
    erase(&f, "d"); /* while their rows are read */
    turns_and_work(&f);
    assert_int_equal(c.calls, 1);
    assert_int_equal(c.count.keys, 8);
    assert_int_equal(c.count.keys_expiring, 1);
    assert_int_equal(count(&f).count.keys, 7);
    assert_int_equal(engine_keyspace_bytes(f.e, SPACE), 7 * 2 + 2);
    assert_int_equal(engine_freezes(f.e), freezes);
    erase(&f, "e");
    flush(&f); /* the tier no longer has what was deleted */
    assert_int_equal(count(&f).count.keys, 6);
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_count_stays_known),
        cmocka_unit_test(test_count_after_restart),
        cmocka_unit_test(test_blind_puts_are_resolved),
        cmocka_unit_test(test_expiries_add_up),
        cmocka_unit_test(test_first_count_fills_the_cache),
        cmocka_unit_test(test_count_soon),
        cmocka_unit_test(test_tree_bytes),
        cmocka_unit_test(test_count_steps_within_partition),
        cmocka_unit_test(test_count_stops),
        cmocka_unit_test(test_counted_soon_after_the_last_move),
        cmocka_unit_test(test_count_failure_is_told),
        cmocka_unit_test(test_counts_end_when_flushes_failed_for_good),
        cmocka_unit_test(test_drop_frees_both),
        cmocka_unit_test(test_drop_during_flush),
        cmocka_unit_test(test_drop_of_what_was_never_flushed),
        cmocka_unit_test(test_drop_and_flush_in_a_turn),
        cmocka_unit_test(test_new_keyspace_is_counted),
        cmocka_unit_test(test_expired_values_leave_memory),
        cmocka_unit_test(test_expired_before_their_flush),
        cmocka_unit_test(test_written_after_it_expired),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
