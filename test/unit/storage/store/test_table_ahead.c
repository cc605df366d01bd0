/* Memory that a table shows as needed next: untouched then, and soon full of records. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/pages.h"
#include "store/table.h"

#define VALUE_BYTES 10000
#define KEYS        10000
#define PIECES_MAX  100

static void put(struct table *t, int i)
{
    static uint8_t value[VALUE_BYTES];
    char name[16];
    snprintf(name, sizeof(name), "%d", i);
    struct slice bytes = slice_str(name);
    struct key key = {.bytes = bytes, .hash = key_hash(1, 0, bytes)};
    struct record record = {.value = slice_make(value, VALUE_BYTES), .actor = 1, .counter = 1};
    struct table_before before;
    memset(value, 7, VALUE_BYTES);
    table_put(t, &key, &record, &before);
}

static bool written(const uint8_t *at)
{
    unsigned sevens = 0;
    for (size_t i = 0; i < PAGES_HUGE_BYTES; i += 4096)
        sevens += at[i] == 7;
    return sevens > 400; /* of 512; between records is other than their values */
}

static void test_what_comes_is_used_next(void **state)
{
    struct table *t = table_create(&(struct table_options){.hash_seed = 1});
    const uint8_t *pieces[PIECES_MAX];
    size_t count = 0, bytes;
    for (int i = 0; i < KEYS; i++) {
        put(t, i);
        const uint8_t *at = table_memory_coming(t, &bytes);
        if (i * VALUE_BYTES < 6 << 20)
            assert_null(at); /* a small table takes no more than it needs */
        if (at == NULL)
            continue;
        assert_int_equal(bytes, PAGES_HUGE_BYTES);
        assert_false(written(at));
        assert_true(count < PIECES_MAX);
        pieces[count++] = at;
    }
    assert_in_range(count, 40, 50); /* 100 MB, of which the first 8 were not shown */
    for (size_t i = 0; i + 3 < count; i++)
        assert_true(written(pieces[i]));
    assert_false(written(pieces[count - 1]));
    table_free(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_what_comes_is_used_next)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
