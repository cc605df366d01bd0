/* Record versions by example: encoding, limits, 64-bit overflow, and invalid records. Random
 * histories are in test_version_random.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/codec.h"
#include "base/hlc.h"
#include "base/status.h"
#include "replica/version.h"

#define STAMP(ms) ((uint64_t)(ms) << HLC_LOGICAL_BITS)

static struct version_base at(uint64_t ms, uint64_t actor, uint64_t counter)
{
    return (struct version_base){.stamp = STAMP(ms), .actor = actor, .counter = counter};
}

static void begin(struct version_edit *e, const struct record *held, struct version_base write,
                  struct buffer *scratch)
{
    version_edit_begin(e, held, write, hlc_wall_ms(write.stamp), scratch);
}

static struct record set(const char *value, struct version_base write, uint64_t expire_ms)
{
    struct version_edit e;
    begin(&e, NULL, write, NULL);
    version_edit_set(&e, slice_str(value), expire_ms);
    assert_true(e.changed);
    return e.record;
}

static struct record add(const struct record *held, int64_t by, struct version_base write,
                         struct buffer *scratch)
{
    struct version_edit e;
    int64_t total;
    begin(&e, held, write, scratch);
    assert_int_equal(version_edit_add(&e, by, &total), 0);
    assert_int_equal(version_check(&e.record), 0);
    return e.record;
}

static void expect_text(const struct record *r, const char *value)
{
    assert_false(r->flags & RECORD_TOMBSTONE);
    assert_int_equal(r->value.len, strlen(value));
    assert_memory_equal(r->value.data, value, r->value.len);
}

/* --- bytes --- */

static void test_plain(void **state)
{
    struct record r = set("v", at(5, 7, 3), 9);
    assert_true(version_plain(&r));
    assert_int_equal(r.versions.len, 0);
    assert_int_equal(record_expiry(&r), 9);
    struct version_base base = version_base(&r), own = at(5, 7, 3);
    assert_int_equal(version_compare(&base, &own), 0);
    assert_int_equal(version_check(&r), 0);
}

/* SET 10 by actor 1; INCRBY 5 and EXPIRE by actor 2 in one write; INCRBY -1 by actor 3. */
static void test_layout(void **state)
{
    static const char expected[] = "\1\1\2\0\0\0\0\0\0\0\xac\2"           /* kind; one extra dot */
                                   "\2\0\0\1\0\0\0\0\0\1\0\0\0\0\0\0\0\4" /* flags; base */
                                   "\0\0\2\0\0\0\0\0\2\0\0\0\0\0\0\0\xac\2" /* expiry */
                                   "\2\12\0\0\0\0\0\0\0" /* two sums; base value 10 */
                                   "\2\0\0\0\0\0\0\0\xac\2\5\0\0\0\0\0\0\0"              /* 5 */
                                   "\3\0\0\0\0\0\0\0\1\377\377\377\377\377\377\377\377"; /* -1 */
    BUFFER_AUTO struct buffer scratch = {0};
    struct record r = set("10", at(1, 1, 4), 0);
    struct version_edit e;
    int64_t total;
    begin(&e, &r, at(2, 2, 300), &scratch);
    assert_int_equal(version_edit_add(&e, 5, &total), 0);
    assert_int_equal(total, 15);
    assert_int_equal(version_edit_expire(&e, 100), 0);
    r = add(&e.record, -1, at(3, 3, 1), &scratch);
    expect_text(&r, "14");
    assert_int_equal(record_expiry(&r), 100);
    assert_int_equal(r.versions.len, sizeof(expected) - 1);
    assert_memory_equal(r.versions.data, expected, sizeof(expected) - 1);
}

static void expect_refused(struct record r, int st)
{
    assert_int_equal(version_check(&r), st);
}

static void test_refused(void **state)
{
    struct record plain = set("10", at(1, 1, 4), 100), r = plain;
    r.counter = 0;
    expect_refused(r, ST_PROTOCOL);
    r.counter = DOTS_COUNTER_MAX + 1;
    expect_refused(r, ST_PROTOCOL);
    r = plain;
    r.expire_ms = 0;
    expect_refused(r, ST_PROTOCOL);
    r = plain;
    r.flags = RECORD_TOMBSTONE;
    expect_refused(r, ST_PROTOCOL); /* a tombstone with a value */
    r.flags = RECORD_VERSIONED;
    expect_refused(r, ST_PROTOCOL); /* versioned, but without versions */
    r.versions = slice_make("\3", 2);
    expect_refused(r, ST_VERSION);

    BUFFER_AUTO struct buffer scratch = {0};
    struct record parts = add(&plain, 1, at(2, 2, 2), &scratch);
    parts = add(&parts, 1, at(3, 3, 3), &scratch);
    r = parts;
    r.value = slice_str("13");
    expect_refused(r, ST_PROTOCOL);
    r = parts;
    r.flags |= RECORD_TOMBSTONE;
    expect_refused(r, ST_PROTOCOL);
    r = parts;
    r.stamp = STAMP(1) - 1; /* older than its base */
    expect_refused(r, ST_PROTOCOL);
    r = parts;
    r.counter = 2; /* its own dot duplicates an extra dot */
    r.actor = 2;
    expect_refused(r, ST_PROTOCOL);
    for (size_t len = 1; len < parts.versions.len; len++) {
        r = parts;
        r.versions.len = len;
        expect_refused(r, ST_PROTOCOL);
    }
}

/* Every bit flip either changes the meaning or is refused. */
static void test_flipped(void **state)
{
    BUFFER_AUTO struct buffer scratch = {0}, merged = {0};
    struct record plain = set("10", at(1, 1, 4), 100);
    struct record parts = add(&plain, 1, at(2, 2, 2), &scratch), both;
    for (size_t i = 0; i < parts.versions.len * 8; i++) {
        uint8_t *byte = (uint8_t *)parts.versions.data + i / 8;
        *byte ^= (uint8_t)(1 << i % 8);
        if (version_check(&parts) == 0) {
            version_merge(&plain, &parts, STAMP(1), &merged, &both);
            assert_int_equal(version_check(&both), 0);
        }
        *byte ^= (uint8_t)(1 << i % 8);
    }
    assert_int_equal(version_check(&parts), 0);
}

/* --- merging --- */

static void test_merged(void **state)
{
    BUFFER_AUTO struct buffer scratch = {0};
    struct record old = set("a", at(1, 1, 1), 0), new = set("b", at(2, 1, 2), 0), r;
    assert_int_equal(version_merge(NULL, NULL, 0, &scratch, &r), VERSION_NONE);
    assert_int_equal(version_merge(&old, &new, 0, &scratch, &r), VERSION_OTHER);
    expect_text(&r, "b");
    assert_int_equal(version_merge(&new, &old, 0, &scratch, &r), VERSION_FIRST);
    assert_int_equal(version_merge(&new, &new, 0, &scratch, &r), VERSION_FIRST);
    assert_int_equal(version_merge(NULL, &old, 0, &scratch, &r), VERSION_OTHER);
    assert_int_equal(version_merge(&old, NULL, 0, &scratch, &r), VERSION_FIRST);
    assert_false(version_same(&old, &new));
    assert_true(version_same(&old, &r));
    assert_int_equal(scratch.len, 0); /* plain records need no memory */

    struct record x = set("1", at(3, 1, 3), 0);
    struct record a = add(&x, 1, at(4, 1, 4), &scratch), b = add(&x, 2, at(4, 2, 1), &scratch);
    assert_false(version_same(&a, &b));
    assert_int_equal(version_merge(&a, &b, 0, &scratch, &r), VERSION_MIXED);
    expect_text(&r, "4");
}

static void test_floor(void **state)
{
    BUFFER_AUTO struct buffer scratch = {0};
    struct version_edit e;
    begin(&e, NULL, at(5, 1, 1), &scratch);
    version_edit_delete(&e);
    struct record deleted = e.record, r = deleted;
    assert_true(version_settle(&r, STAMP(5) - 1, &scratch));
    assert_false(version_settle(&r, STAMP(5), &scratch));
    assert_int_equal(version_merge(&deleted, NULL, STAMP(5), &scratch, &r), VERSION_NONE);

    /* One replica still had the tombstone when it incremented, and the other had purged it. */
    BUFFER_AUTO struct buffer other = {0}, third = {0};
    struct record with = add(&deleted, 1, at(6, 1, 2), &scratch);
    struct record without = add(NULL, 2, at(6, 2, 1), &other);
    assert_int_equal(version_merge(&with, &without, STAMP(5), &third, &r), VERSION_MIXED);
    expect_text(&r, "3");
    assert_int_equal(version_merge(&with, &without, 0, &third, &r), VERSION_FIRST);
}

static void test_expired(void **state)
{
    BUFFER_AUTO struct buffer scratch = {0};
    struct record r = set("5", at(1, 1, 1), 10);
    struct version_base over = version_expired(&r), expected = at(10, 1, 1);
    assert_int_equal(version_compare(&over, &expected), 0);
    struct record counted = add(&r, 1, at(10, 2, 1), &scratch);
    expect_text(&counted, "1");
    assert_int_equal(record_expiry(&counted), 0);
    over = version_base(&counted);
    assert_int_equal(version_compare(&over, &expected), 0);

    r = set("5", at(1, 1, 1), UINT64_MAX); /* beyond the range of stamps */
    assert_true(version_expired(&r).stamp > STAMP(HLC_WALL_MS_MAX - 1));
    assert_true(version_settle(&r, STAMP(10), &scratch));

    r = set("5", at(1, 1, 1), 10);
    assert_true(version_settle(&r, STAMP(10) - 1, &scratch));
    assert_false(version_settle(&r, STAMP(10), &scratch));
}

/* A new counter's default expiry loses to an explicit one from another replica, whichever came
 * first. */
static void test_expiry_by_default(void **state)
{
    BUFFER_AUTO struct buffer scratch = {0}, later = {0}, other = {0}, merged = {0};
    int64_t total;
    struct record both;
    struct version_edit a, b;
    begin(&a, NULL, at(1, 1, 1), &scratch);
    assert_int_equal(version_edit_add(&a, 1, &total), 0);
    assert_int_equal(version_edit_expire_default(&a, 100), 0);
    assert_int_equal(record_expiry(&a.record), 100);
    struct record asked = a.record;
    begin(&a, &asked, at(2, 1, 2), &later);
    assert_int_equal(version_edit_expire(&a, 0), 0); /* PERSIST */
    begin(&b, NULL, at(3, 2, 1), &other);            /* a replica that has seen neither write */
    assert_int_equal(version_edit_add(&b, 1, &total), 0);
    assert_int_equal(version_edit_expire_default(&b, 103), 0);
    assert_int_equal(version_merge(&a.record, &b.record, 0, &merged, &both), VERSION_MIXED);
    expect_text(&both, "2");
    assert_int_equal(record_expiry(&both), 0);
    assert_int_equal(version_merge(&asked, &b.record, 0, &merged, &both), VERSION_MIXED);
    assert_int_equal(record_expiry(&both), 103);
}

/* The value may lie in the scratch buffer, which is reallocated when versions are appended. */
static void test_scratch(void **state)
{
    BUFFER_AUTO struct buffer scratch = {0}, behind = {0};
    buffer_append_str(&scratch, "text");
    buffer_append_str(&behind, "so that the first can't grow where it is");
    struct record r = set("", at(1, 1, 1), 0);
    r.value = buffer_slice(&scratch);
    struct version_edit e;
    begin(&e, &r, at(2, 2, 1), &scratch);
    assert_int_equal(version_edit_expire(&e, 10), 0);
    assert_ptr_equal(e.record.value.data, scratch.data);
    expect_text(&e.record, "text");
}

/* --- numbers --- */

static void test_saturated(void **state)
{
    BUFFER_AUTO struct buffer scratch = {0};
    struct record r = set("9223372036854775800", at(1, 1, 1), 0), both;
    struct record a = add(&r, 5, at(2, 1, 2), &scratch), b = add(&r, 6, at(2, 2, 1), &scratch);
    assert_int_equal(version_merge(&a, &b, 0, &scratch, &both), VERSION_MIXED);
    expect_text(&both, "9223372036854775807");
    assert_int_equal(version_check(&both), 0);

    struct version_edit e;
    int64_t total = 1;
    begin(&e, &both, at(3, 1, 3), &scratch);
    assert_int_equal(version_edit_add(&e, 1, &total), ST_RANGE);
    assert_false(e.changed);
    assert_int_equal(total, 1);
    assert_int_equal(version_edit_add(&e, -1, &total), 0); /* the true sum is now INT64_MAX + 3 */
    assert_int_equal(total, INT64_MAX);
    assert_int_equal(version_edit_add(&e, -10, &total), 0);
    assert_int_equal(total, INT64_MAX - 7);
}

static void test_no_number(void **state)
{
    static const char *const values[] = {"", "x", " 1", "01", "1.5", "9223372036854775808"};
    BUFFER_AUTO struct buffer scratch = {0};
    for (unsigned i = 0; i < sizeof(values) / sizeof(values[0]); i++) {
        struct record r = set(values[i], at(1, 1, 1), 0);
        struct version_edit e;
        int64_t total;
        begin(&e, &r, at(2, 1, 2), &scratch);
        assert_int_equal(version_edit_add(&e, 1, &total), ST_INVALID);
        assert_false(e.changed);
        version_edit_set(&e, slice_str(values[i]), 0); /* also if set in the same write */
        assert_int_equal(version_edit_add(&e, 1, &total), ST_INVALID);
        expect_text(&e.record, values[i]);
    }
    struct record r = set("9223372036854775807", at(1, 1, 1), 0);
    struct version_edit e;
    int64_t total;
    begin(&e, &r, at(2, 1, 2), &scratch);
    assert_int_equal(version_edit_add(&e, 1, &total), ST_RANGE);
    version_edit_set(&e, r.value, 0);
    assert_int_equal(version_edit_add(&e, 1, &total), ST_RANGE);
    expect_text(&e.record, "9223372036854775807");
}

/* Each actor in `[first, first + count)` adds 1. */
static struct record add_many(uint64_t first, unsigned count, struct buffer *scratch)
{
    struct record r = set("0", at(1, 1, 1), 0);
    for (unsigned i = 0; i < count; i++)
        r = add(&r, 1, at(2 + i, first + i, 7), scratch);
    return r;
}

static void test_many_parts(void **state)
{
    BUFFER_AUTO struct buffer scratch = {0}, other = {0}, merged = {0};
    struct record r = add_many(100, VERSION_PARTS_MAX, &scratch), both;
    struct version_edit e;
    int64_t total;
    begin(&e, &r, at(1000, 99, 1), &scratch);
    assert_int_equal(version_edit_add(&e, 1, &total), ST_LIMIT);
    assert_false(e.changed);
    begin(&e, &r, at(1000, 100, 8), &scratch); /* this actor already has a part */
    assert_int_equal(version_edit_add(&e, 1, &total), 0);

    /* A merge may exceed VERSION_PARTS_MAX, up to VERSION_MERGED_MAX. */
    both = add_many(10000, 1, &scratch);
    for (unsigned i = 0; i < VERSION_MERGED_MAX / VERSION_PARTS_MAX + 1; i++) {
        buffer_clear(&other);
        struct record more = add_many(1 + i * VERSION_PARTS_MAX, VERSION_PARTS_MAX, &other);
        assert_int_equal(version_merge(&both, &more, 0, &merged, &both), VERSION_MIXED);
        assert_int_equal(version_check(&both), 0);
    }
    expect_text(&both, "4096");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_plain),     cmocka_unit_test(test_layout),
        cmocka_unit_test(test_refused),   cmocka_unit_test(test_flipped),
        cmocka_unit_test(test_merged),    cmocka_unit_test(test_floor),
        cmocka_unit_test(test_expired),   cmocka_unit_test(test_expiry_by_default),
        cmocka_unit_test(test_scratch),   cmocka_unit_test(test_saturated),
        cmocka_unit_test(test_no_number), cmocka_unit_test(test_many_parts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
