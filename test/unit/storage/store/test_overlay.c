/* A write buffer above rows. The last write wins, and a rollback undoes writes since the
 * savepoint. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "base/prng.h"
#include "store/cold_keys.h"
#include "store/overlay.h"

static struct key key_of(unsigned n, char name[16])
{
    snprintf(name, 16, "key%u", n);
    struct slice bytes = slice_str(name);
    return (struct key){.bytes = bytes, .hash = key_hash(1, n % 3, bytes) % 64, .keyspace = n % 3};
}

static void put(struct overlay *o, unsigned n, const char *value)
{
    char name[16];
    struct key key = key_of(n, name);
    struct record record = {.value = slice_str(value), .flags = value[0] ? 0 : RECORD_TOMBSTONE};
    overlay_put(o, &key, &record);
}

static bool holds(const struct overlay *o, unsigned n, const char *value)
{
    char name[16];
    struct record record;
    struct key key = key_of(n, name);
    if (!overlay_get(o, &key, &record))
        return value == NULL;
    return value != NULL && slice_equal(record.value, slice_str(value)) &&
           !(record.flags & RECORD_TOMBSTONE) == (value[0] != '\0');
}

static void test_last_write_counts(void **state)
{
    struct overlay *o = overlay_create();
    assert_true(holds(o, 1, NULL));
    put(o, 1, "a");
    put(o, 1, "b");
    put(o, 4, "");
    assert_true(holds(o, 1, "b"));
    assert_true(holds(o, 4, ""));
    assert_int_equal(overlay_puts(o), 3);
    assert_int_equal(overlay_put_bytes(o), 3 * 4 + 2);
    assert_int_equal(overlay_bytes(o), 2 * 4 + 1);
    overlay_clear(o);
    assert_true(holds(o, 1, NULL));
    overlay_free(o);
}

static void test_value_of_its_own(void **state)
{
    char name[16];
    struct record record;
    struct overlay *o = overlay_create();
    struct key key = key_of(1, name);
    put(o, 1, "abc");
    assert_true(overlay_get(o, &key, &record));
    record.value.len = 2;
    overlay_put(o, &key, &record);
    assert_true(holds(o, 1, "ab"));
    overlay_free(o);
}

/* Compares with an array, using enough rows that the overlay builds an index. */
static void test_savepoints(void **state)
{
    enum { KEYS = 200 };
    static const char *const values[] = {"", "a", "bb", "ccc"};
    const char *now[KEYS] = {0}, *saved[OVERLAY_SAVEPOINTS_MAX][KEYS];
    struct overlay *o = overlay_create();
    struct prng prng = prng_make(5);
    unsigned depth = 0;
    for (unsigned step = 0; step < 20000; step++) {
        unsigned n = (unsigned)prng_below(&prng, step < 5000 ? 6 : KEYS);
        uint64_t what = prng_below(&prng, 60);
        if (what == 0) {
            overlay_save(o);
            memcpy(saved[0], now, sizeof(now));
            depth = 1;
        } else if (what < 5 && depth < OVERLAY_SAVEPOINTS_MAX) {
            overlay_push(o);
            memcpy(saved[depth++], now, sizeof(now));
        } else if (what < 9 && depth > 0) {
            overlay_pop(o);
            depth--;
        } else if (what < 11 && depth > 0) {
            overlay_undo(o);
            memcpy(now, saved[depth - 1], sizeof(now));
        } else {
            now[n] = values[prng_below(&prng, 4)];
            put(o, n, now[n]);
        }
        assert_true(holds(o, n, now[n]));
    }
    size_t at = 0, rows = 0;
    uint64_t bytes = 0;
    struct key key;
    struct record record;
    while (overlay_next(o, &at, &key, &record))
        bytes += key.bytes.len + record.value.len, rows++;
    assert_int_equal(overlay_bytes(o), bytes);
    for (unsigned n = 0; n < KEYS; n++) {
        assert_true(holds(o, n, now[n]));
        rows -= now[n] != NULL;
    }
    assert_int_equal(rows, 0);
    overlay_free(o);
}

static void test_cold_keys(void **state)
{
    char name[16];
    struct cold_keys list = {0};
    for (unsigned n = 0; n < 5000; n++) {
        struct key key = key_of(n, name);
        assert_true(cold_keys_add(&list, &key));
        assert_false(cold_keys_add(&list, &key));
    }
    size_t at = 0;
    struct key key;
    for (unsigned n = 0; n < 5000; n++) {
        assert_true(cold_keys_next(&list, &at, &key));
        snprintf(name, sizeof(name), "key%u", n);
        assert_true(slice_equal(key.bytes, slice_str(name)));
        assert_int_equal(key.keyspace, n % 3);
    }
    assert_false(cold_keys_next(&list, &at, &key));
    cold_keys_clear(&list);
    assert_int_equal(list.count, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_last_write_counts),
        cmocka_unit_test(test_value_of_its_own),
        cmocka_unit_test(test_savepoints),
        cmocka_unit_test(test_cold_keys),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
