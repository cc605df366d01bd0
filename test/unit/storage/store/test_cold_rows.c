/* Waiting for cold rows: one callback for all of them, with the error if a read failed. */
#include "store/cold_rows.h"
#include "store/engine_fixture.h"

struct wait {
    struct cold_rows rows;
    unsigned calls;
    int st;
};

static void on_rows(struct cold_rows *rows, int st)
{
    struct wait *w = container_of(rows, struct wait, rows);
    w->calls++;
    w->st = st;
}

/* Leaves "a" on disk only. The absent "e" is in the same partition, so it needs a disk read too. */
static void begin(struct fixture *f)
{
    start(f, false);
    put(f, "a", "1");
    flush(f);
    restart(f);
    tier_model_cached(f->model, 0);
}

static bool ask(struct fixture *f, struct wait *w, const char *name)
{
    struct key key = key_in(SPACE, name);
    return cold_rows_ask(&w->rows, f->e, &key);
}

static void test_done_when_all_have_come(void **state)
{
    struct fixture f;
    struct record r;
    struct wait w = {.rows.done = on_rows};
    begin(&f);
    put(&f, "new", "2");
    assert_false(ask(&f, &w, "new"));
    assert_int_equal(w.rows.left, 0);
    assert_true(ask(&f, &w, "a"));
    assert_true(ask(&f, &w, "e"));
    assert_true(ask(&f, &w, "a")); /* a duplicate */
    assert_int_equal(w.rows.left, 3);
    work_later_run(&f.later, 0);
    work_later_finish(&f.later, 0);
    assert_int_equal(w.calls, 0);
    work_later_all(&f.later);
    assert_int_equal(w.calls, 1);
    assert_int_equal(w.st, 0);
    assert_int_equal(w.rows.left, 0);
    assert_int_equal(get(&f, "a", &r), 0);
    assert_false(ask(&f, &w, "a"));
    finish(&f);
}

/* Like MGET: looks up all keys, waits for the cold ones, and then reads them. */
static void test_each_read_counts_once(void **state)
{
    static const char *const names[] = {"a", "e", "new"};
    struct fixture f;
    struct record r;
    struct engine_stats stats;
    struct wait w = {.rows.done = on_rows};
    begin(&f);
    put(&f, "new", "2");
    for (unsigned i = 0; i < 3; i++) {
        struct key key = key_in(SPACE, names[i]);
        assert_int_equal(engine_look(f.e, &key, &r), i < 2 ? ST_COLD : 0);
    }
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(ask(&f, &w, names[i]), i < 2);
    work_later_all(&f.later);
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(get(&f, names[i], &r), i == 1 ? ST_NOTFOUND : 0);
    engine_stats(f.e, &stats);
    assert_int_equal(stats.misses, 2);
    assert_int_equal(stats.hits, 1);
    assert_int_equal(get(&f, "a", &r), 0);
    engine_stats(f.e, &stats);
    assert_int_equal(stats.misses, 2);
    assert_int_equal(stats.hits, 2);
    finish(&f);
}

/* After a read returned ST_COLD, the fetch does not repeat the cache-only lookup. */
static void test_looks_once_without_the_disk(void **state)
{
    struct fixture f;
    struct record r;
    struct engine_stats stats;
    struct wait w = {.rows.done = on_rows};
    begin(&f);
    assert_int_equal(get(&f, "a", &r), ST_COLD);
    tier_model_cached(f.model, 100); /* a second lookup would now succeed */
    assert_true(ask(&f, &w, "a"));
    assert_false(ask(&f, &w, "a")); /* a new request does check the cache */
    work_later_all(&f.later);
    assert_int_equal(w.calls, 1);
    assert_int_equal(get(&f, "a", &r), 0);
    engine_stats(f.e, &stats);
    assert_int_equal(stats.misses, 1);
    finish(&f);
}

static void test_errors(void **state)
{
    static const int errors[] = {ST_IO, ST_CORRUPT};
    for (unsigned i = 0; i < 2; i++) {
        struct fixture f;
        struct wait w = {.rows.done = on_rows};
        begin(&f);
        tier_model_fail(f.model, TIER_MODEL_GET, errors[i], 1);
        ask(&f, &w, "a");
        ask(&f, &w, "e");
        work_later_run(&f.later, 0);
        work_later_finish(&f.later, 0);
        tier_model_fail(f.model, TIER_MODEL_GET, errors[1 - i], 1);
        work_later_all(&f.later);
        assert_int_equal(w.calls, 1);
        assert_int_equal(w.st, ST_CORRUPT); /* the permanent error wins */
        ask(&f, &w, "a");
        work_later_all(&f.later);
        assert_int_equal(w.calls, 2);
        assert_int_equal(w.st, 0);
        finish(&f);
    }
}

static void ask_ahead(struct fixture *f, struct wait *w, const char *name)
{
    struct key key = key_in(SPACE, name);
    cold_rows_ask_ahead(&w->rows, f->e, &key);
}

static void test_error_ahead_is_ignored(void **state)
{
    struct fixture f;
    struct wait early = {.rows.done = on_rows}, needs = early;
    begin(&f);
    tier_model_fail(f.model, TIER_MODEL_GET, ST_IO, 100);
    ask_ahead(&f, &early, "a");
    ask(&f, &needs, "a");
    work_later_all(&f.later);
    assert_int_equal(early.calls, 1);
    assert_int_equal(early.st, 0);
    assert_int_equal(needs.st, ST_IO);
    finish(&f);
}

static void test_long_row_pauses_read_ahead(void **state)
{
    static const uint8_t value[100000];
    struct fixture f;
    struct record r;
    struct wait w = {.rows.done = on_rows};
    begin(&f);
    put_value(&f, "long", slice_make(value, sizeof(value)), 0);
    flush(&f);
    restart(&f);
    ask_ahead(&f, &w, "a");
    ask_ahead(&f, &w, "long");
    ask_ahead(&f, &w, "e");
    work_later_all(&f.later);
    assert_int_equal(get(&f, "a", &r), 0);
    assert_int_equal(get(&f, "long", &r), ST_COLD);
    assert_int_equal(get(&f, "e", &r), ST_COLD);
    ask_ahead(&f, &w, "e");
    assert_int_equal(w.rows.left, 0);
    ask(&f, &w, "long");
    work_later_all(&f.later);
    assert_int_equal(get(&f, "long", &r), 0);
    f.now_ms += 1000;
    turn(&f);
    ask_ahead(&f, &w, "e");
    work_later_all(&f.later);
    assert_int_equal(get(&f, "e", &r), ST_NOTFOUND);
    finish(&f);
}

static void test_cancel(void **state)
{
    struct fixture f;
    struct wait w = {.rows.done = on_rows};
    begin(&f);
    ask(&f, &w, "a");
    ask(&f, &w, "e");
    work_later_run(&f.later, 0);
    work_later_finish(&f.later, 0);
    cold_rows_cancel(&w.rows, f.e);
    cold_rows_cancel(&w.rows, f.e);
    work_later_all(&f.later);
    assert_int_equal(w.calls, 0);
    assert_int_equal(w.rows.left, 0);
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_done_when_all_have_come),
        cmocka_unit_test(test_each_read_counts_once),
        cmocka_unit_test(test_looks_once_without_the_disk),
        cmocka_unit_test(test_errors),
        cmocka_unit_test(test_error_ahead_is_ignored),
        cmocka_unit_test(test_long_row_pauses_read_ahead),
        cmocka_unit_test(test_cancel),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
