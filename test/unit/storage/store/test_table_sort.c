/* A frozen generation's row count selects one of two sort methods. Both must give the same
 * order. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/prng.h"
#include "store/table_private.h"

#define ROUNDS   60
#define KEY_TEXT 40
#define FILLER   9 /* the keyspace of rows that only make a table bigger */

struct shape { /* what the keys of one round look like */
    unsigned partitions, keyspaces;
    const char *prefix;
};

static void put(struct table *t, uint16_t partition, uint32_t keyspace, const char *name)
{
    struct slice bytes = slice_str(name);
    struct key key = {.bytes = bytes,
                      .hash = key_hash(1, keyspace, bytes),
                      .keyspace = keyspace,
                      .partition = partition};
    struct record record = {.value = bytes, .actor = 1, .counter = 1};
    struct table_before before;
    table_put(t, &key, &record, &before);
}

/* Puts a random key into both tables. A given key always gets the same partition. */
static void put_drawn(struct table *few, struct table *many, const struct shape *s, struct prng *p)
{
    char name[KEY_TEXT];
    unsigned number = (unsigned)prng_below(p, 100000);
    uint16_t partition =
        (uint16_t)(key_hash(2, 0, slice_make(&number, sizeof(number))) % s->partitions);
    uint32_t keyspace = number % s->keyspaces;
    snprintf(name, sizeof(name), "%s%u", s->prefix, number);
    put(few, partition, keyspace, name);
    put(many, partition, keyspace, name);
}

static int order(const struct key *a, const struct key *b)
{
    if (a->partition != b->partition)
        return a->partition < b->partition ? -1 : 1;
    if (a->keyspace != b->keyspace)
        return a->keyspace < b->keyspace ? -1 : 1;
    return slice_compare(a->bytes, b->bytes);
}

/* Checks that `many` has exactly the rows of `few`, in the same order, plus fillers. */
static void assert_same(const struct table_frozen *few, const struct table_frozen *many)
{
    uint64_t i = 0;
    struct key key, other, last = {0};
    struct record record;
    for (uint64_t k = 0; k < table_frozen_count(many); k++) {
        table_frozen_row(many, k, &other, &record);
        assert_true(k == 0 || order(&last, &other) < 0);
        last = other;
        if (other.keyspace == FILLER)
            continue;
        assert_true(i < table_frozen_count(few));
        table_frozen_row(few, i++, &key, &record);
        assert_int_equal(order(&key, &other), 0);
        assert_true(slice_equal(record.value, key.bytes));
    }
    assert_int_equal(i, table_frozen_count(few));
}

static void test_same_order(void **state)
{
    static const struct shape shapes[] = {
        {1, 1, ""},
        {4, 3, "user:profile:"},
        {256, 1, "k"},
        {65536, 2, "a:long:prefix:of:all:keys:"},
    };
    struct prng p = prng_make(11);
    for (unsigned round = 0; round < ROUNDS; round++) {
        const struct shape *s = &shapes[round % 4];
        struct table *few = table_create(&(struct table_options){.hash_seed = 1});
        struct table *many = table_create(&(struct table_options){.hash_seed = 1});
        uint64_t rows = round < 4 ? TABLE_SORT_FEW : prng_below(&p, 1 + (1u << prng_below(&p, 12)));
        for (uint64_t i = 0; i <= rows && i < TABLE_SORT_FEW; i++)
            put_drawn(few, many, s, &p);
        for (unsigned i = 0; i <= TABLE_SORT_FEW; i++) {
            char name[KEY_TEXT];
            snprintf(name, sizeof(name), "%u", i);
            put(many, (uint16_t)(i * 7 % s->partitions), FILLER, name);
        }
        struct table_frozen *a = table_freeze(few), *b = table_freeze(many);
        table_frozen_sort(a);
        table_frozen_sort(b);
        assert_in_range(table_frozen_count(a), 1, TABLE_SORT_FEW);
        assert_true(table_frozen_count(b) > TABLE_SORT_FEW);
        assert_same(a, b);
        table_free(few);
        table_free(many);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_same_order)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
