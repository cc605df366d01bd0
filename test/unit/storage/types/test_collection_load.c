/* A load gives the collection that single additions give, in full nodes and within the limits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "types/collection_load.h"
#include "types/fake_rows.h"
#include "types/type_hash.h"
#include "types/type_set.h"
#include "types/verify.h"

struct input {
    enum head_type type;
    unsigned count, names, width;
    bool words; /* no name is an integer */
};

struct result {
    struct fake fake;
    struct collection c;
    bool repeated;
};

static double combine_in_order(const void *ctx, double so_far, double score)
{
    return so_far / 2 - score;
}

/* The first `loaded` elements come before the flush. Leaves the result open. */
static int fill(struct result *r, struct input in, unsigned loaded)
{
    struct collection_load load = {.to = &r->c, .combine = combine_in_order};
    struct prng prng = prng_make(in.count);
    char name[400], value[16];
    fake_open(&r->fake, in.type, &r->c);
    for (unsigned i = 0; i < in.count; i++) {
        unsigned number = (unsigned)prng_below(&prng, in.names);
        snprintf(name, sizeof(name), "%s%.*u", in.words ? "w" : "", (int)(number % in.width),
                 number);
        snprintf(value, sizeof(value), "%05u", i);
        if (i == loaded)
            collection_load_flush(&load);
        collection_load_add(&load, &(struct element){slice_str(name), slice_str(value),
                                                     .score = in.type == TYPE_ZSET ? i % 5 : 0});
    }
    collection_load_flush(&load);
    r->repeated = load.repeated;
    int st = fake_commit(&r->fake, &r->c);
    fake_open(&r->fake, in.type, &r->c);
    return st;
}

static void finish(struct result *r)
{
    collection_close(&r->c);
    fake_free(&r->fake);
}

static void assert_same(struct collection *got, struct collection *wanted)
{
    struct collection_walk walk;
    struct element e;
    assert_int_equal(collection_count(got), collection_count(wanted));
    assert_int_equal(got->nodes.head.is_inline, wanted->nodes.head.is_inline);
    collection_walk(wanted, 0, UINT64_MAX, false, &walk);
    for (uint64_t rank = 0; collection_next(&walk, &e); rank++) {
        struct element found = e;
        if (!element_is_hashed(&got->nodes.head, TREE_FIRST))
            assert_true(collection_at(got, rank, &found));
        else if (got->nodes.head.type == TYPE_HASH)
            assert_true(type_hash_get(got, e.member, &found.value));
        else
            assert_true(type_set_has(got, e.member));
        assert_true(slice_equal(found.member, e.member));
        assert_true(slice_equal(found.value, e.value));
        assert_true(found.score == e.score);
    }
}

static void test_equals_single_additions(void **state)
{
    struct prng prng = prng_make(1);
    for (unsigned round = 0; round < 240; round++) {
        const struct input in = {.type = TYPE_HASH + round % 4,
                                 .count = 1 + (unsigned)prng_below(&prng, 400),
                                 .names = 1u << prng_below(&prng, 20),
                                 .width = 1u << prng_below(&prng, 9)};
        const struct tree_sizes sizes = round % 3 ? TREE_SIZES_DEFAULT : TREE_SIZES_TINY;
        struct result got = {.fake = fake_make(sizes, 1)}, wanted = {.fake = fake_make(sizes, 2)};
        assert_int_equal(fill(&got, in, round % 5 ? in.count : in.count / 2), 0);
        assert_int_equal(fill(&wanted, in, 0), 0);
        const char *fault = verify_collection(&got.c, map_count(got.fake.nodes));
        if (fault != NULL)
            fail_msg("round %u: %s", round, fault);
        assert_int_equal(got.repeated, wanted.repeated);
        assert_same(&got.c, &wanted.c);
        finish(&got);
        finish(&wanted);
    }
}

static void test_nodes_are_full(void **state)
{
    for (enum head_type type = TYPE_HASH; type <= TYPE_ZSET; type++) {
        struct result r = {.fake = fake_make(TREE_SIZES_DEFAULT, 1)};
        assert_int_equal(fill(&r, (struct input){type, 10000, 1000000, 20, false}, UINT32_MAX), 0);
        uint64_t least = head_node_bytes(&r.c.nodes.head) / nodes_bytes_max(&r.c.nodes);
        assert_in_range(r.c.nodes.head.nodes, least, least * 11 / 10);
        finish(&r);
    }
}

static void test_a_limit_stops_any_phase(void **state)
{
    uint64_t checks = 0;
    for (int st = ST_LIMIT; st != 0; checks++) {
        struct result r = {.fake = fake_make(TREE_SIZES_TINY, 1)};
        r.fake.checks_max = checks;
        st = fill(&r, (struct input){TYPE_ZSET, 3000, 1000000, 1, false}, UINT32_MAX);
        assert_true(st == 0 || st == ST_LIMIT);
        assert_int_equal(map_count(r.fake.nodes) > 0, st == 0);
        finish(&r);
    }
    assert_true(checks > 20);
}

static void test_small_sets_keep_their_order(void **state)
{
    for (unsigned count = COLLECTION_LOAD_MIN; count < 1500;
         count += 49) { /* past the inline form */
        const struct input in = {TYPE_SET, count, 2 * count, 1, count % 2};
        struct result got = {.fake = fake_make(TREE_SIZES_DEFAULT, 1)};
        struct result wanted = {.fake = fake_make(TREE_SIZES_DEFAULT, 2)};
        assert_int_equal(fill(&got, in, count - 3), 0);
        assert_int_equal(fill(&wanted, in, 0), 0);
        assert_null(verify_collection(&got.c, map_count(got.fake.nodes)));
        assert_same(&got.c, &wanted.c);
        finish(&got);
        finish(&wanted);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_equals_single_additions),
        cmocka_unit_test(test_nodes_are_full),
        cmocka_unit_test(test_a_limit_stops_any_phase),
        cmocka_unit_test(test_small_sets_keep_their_order),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
