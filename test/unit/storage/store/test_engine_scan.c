/* Scans: over memory and the tier, their limits, their end. */
#include <stdio.h>

#include "store/engine_fixture.h"
#include "store/engine_page.h"
#include "store/engine_scan.h"
#include "store/table_private.h"

struct scanner {
    struct engine_scan scan;
    int st;
    unsigned calls;
};

static void scanned(struct engine_scan *scan, int st)
{
    struct scanner *s = container_of(scan, struct scanner, scan);
    s->st = st;
    s->calls++;
}

static struct scanner scanner_of(struct fixture *f)
{
    struct scanner s = {0};
    s.scan = (struct engine_scan){.keyspace = SPACE,
                                  .partition = -1,
                                  .limit_rows = 100,
                                  .limit_bytes = 1 << 20,
                                  .now_ms = f->now_ms,
                                  .done = scanned};
    return s;
}

/* The keys found, one letter each. */
static const char *letters(const struct scanner *s)
{
    static char text[64];
    for (uint64_t i = 0; i < s->scan.row_count; i++)
        text[i] = (char)s->scan.rows[i].key.data[0];
    text[s->scan.row_count] = 0;
    return text;
}

static void test_scan_hot_over_cold(void **state)
{
    struct fixture f;
    start(&f, false);
    for (char name[2] = "a"; name[0] <= 'h'; name[0]++)
        put(&f, name, "cold");
    flush(&f);
    put(&f, "c", "hot");
    put(&f, "i", "hot");
    erase(&f, "d");
    put_value(&f, "e", slice_str("gone"), f.now_ms);
    for (int reverse = 0; reverse < 2; reverse++) {
        struct scanner s = scanner_of(&f);
        s.scan.reverse = reverse;
        s.scan.has_start = s.scan.has_end = true;
        s.scan.start = slice_str("b");
        s.scan.end = slice_str("i");
        engine_scan(f.e, &s.scan);
        turns_and_work(&f);
        assert_int_equal(s.calls, 1);
        assert_int_equal(s.st, 0);
        assert_string_equal(letters(&s), reverse ? "hgfcb" : "bcfgh");
        const struct engine_row *c = &s.scan.rows[reverse ? 3 : 1];
        assert_true(slice_equal(c->value, slice_str("hot")));
        assert_false(s.scan.more);
        engine_scan_free(&s.scan);
    }
    finish(&f);
}

static void put_long(struct fixture *f, const char *name, char letter)
{
    static char value[600000];
    put_value(f, name, slice_make(memset(value, letter, sizeof(value)), sizeof(value)), 0);
    table_step(f->e->table, ENGINE_STEP_ROWS);
}

static void test_scan_reads_long_values_again(void **state)
{
    struct fixture f;
    start(&f, false);
    for (char name[2] = "a"; name[0] <= 'h'; name[0]++) {
        put_long(&f, name, name[0]);
        flush(&f);
    }
    for (int reverse = 0; reverse < 2; reverse++) {
        struct scanner s = scanner_of(&f);
        s.scan.reverse = reverse;
        s.scan.limit_rows = 6;
        s.scan.limit_bytes = 4 << 20;
        engine_scan(f.e, &s.scan);
        turns_and_work(&f);
        assert_string_equal(letters(&s), reverse ? "hgfedc" : "abcdef");
        for (const struct engine_row *row = s.scan.rows; row < s.scan.rows + 6; row++)
            assert_true(row->value.len == 600000 && row->value.data[599999] == row->key.data[0]);
        engine_scan_free(&s.scan);
    }
    finish(&f);
}

static void test_overlapping_scans_release_memory(void **state)
{
    struct fixture f;
    start(&f, false);
    put(&f, "b", "cold");
    flush(&f);
    put(&f, "a", "hot");
    struct scanner s[3] = {scanner_of(&f), scanner_of(&f), scanner_of(&f)};
    engine_scan(f.e, &s[2].scan); /* builds the ordered index */
    turns_and_work(&f);
    for (int i = 0; i < 2; i++) {
        put_long(&f, "a", (char)('0' + i));
        engine_scan(f.e, &s[i].scan);
    }
    put_long(&f, "a", '2');
    uint64_t bytes = f.e->table->big_bytes;
    work_later_run(&f.later, 0);
    work_later_finish(&f.later, 0);
    assert_in_range(bytes - f.e->table->big_bytes, 600000, 2 * 600000 - 1);
    turns_and_work(&f);
    assert_int_equal(s[1].scan.rows[0].value.data[0], '1');
    for (int i = 0; i < 3; i++)
        engine_scan_free(&s[i].scan);
    finish(&f);
}

static void test_scan_cold_without_limit(void **state)
{
    struct fixture f;
    start(&f, false);
    for (char name[2] = "a"; name[0] <= 'h'; name[0]++)
        put(&f, name, "cold");
    flush(&f);
    for (int reverse = 0; reverse < 2; reverse++) {
        struct scanner s = scanner_of(&f);
        s.scan.limit_rows = UINT64_MAX;
        s.scan.reverse = reverse;
        engine_scan(f.e, &s.scan);
        turns_and_work(&f);
        assert_int_equal(s.st, 0);
        assert_string_equal(letters(&s), reverse ? "hgfedcba" : "abcdefgh");
        assert_false(s.scan.more);
        engine_scan_free(&s.scan);
    }
    uint64_t rows = 0;
    for (int partition = 0; partition < PARTITIONS; partition++) {
        struct scanner s = scanner_of(&f);
        s.scan.limit_rows = UINT64_MAX;
        s.scan.partition = partition;
        engine_scan(f.e, &s.scan);
        turns_and_work(&f);
        assert_int_equal(s.st, 0);
        rows += s.scan.row_count;
        engine_scan_free(&s.scan);
    }
    assert_int_equal(rows, 8);
    finish(&f);
}

static void test_scan_limits(void **state)
{
    struct fixture f;
    start(&f, false);
    for (char name[2] = "a"; name[0] <= 'h'; name[0]++)
        put(&f, name, "value");
    for (int cold = 0; cold < 2; cold++) {
        struct scanner s = scanner_of(&f);
        s.scan.limit_rows = 8;
        engine_scan(f.e, &s.scan);
        turns_and_work(&f);
        assert_int_equal(s.scan.row_count, 8);
        assert_false(s.scan.more);
        engine_scan_free(&s.scan);
        s = scanner_of(&f);
        s.scan.limit_rows = 3;
        s.scan.keys_only = true;
        engine_scan(f.e, &s.scan);
        turns_and_work(&f);
        assert_string_equal(letters(&s), "abc");
        assert_int_equal(s.scan.rows[0].value.len, 0);
        assert_true(s.scan.more);
        engine_scan_free(&s.scan);
        s = scanner_of(&f);
        s.scan.limit_bytes = 100;
        engine_scan(f.e, &s.scan);
        turns_and_work(&f);
        assert_int_equal(s.st, ST_LIMIT);
        engine_scan_free(&s.scan);
        s = scanner_of(&f);
        s.scan.limit_bytes = 1;
        s.scan.limit_rows = 1; /* a row may be larger than any limit of many */
        engine_scan(f.e, &s.scan);
        turns_and_work(&f);
        assert_int_equal(s.st, 0);
        assert_string_equal(letters(&s), "a");
        assert_true(s.scan.more);
        engine_scan_free(&s.scan);
        flush(&f);
    }
    finish(&f);
}

static void test_scan_cancel(void **state)
{
    struct fixture f;
    start(&f, false);
    put(&f, "a", "1");
    flush(&f);
    for (int ran = 0; ran < 2; ran++) {
        struct scanner s = scanner_of(&f);
        engine_scan(f.e, &s.scan);
        assert_int_equal(work_later_pending(&f.later), 1);
        if (ran)
            work_later_run(&f.later, 0);
        engine_scan_free(&s.scan);
        work_later_all(&f.later);
        assert_int_equal(s.calls, 0);
        assert_int_equal(tier_model_open(f.model), 0);
    }
    put(&f, "b", "1");
    struct scanner s = scanner_of(&f); /* waits for the index */
    f.e->ordered_wanted = false;
    table_ordered_drop(f.e->table);
    engine_scan(f.e, &s.scan);
    engine_scan_free(&s.scan);
    turns_and_work(&f);
    assert_int_equal(s.calls, 0);
    finish(&f);
}

static uint64_t weightless(struct slice key, struct slice value)
{
    return 0;
}

static void test_eviction_keeps_an_index_that_took_long(void **state)
{
    struct fixture f;
    start(&f, false);
    put(&f, "a", "1");
    struct scanner s = scanner_of(&f);
    s.scan.weigh_head = weightless;
    engine_scan(f.e, &s.scan);
    assert_int_equal(s.calls, 0);
    f.now_ms += 11000;
    turns_and_work(&f);
    assert_int_equal(s.calls, 1);
    assert_true(table_ordered_ready(f.e->table));
    engine_scan_free(&s.scan);
    finish(&f);
}

static bool always(void *ctx)
{
    return true;
}

/* A queue: who takes the first key and deletes it does not go past all that were there before. */
static void test_dead_rows_are_cleared_away(void **state)
{
    static const struct tier_policy policy = {.purge_tombstones = always};
    struct fixture f;
    char name[8];
    start(&f, false);
    tier_model_policy(f.model, &policy);
    for (int i = 0; i <= 2 * (int)SCAN_DEAD_ROWS; i++) {
        snprintf(name, sizeof(name), "a%05d", i);
        put(&f, name, "1");
    }
    flush(&f);
    for (int i = 0; i < 2 * (int)SCAN_DEAD_ROWS; i++) {
        snprintf(name, sizeof(name), "a%05d", i);
        erase(&f, name);
    }
    for (int round = 0; round < 2; round++) { /* the first has them flushed */
        struct scanner s = scanner_of(&f);
        s.scan.limit_rows = 1;
        engine_scan(f.e, &s.scan);
        turns_and_work(&f);
        assert_int_equal(s.scan.row_count, 1);
        assert_true(slice_equal(s.scan.rows[0].key, slice_str("a08192")));
        engine_scan_free(&s.scan);
    }
    assert_int_equal(tier_model_rows(f.model), 2); /* and the watermark */
    finish(&f);
}

/* Pages through the partition of the keys that begin with 'a'. Returns the rest of each key, with a
 * '!' for a dead row and a '|' between pages. */
static const char *pages(struct fixture *f, uint64_t limit_rows, uint64_t dead_max)
{
    static char text[256];
    char last[8] = "";
    size_t len = 0;
    for (bool more = true; more;) {
        struct scanner s = scanner_of(f);
        s.scan.partition = key_in(SPACE, "a").partition;
        s.scan.start = slice_str(last);
        s.scan.has_start = s.scan.start_exclusive = last[0] != 0;
        s.scan.limit_rows = limit_rows;
        engine_scan_page(f->e, &s.scan, dead_max);
        turns_and_work(f);
        assert_int_equal(s.st, 0);
        for (const struct engine_row *r = s.scan.rows;
             r != NULL && r < s.scan.rows + s.scan.row_count; r++) {
            snprintf(last, sizeof(last), "%.*s", (int)r->key.len, (const char *)r->key.data);
            len += (size_t)snprintf(text + len, 16, "%s%s", last + 1,
                                    r->type == ENGINE_ROW_DEAD ? "!" : "");
        }
        more = s.scan.more;
        text[len++] = more ? '|' : 0;
        assert_in_range(len, 1, 200);
        engine_scan_free(&s.scan);
    }
    return text;
}

/* Deleted and expired rows count, in memory and in the tier, and once if both have the key. */
static void test_page_ends_at_dead_rows(void **state)
{
    struct fixture f;
    start(&f, false);
    put(&f, "a0", "1");
    erase(&f, "a1");
    put_value(&f, "a2", slice_str("1"), f.now_ms + 5);
    erase(&f, "a3");
    put(&f, "a4", "1");
    erase(&f, "a5");
    put(&f, "a7", "1");
    put(&f, "b", "of the next partition");
    f.now_ms += 5;
    assert_string_equal(pages(&f, 100, 2), "02!|45!|7");
    flush(&f);
    assert_string_equal(pages(&f, 100, 2), "02!|45!|7");
    erase(&f, "a1");
    put(&f, "a3", "1");
    erase(&f, "a4");
    put(&f, "a6", "1");
    assert_string_equal(pages(&f, 100, 2), "02!|35!|67");
    assert_string_equal(pages(&f, 100, 3), "034!|67");
    assert_string_equal(pages(&f, 1, 2), "0|2!|3|5!|6|7");
    assert_string_equal(pages(&f, 100, 0), "0367");
    finish(&f);
}

static void test_pages_clear_dead_rows_away(void **state)
{
    static const struct tier_policy policy = {.purge_tombstones = always};
    struct fixture f;
    char name[8];
    start(&f, false);
    tier_model_policy(f.model, &policy);
    for (int i = 0; i <= (int)SCAN_DEAD_ROWS; i++) {
        snprintf(name, sizeof(name), "a%05d", i);
        erase(&f, name);
    }
    flush(&f);
    assert_string_equal(pages(&f, 1, SCAN_DEAD_ROWS), "04095!|");
    assert_int_equal(tier_model_rows(f.model), 1); /* the watermark */
    finish(&f);
}

static void test_ordered_index_is_dropped(void **state)
{
    struct fixture f;
    start(&f, false);
    put(&f, "a", "1");
    struct scanner s = scanner_of(&f);
    engine_scan(f.e, &s.scan);
    turns_and_work(&f);
    assert_int_equal(s.calls, 1);
    engine_scan_free(&s.scan);
    assert_true(table_ordered_ready(f.e->table));
    f.now_ms += 2000;
    turn(&f);
    assert_false(table_ordered_ready(f.e->table));
    finish(&f);
}

/* A scan that a client asked for keeps it for longer than one of the server's own. */
static void test_ordered_index_for_upkeep(void **state)
{
    struct fixture f;
    start(&f, false);
    f.e->options.ordered_idle_ms = 600000;
    put(&f, "a", "1");
    for (int client = 0; client < 2; client++) {
        for (int upkeep = 0; upkeep <= client; upkeep++) {
            struct scanner s = scanner_of(&f);
            s.scan.upkeep = client == 0 || upkeep == 1;
            engine_scan(f.e, &s.scan);
            turns_and_work(&f);
            assert_int_equal(s.calls, 1);
            engine_scan_free(&s.scan);
        }
        f.now_ms += 5000;
        turn(&f);
        assert_true(table_ordered_ready(f.e->table));
        f.now_ms += 6000;
        turn(&f);
        assert_int_equal(table_ordered_ready(f.e->table), client);
    }
    finish(&f);
}

static uint64_t scan_upkeep(struct fixture *f, uint32_t keyspace)
{
    struct scanner s = scanner_of(f);
    s.scan.keyspace = keyspace;
    s.scan.upkeep = true;
    engine_scan(f->e, &s.scan);
    turns_and_work(f);
    assert_int_equal(s.calls, 1);
    uint64_t rows = s.scan.row_count;
    engine_scan_free(&s.scan);
    return rows;
}

static uint64_t ordered_index_bytes(struct fixture *f)
{
    struct table_stats stats;
    table_stats(f->e->table, &stats);
    return stats.ordered_bytes;
}

/* So a sweep that never ends does not slow down the writes of strings. */
static void expect_no_index_of_keys(uint32_t swept)
{
    const struct key node = key_in(swept, "N");
    struct fixture f;
    start(&f, false);
    engine_put(f.e, &node, &(struct record){0});
    assert_int_equal(scan_upkeep(&f, node.keyspace), 1);
    uint64_t bytes = ordered_index_bytes(&f);
    for (int i = 0; i < 5000; i++) {
        char name[16];
        snprintf(name, sizeof(name), "k%d", i);
        put(&f, name, "v");
    }
    assert_int_equal(ordered_index_bytes(&f), bytes);
    assert_int_equal(scan_upkeep(&f, SPACE), 100);
    assert_true(ordered_index_bytes(&f) > bytes);
    for (int i = 0; i < 3; i++, f.now_ms += 600)
        assert_int_equal(scan_upkeep(&f, node.keyspace), 1);
    assert_int_equal(scan_upkeep(&f, node.keyspace), 1);
    assert_int_equal(ordered_index_bytes(&f), bytes);
    finish(&f);
}

static void test_ordered_index_of_nodes(void **state)
{
    expect_no_index_of_keys(SPACE + ROW_KEYSPACE_NODES);
}

static void test_ordered_index_of_locks(void **state)
{
    expect_no_index_of_keys(ROW_KEYSPACE_LOCKS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_scan_hot_over_cold),
        cmocka_unit_test(test_scan_reads_long_values_again),
        cmocka_unit_test(test_overlapping_scans_release_memory),
        cmocka_unit_test(test_scan_cold_without_limit),
        cmocka_unit_test(test_scan_limits),
        cmocka_unit_test(test_scan_cancel),
        cmocka_unit_test(test_eviction_keeps_an_index_that_took_long),
        cmocka_unit_test(test_dead_rows_are_cleared_away),
        cmocka_unit_test(test_page_ends_at_dead_rows),
        cmocka_unit_test(test_pages_clear_dead_rows_away),
        cmocka_unit_test(test_ordered_index_is_dropped),
        cmocka_unit_test(test_ordered_index_for_upkeep),
        cmocka_unit_test(test_ordered_index_of_nodes),
        cmocka_unit_test(test_ordered_index_of_locks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
