/* Headers of long strings: enough for a read with header_only, and cold to every other read. */
#include "store/cold_keys.h"
#include "store/engine_ahead.h"
#include "store/engine_fixture.h"
#include "store/engine_limit.h"

#define LONG_BYTES 100000
#define EXPIRE_MS  50000

static uint8_t long_bytes[LONG_BYTES];

static struct slice long_value(void)
{
    memset(long_bytes, 'v', sizeof(long_bytes));
    return slice_make(long_bytes, sizeof(long_bytes));
}

static void chill(struct fixture *f)
{
    flush(f);
    restart(f);
    tier_model_cached(f->model, 0);
}

/* "a" is a long string in the tier only. */
static void begin(struct fixture *f, uint64_t expire_ms)
{
    start(f, false);
    put_value(f, "a", long_value(), expire_ms);
    chill(f);
}

static struct key header_of(const char *name)
{
    const struct key key = key_in(SPACE, name);
    return key_for_header(&key);
}

static void fetch(struct fixture *f, struct key key)
{
    struct waiter w = {.wait.done = woken};
    engine_fetch(f->e, &key, &w.wait);
    work_later_all(&f->later);
    assert_int_equal(w.calls, 1);
    assert_int_equal(w.st, 0);
}

static void expect_header(struct fixture *f, uint64_t expire_ms)
{
    const struct key key = header_of("a");
    struct record r;
    assert_int_equal(engine_get(f->e, &key, &r), 0);
    assert_true(record_is_header(&r));
    assert_int_equal(r.value.len, LONG_BYTES);
    assert_int_equal(r.counter, 1);
    assert_int_equal(record_expiry(&r), expire_ms);
}

static void expect_whole(struct fixture *f)
{
    struct record r;
    assert_int_equal(get(f, "a", &r), 0);
    assert_true(slice_equal(r.value, long_value()));
}

static void expect_count(struct fixture *f, uint64_t want)
{
    uint64_t keys, expiring;
    assert_int_equal(engine_count_known(f->e, SPACE, &keys, &expiring), 0);
    assert_int_equal(keys, want);
}

static void warm_up(struct fixture *f)
{
    while (f->e->warm != NULL)
        turns_and_work(f);
}

static void test_header_is_cold_to_other_reads(void **state)
{
    struct fixture f;
    struct record r;
    const struct key key = key_in(SPACE, "a");
    begin(&f, EXPIRE_MS);
    fetch(&f, header_of("a"));
    expect_header(&f, EXPIRE_MS);
    assert_int_equal(engine_get(f.e, &key, &r), ST_COLD);
    assert_int_equal(engine_look(f.e, &key, &r), ST_COLD);
    assert_int_equal(engine_peek(f.e, &key, &r), ST_COLD);
    assert_int_equal(engine_load(f.e, &key, &r), 0);
    assert_true(slice_equal(r.value, long_value()));
    fetch(&f, key);
    expect_whole(&f);
    finish(&f);
}

static void test_inline_reads(void **state)
{
    struct fixture f;
    begin(&f, 0);
    tier_model_cached(f.model, 100);
    expect_header(&f, 0);
    expect_whole(&f);
    finish(&f);
}

/* Headers do not count. The second fetch waits until the first one's value can be evicted. */
static void test_loads_of_a_turn_are_limited(void **state)
{
    static const char *const names[] = {"a", "b", "c", "d"};
    struct waiter waiters[2] = {{.wait.done = woken}, {.wait.done = woken}};
    struct fixture f;
    struct record r;
    start(&f, false);
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        put_value(&f, names[i], long_value(), 0);
    chill(&f);
    tier_model_cached(f.model, 100);
    engine_limit_loads(f.e, f.e, LONG_BYTES * 3 / 2);
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        const struct key header = header_of(names[i]);
        assert_int_equal(engine_look(f.e, &header, &r), 0);
    }
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        const struct key key = key_in(SPACE, names[i]);
        assert_int_equal(engine_look(f.e, &key, &r), i < 2 ? 0 : ST_COLD);
        if (i >= 2)
            engine_fetch(f.e, &key, &waiters[i - 2].wait);
    }
    work_later_all(&f.later);
    assert_int_equal(waiters[0].calls + waiters[1].calls, 1);
    engine_turn(f.e, f.e->lsn, f.e->now_ms);
    work_later_all(&f.later);
    assert_int_equal(waiters[0].calls + waiters[1].calls, 2);
    finish(&f);
}

static void test_only_urged_rows_are_loaded_while_rows_are_kept(void **state)
{
    char name[2] = "";
    struct waiter other = {.wait.done = woken}, keeper = {.wait.done = woken};
    struct fixture f;
    start(&f, false);
    for (name[0] = '0'; name[0] <= 'z'; name[0]++)
        put_value(&f, name, long_value(), 0);
    chill(&f);
    engine_resize(f.e, 1 << 20, 1, false);
    engine_limit_loads(f.e, f.e, LONG_BYTES);
    engine_cache_keep(f.e, true);
    const struct key last = key_in(SPACE, "z");
    for (name[0] = '0'; name[0] < 'z'; name[0]++) {
        const struct key next = key_in(SPACE, name);
        other.calls = 0;
        engine_fetch(f.e, &next, &other.wait);
        turns_and_work(&f);
        if (other.calls == 0)
            break;
    }
    assert_int_equal(other.calls, 0);
    engine_fetch(f.e, &last, &keeper.wait);
    engine_fetch_urge(f.e, &last);
    turns_and_work(&f);
    assert_int_equal(keeper.calls, 1);
    assert_int_equal(other.calls, 0);
    engine_cache_keep(f.e, false);
    turns_and_work(&f);
    assert_int_equal(other.calls, 1);
    finish(&f);
}

static void test_only_long_strings_are_cut(void **state)
{
    struct fixture f;
    const struct key keys[] = {header_of("short"), header_of("typed"), header_of("versioned")};
    const struct record records[] = {
        {.value = slice_make(long_bytes, ENGINE_HEADER_FROM_BYTES - 1)},
        {.value = long_value(), .flags = RECORD_TYPED},
        {.value = long_value(), .flags = RECORD_VERSIONED, .versions = slice_str("x")},
    };
    start(&f, false);
    for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
        engine_put(f.e, &keys[i], &records[i]);
    chill(&f);
    for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
        struct record r;
        fetch(&f, keys[i]);
        assert_int_equal(engine_peek(f.e, &keys[i], &r), 0);
        assert_false(record_is_header(&r));
        assert_true(slice_equal(r.value, records[i].value));
    }
    finish(&f);
}

static void test_reader_joins_a_header_fetch(void **state)
{
    struct fixture f;
    struct waiter w = {.wait.done = woken};
    const struct key header = header_of("a");
    begin(&f, 0);
    engine_fetch(f.e, &header, &w.wait);
    fetch(&f, key_in(SPACE, "a"));
    assert_int_equal(w.calls, 1);
    expect_whole(&f);
    finish(&f);
}

/* Once a partition counts as read, only the filter of cold keys tells that the tier has a key. */
static void test_key_outlives_its_header(void **state)
{
    struct fixture f;
    struct record r;
    begin(&f, 0);
    fetch(&f, header_of("a"));
    engine_part(f.e, header_of("a").partition)->unread = false;
    assert_int_equal(get(&f, "a", &r), ST_COLD);
    table_cache_resize(f.e->table, 0);
    turns_and_work(&f);
    const struct key header = header_of("a");
    assert_int_equal(engine_peek(f.e, &header, &r), ST_COLD);
    finish(&f);
}

static void test_key_is_counted_once(void **state)
{
    for (int deletes = 0; deletes < 2; deletes++) {
        struct fixture f;
        begin(&f, 0);
        tier_model_cached(f.model, 100);
        engine_warm(f.e);
        expect_header(&f, 0);
        if (deletes)
            erase(&f, "a");
        warm_up(&f);
        expect_count(&f, deletes ? 0 : 1);
        finish(&f);
    }
}

static void test_put_replaces_a_header(void **state)
{
    struct fixture f;
    struct record r;
    begin(&f, 0);
    fetch(&f, header_of("a"));
    put(&f, "e", "other"); /* the flush has something to write, but not the header */
    chill(&f);
    fetch(&f, key_in(SPACE, "a"));
    expect_whole(&f);
    chill(&f);
    fetch(&f, header_of("a"));
    expect_header(&f, 0);
    put(&f, "a", "new");
    assert_int_equal(get(&f, "a", &r), 0);
    assert_true(slice_equal(r.value, slice_str("new")));
    finish(&f);
}

static void test_header_expires(void **state)
{
    struct fixture f;
    struct engine_stats stats;
    struct record r;
    begin(&f, EXPIRE_MS);
    fetch(&f, header_of("a"));
    expect_header(&f, EXPIRE_MS);
    f.now_ms = 3 * EXPIRE_MS;
    turns_and_work(&f);
    engine_stats(f.e, &stats);
    assert_int_equal(stats.expired, 1);
    assert_int_equal(get(&f, "a", &r), 0);
    assert_false(record_live(&r, f.now_ms));
    finish(&f);
}

static void test_header_goes_with_its_keyspace(void **state)
{
    struct fixture f;
    struct record r;
    const struct key header = header_of("a");
    begin(&f, 0);
    fetch(&f, header);
    expect_header(&f, 0);
    engine_drop_keyspace(f.e, SPACE);
    turns_and_work(&f);
    assert_int_not_equal(engine_peek(f.e, &header, &r), 0);
    finish(&f);
}

static void test_cold_keys_keep_the_greater_need(void **state)
{
    struct cold_keys list = {0};
    const struct key whole = key_in(SPACE, "a"), header = header_of("a");
    struct key listed;
    assert_true(cold_keys_add(&list, &header));
    assert_true(cold_keys_next(&list, &(size_t){0}, &listed) && listed.header_only);
    assert_false(cold_keys_has(&list, &whole));
    assert_true(cold_keys_add(&list, &whole));
    assert_false(cold_keys_add(&list, &header));
    assert_true(cold_keys_next(&list, &(size_t){0}, &listed) && !listed.header_only);
    assert_int_equal(list.count, 1);
    cold_keys_clear(&list);
}

static void test_read_ahead_joins_a_header_fetch(void **state)
{
    struct fixture f;
    struct record r;
    struct waiter first = {.wait.done = woken}, second = {.wait.done = woken};
    const struct key header = header_of("a"), whole = key_in(SPACE, "a");
    begin(&f, 0);
    engine_fetch_ahead(f.e, &header, &first.wait);
    engine_fetch_ahead(f.e, &whole, &second.wait);
    work_later_all(&f.later);
    assert_int_equal(first.calls + second.calls, 2);
    expect_header(&f, 0);
    assert_int_equal(get(&f, "a", &r), ST_COLD);
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_header_is_cold_to_other_reads),
        cmocka_unit_test(test_inline_reads),
        cmocka_unit_test(test_loads_of_a_turn_are_limited),
        cmocka_unit_test(test_only_urged_rows_are_loaded_while_rows_are_kept),
        cmocka_unit_test(test_only_long_strings_are_cut),
        cmocka_unit_test(test_reader_joins_a_header_fetch),
        cmocka_unit_test(test_read_ahead_joins_a_header_fetch),
        cmocka_unit_test(test_key_outlives_its_header),
        cmocka_unit_test(test_key_is_counted_once),
        cmocka_unit_test(test_put_replaces_a_header),
        cmocka_unit_test(test_header_expires),
        cmocka_unit_test(test_header_goes_with_its_keyspace),
        cmocka_unit_test(test_cold_keys_keep_the_greater_need),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
