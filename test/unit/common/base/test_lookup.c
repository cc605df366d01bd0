#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/lookup.h"
#include "base/mem.h"
#include "base/prng.h"

#define NUMBERS 3000

static uint32_t numbers[NUMBERS];

static uint64_t hash_of(uint32_t number)
{
    uint64_t hash = number % (NUMBERS / 3); /* three numbers share each hash */
    return hash * UINT64_C(0x9e3779b97f4a7c15);
}

static bool same(const void *item, const void *key)
{
    return *(const uint32_t *)item == *(const uint32_t *)key;
}

static void *find(const struct lookup *l, uint32_t number)
{
    return lookup_find(l, hash_of(number), same, &number);
}

/* Random additions and removals, down to an empty table, checked against a plain array. */
static void against_a_model(bool shared)
{
    struct lookup l = {0};
    struct lookup_waste waste = {.shared = shared};
    struct prng prng = prng_make(1);
    bool there[NUMBERS] = {false};
    for (unsigned round = 0; round < 200000; round++) {
        bool grows = round / 20000 % 2 == 0;
        uint32_t n = (uint32_t)prng_below(&prng, NUMBERS);
        if (there[n] && (!grows || prng_below(&prng, 4) == 0)) {
            lookup_remove(&l, hash_of(n), &numbers[n], &waste);
            there[n] = false;
        } else if (!there[n] && grows) {
            lookup_add(&l, hash_of(n), &numbers[n], &waste);
            there[n] = true;
        }
        n = (uint32_t)prng_below(&prng, NUMBERS);
        assert_ptr_equal(find(&l, n), there[n] ? &numbers[n] : NULL);
    }
    unsigned count = 0;
    const uint32_t *item;
    for (size_t at = 0; (item = lookup_next(&l, &at)) != NULL; count++)
        assert_true(there[*item]);
    assert_int_equal(count, lookup_count(&l));
    for (unsigned n = 0; n < NUMBERS; n++)
        if (there[n])
            lookup_remove(&l, hash_of(n), &numbers[n], &waste);
    for (unsigned i = 0; i < LOOKUP_PARTS; i++)
        assert_null(l.parts[i]);
    assert_int_equal(waste.count > 0, shared);
    lookup_waste_free(&waste);
    lookup_free(&l);
}

static void test_model(void **state)
{
    against_a_model(false);
    against_a_model(true);
}

struct reading {
    struct lookup l;
    bool stop; /* atomic */
    uint64_t missed, rounds;
};

/* Reader thread. Even numbers are never removed, so it must always find them. */
static void *read_on(void *ctx)
{
    struct reading *r = ctx;
    while (!__atomic_load_n(&r->stop, __ATOMIC_ACQUIRE) || r->rounds == 0) {
        for (uint32_t n = 0; n < NUMBERS; n += 2)
            r->missed += find(&r->l, n) != &numbers[n];
        r->rounds++;
    }
    return NULL;
}

static void test_others_read_meanwhile(void **state)
{
    struct reading *r = mem_zalloc(sizeof(*r));
    struct lookup_waste waste = {.shared = true};
    struct prng prng = prng_make(2);
    bool there[NUMBERS] = {false};
    pthread_t thread;
    for (uint32_t n = 0; n < NUMBERS; n += 2)
        lookup_add(&r->l, hash_of(n), &numbers[n], &waste);
    assert_int_equal(pthread_create(&thread, NULL, read_on, r), 0);
    for (unsigned round = 0; round < 300000; round++) {
        uint32_t n = (uint32_t)prng_below(&prng, NUMBERS / 2) * 2 + 1;
        if (there[n])
            lookup_remove(&r->l, hash_of(n), &numbers[n], &waste);
        else
            lookup_add(&r->l, hash_of(n), &numbers[n], &waste);
        there[n] = !there[n];
    }
    __atomic_store_n(&r->stop, true, __ATOMIC_RELEASE);
    pthread_join(thread, NULL);
    assert_int_equal(r->missed, 0);
    lookup_waste_free(&waste);
    lookup_free(&r->l);
    free(r);
}

int main(void)
{
    for (uint32_t n = 0; n < NUMBERS; n++)
        numbers[n] = n;
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_model),
        cmocka_unit_test(test_others_read_meanwhile),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
