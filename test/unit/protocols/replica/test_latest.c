/* The list of latest keys against a full history. An owner gets the key of each record that it
 * lacks, or learns that the list does not reach back far enough. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/prng.h"
#include "replica/latest.h"

#define LISTS   3
#define ACTORS  3
#define RECORDS 3000
#define BLOCK   200
#define POOL    4000

struct written {
    struct dot dot;
    unsigned key;
    bool several; /* the record has several dots */
};

struct model {
    struct latest list;
    struct dots seen;
    struct written all[RECORDS];
    unsigned count;
};

static struct key key_of(unsigned number, char *text, size_t bytes)
{
    int len = snprintf(text, bytes, "key:%u", number);
    return (struct key){.bytes = slice_make(text, (size_t)len), .keyspace = 4 + number % 2};
}

static void write_one(struct model *m, struct prng *random)
{
    char text[32];
    struct written *w = &m->all[m->count++];
    uint64_t actor = 1 + prng_below(random, ACTORS);
    *w = (struct written){.dot = {actor, dots_highest(&m->seen, actor) + 1},
                          .key = (unsigned)prng_below(random, 500),
                          .several = prng_below(random, 10) == 0};
    if (prng_below(random, 5) == 0)
        w->dot.counter++; /* skip a dot, as if its write was lost */
    struct key key = key_of(w->key, text, sizeof(text));
    struct record record = {.actor = w->dot.actor,
                            .counter = w->dot.counter,
                            .versions = slice_make("v", w->several ? 1 : 0)};
    latest_add(&m->list, &m->seen, &key, &record);
    dots_add(&m->seen, w->dot);
}

static bool has_key(struct slice keys, unsigned number)
{
    char text[32];
    struct key key = key_of(number, text, sizeof(text));
    for (size_t at = 0; at < keys.len;) {
        struct latest_key found = latest_next(keys, &at);
        if (found.keyspace == key.keyspace && slice_equal(found.bytes, key.bytes))
            return true;
    }
    return false;
}

/* Returns the dots of an owner that has all records before `moment`, and some later ones. */
static struct dots some_owner(const struct model *m, struct prng *random, unsigned moment)
{
    struct dots has = {0};
    for (unsigned i = 0; i < m->count; i++)
        if (i < moment || prng_below(random, 3) == 0)
            dots_add(&has, m->all[i].dot);
    return has;
}

static bool check_owner(const struct model *m, const struct dots *has, uint64_t seed)
{
    BUFFER_AUTO struct buffer keys = {0};
    if (!latest_lacking(&m->list, has, &m->seen, &keys))
        return false;
    for (unsigned i = 0; i < m->count; i++)
        if (!dots_has(has, m->all[i].dot) && !has_key(buffer_slice(&keys), m->all[i].key))
            fail_msg("seed %llu: record %u of %u is missed", (unsigned long long)seed, i, m->count);
    return true;
}

static void test_owners_get_what_they_lack(void **state)
{
    unsigned served = 0, refused = 0;
    struct model *models = calloc(LISTS, sizeof(*models));
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct prng random = prng_make(seed);
        struct latest_pool pool;
        latest_pool_init(&pool, POOL, BLOCK);
        for (unsigned l = 0; l < LISTS; l++) {
            models[l].count = 0;
            latest_init(&models[l].list, &pool);
        }
        for (unsigned n = 0; n < RECORDS; n++) {
            struct model *m = &models[prng_below(&random, n % 100 < 50 ? LISTS : 1)];
            write_one(m, &random);
            assert_true(pool.bytes <= POOL);
            if (prng_below(&random, 20) != 0)
                continue;
            unsigned back = (unsigned)prng_below(&random, 120);
            struct dots has = some_owner(m, &random, m->count > back ? m->count - back : 0);
            bool is_served = check_owner(m, &has, seed);
            served += is_served;
            refused += !is_served;
            dots_free(&has);
        }
        for (unsigned l = 0; l < LISTS; l++) {
            latest_clear(&models[l].list);
            dots_free(&models[l].seen);
        }
        assert_int_equal(pool.bytes, 0);
    }
    free(models);
    assert_true(served > 500);
    assert_true(refused > 500);
}

/* A restarted list does not cover earlier records. */
static void test_begins_anew(void **state)
{
    struct prng random = prng_make(1);
    struct latest_pool pool;
    struct model *m = calloc(1, sizeof(*m));
    struct dots none = {0};
    latest_pool_init(&pool, POOL, BLOCK);
    latest_init(&m->list, &pool);
    assert_true(check_owner(m, &none, 1));
    write_one(m, &random);
    assert_true(check_owner(m, &none, 1));
    latest_clear(&m->list);
    assert_false(check_owner(m, &none, 1));
    write_one(m, &random);
    assert_false(check_owner(m, &none, 1));
    latest_clear(&m->list);
    dots_free(&m->seen);
    free(m);
}

static unsigned blocks_of(const struct latest *l)
{
    unsigned count = 0;
    list_foreach (node, &l->blocks)
        count++;
    return count;
}

/* Trimming drops the records that all owners have seen. Those owners miss nothing as a result. */
static void test_trim(void **state)
{
    struct prng random = prng_make(1);
    struct latest_pool pool;
    struct model *m = calloc(1, sizeof(*m));
    struct dots old = {0}, later = {0};
    latest_pool_init(&pool, UINT64_MAX, BLOCK);
    latest_init(&m->list, &pool);
    for (unsigned n = 0; n < 1000; n++) {
        write_one(m, &random);
        if (n == 500)
            dots_copy(&old, &m->seen);
        if (n == 900)
            dots_copy(&later, &m->seen);
    }
    unsigned before = blocks_of(&m->list);
    latest_trim(&m->list, (const struct dots *const[]){&later, &old}, 2);
    assert_in_range(blocks_of(&m->list), before * 4 / 10, before * 6 / 10);
    assert_true(check_owner(m, &old, 1));
    latest_trim(&m->list, (const struct dots *const[]){&later}, 1);
    assert_in_range(blocks_of(&m->list), 1, before * 2 / 10);
    assert_true(check_owner(m, &later, 1));
    assert_false(check_owner(m, &old, 1));
    latest_clear(&m->list);
    dots_free(&m->seen);
    dots_free(&old);
    dots_free(&later);
    free(m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_owners_get_what_they_lack),
        cmocka_unit_test(test_begins_anew),
        cmocka_unit_test(test_trim),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
