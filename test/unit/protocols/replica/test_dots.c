/* Dot sets against a boolean table: any order of adds and merges gives the same set and encoding.
 * On overflow dots are dropped, never invented. Damaged encodings are refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/bytes.h"
#include "base/codec.h"
#include "base/prng.h"
#include "base/status.h"
#include "replica/dots.h"

#define ACTORS   4
#define COUNTERS 70

static const uint64_t actor_ids[ACTORS] = {0, 7, 1000, UINT64_MAX};

struct model {
    bool seen[ACTORS][COUNTERS + 1]; /* [0] is never set */
};

static void model_encode(struct buffer *out, const struct model *m)
{
    struct dots d = {0};
    for (unsigned a = 0; a < ACTORS; a++) {
        for (unsigned c = 1; c <= COUNTERS; c++) {
            if (m->seen[a][c])
                dots_add(&d, (struct dot){actor_ids[a], c});
        }
    }
    dots_encode(out, &d);
    dots_free(&d);
}

static void check_set(const struct dots *d, const struct model *m, unsigned step)
{
    for (unsigned a = 0; a < ACTORS; a++) {
        unsigned highest = 0, contiguous = 0;
        for (unsigned c = 0; c <= COUNTERS; c++) {
            if (dots_has(d, (struct dot){actor_ids[a], c}) != m->seen[a][c])
                fail_msg("step %u: actor %u, counter %u", step, a, c);
            if (m->seen[a][c])
                highest = c;
            if (m->seen[a][c] && contiguous == c - 1)
                contiguous = c;
        }
        assert_int_equal(dots_highest(d, actor_ids[a]), highest);
        assert_int_equal(dots_contiguous(d, actor_ids[a]), contiguous);
    }
    BUFFER_AUTO struct buffer bytes = {0}, expected = {0};
    dots_encode(&bytes, d);
    model_encode(&expected, m);
    assert_true(slice_equal(buffer_slice(&bytes), buffer_slice(&expected)));
    struct dots back = {0};
    assert_int_equal(dots_decode(buffer_slice(&bytes), &back), 0);
    buffer_clear(&expected);
    dots_encode(&expected, &back);
    assert_true(slice_equal(buffer_slice(&bytes), buffer_slice(&expected)));
    dots_free(&back);
}

static bool model_covers(const struct model *a, const struct model *b)
{
    for (unsigned i = 0; i < ACTORS; i++) {
        for (unsigned c = 1; c <= COUNTERS; c++) {
            if (b->seen[i][c] && !a->seen[i][c])
                return false;
        }
    }
    return true;
}

static uint64_t model_missing(const struct model *a, const struct model *b)
{
    uint64_t missing = 0;
    for (unsigned i = 0; i < ACTORS; i++) {
        for (unsigned c = 1; c <= COUNTERS; c++)
            missing += b->seen[i][c] && !a->seen[i][c];
    }
    return missing;
}

static void model_merge(struct model *into, const struct model *from)
{
    for (unsigned i = 0; i < ACTORS; i++) {
        for (unsigned c = 1; c <= COUNTERS; c++)
            into->seen[i][c] |= from->seen[i][c];
    }
}

static void model_close(struct model *m, unsigned actor, unsigned counter)
{
    for (unsigned c = 1; c <= counter; c++)
        m->seen[actor][c] = true;
}

static void test_random(void **state)
{
    for (uint64_t seed = 1; seed <= 60; seed++) {
        struct prng p = prng_make(seed);
        struct dots sets[3] = {0};
        struct model models[3] = {0};
        for (unsigned step = 0; step < 400; step++) {
            unsigned i = (unsigned)prng_below(&p, 3), j = (unsigned)prng_below(&p, 3);
            unsigned actor = (unsigned)prng_below(&p, ACTORS);
            unsigned counter = (unsigned)prng_below(&p, COUNTERS + 1);
            uint64_t what = prng_below(&p, 100);
            if (what < 4) {
                dots_merge(&sets[i], &sets[j]);
                model_merge(&models[i], &models[j]);
            } else if (what < 6) {
                dots_copy(&sets[i], &sets[j]);
                models[i] = models[j];
            } else if (what < 7) {
                dots_close(&sets[i], actor_ids[actor], counter / 4);
                model_close(&models[i], actor, counter / 4);
            } else if (what < 8) {
                dots_free(&sets[i]);
                models[i] = (struct model){0};
            } else {
                dots_add(&sets[i], (struct dot){actor_ids[actor], counter});
                models[i].seen[actor][counter] = counter > 0;
            }
            check_set(&sets[i], &models[i], step);
            assert_int_equal(dots_cover(&sets[i], &sets[j]), model_covers(&models[i], &models[j]));
            assert_int_equal(dots_cover(&sets[j], &sets[i]), model_covers(&models[j], &models[i]));
            assert_int_equal(dots_missing(&sets[j], &sets[i]),
                             model_missing(&models[j], &models[i]));
        }
        for (unsigned i = 0; i < 3; i++)
            dots_free(&sets[i]);
    }
}

static void test_layout(void **state)
{
    const uint8_t expected[] = {1,
                                2,
                                /* actor 5: up to 300 */ 5,
                                0,
                                0,
                                0,
                                0,
                                0,
                                0,
                                0,
                                0xac,
                                2,
                                0,
                                /* actor 6: 3 and 4, 9 */ 6,
                                0,
                                0,
                                0,
                                0,
                                0,
                                0,
                                0,
                                0,
                                2,
                                2,
                                2,
                                4,
                                1};
    struct dots d = {0};
    dots_add(&d, (struct dot){6, 9});
    dots_add(&d, (struct dot){6, 4});
    dots_add(&d, (struct dot){6, 3});
    dots_close(&d, 5, 300);
    BUFFER_AUTO struct buffer out = {0};
    dots_encode(&out, &d);
    assert_int_equal(out.len, sizeof(expected));
    assert_memory_equal(out.data, expected, sizeof(expected));
    dots_free(&d);
}

static void test_no_dots(void **state)
{
    struct dots d = {0};
    dots_add(&d, (struct dot){1, 0});
    dots_add(&d, (struct dot){1, DOTS_COUNTER_MAX + 1});
    dots_close(&d, 1, 0);
    dots_close(&d, 1, UINT64_MAX);
    assert_int_equal(d.count, 0);
    dots_add(&d, (struct dot){1, DOTS_COUNTER_MAX});
    dots_add(&d, (struct dot){1, DOTS_COUNTER_MAX - 1});
    assert_true(dots_has(&d, (struct dot){1, DOTS_COUNTER_MAX}));
    assert_false(dots_has(&d, (struct dot){1, DOTS_COUNTER_MAX + 1}));
    BUFFER_AUTO struct buffer out = {0};
    dots_encode(&out, &d);
    struct dots back = {0};
    assert_int_equal(dots_decode(buffer_slice(&out), &back), 0);
    assert_true(dots_cover(&back, &d));
    dots_free(&back);
    dots_free(&d);
}

/* Every second counter is missing. */
static void test_many_ranges(void **state)
{
    struct dots d = {0};
    for (uint64_t i = 1; i <= DOTS_RANGES_MAX + 10; i++)
        dots_add(&d, (struct dot){1, 2 * i + 10});
    assert_int_equal(dots_highest(&d, 1), 2 * DOTS_RANGES_MAX + 10);
    dots_add(&d, (struct dot){1, 5}); /* a lower range evicts the highest */
    assert_true(dots_has(&d, (struct dot){1, 5}));
    assert_int_equal(dots_highest(&d, 1), 2 * (DOTS_RANGES_MAX - 1) + 10);
    BUFFER_AUTO struct buffer out = {0};
    dots_encode(&out, &d);
    struct dots back = {0};
    assert_int_equal(dots_decode(buffer_slice(&out), &back), 0);
    assert_true(dots_cover(&back, &d) && dots_cover(&d, &back));
    dots_free(&back);
    dots_free(&d);
}

static void test_many_actors(void **state)
{
    struct dots d = {0}, more = {0};
    for (uint64_t i = 1; i <= DOTS_ACTORS_MAX; i++)
        dots_add(&d, (struct dot){2 * i, 1});
    dots_add(&d, (struct dot){3, 1});
    assert_false(dots_has(&d, (struct dot){3, 1}));
    dots_add(&more, (struct dot){5, 1});
    dots_add(&more, (struct dot){6, 2});
    dots_merge(&d, &more);
    assert_int_equal(d.count, DOTS_ACTORS_MAX);
    assert_false(dots_cover(&d, &more));
    assert_int_equal(dots_contiguous(&d, 6), 2);
    dots_free(&more);
    dots_free(&d);
}

/* A set is complete again once its dropped range is back, whether that was the new or the
 * highest. */
static void test_whole_again(void **state)
{
    for (unsigned highest = 0; highest < 2; highest++) {
        struct dots d = {0};
        for (uint64_t i = 1; i <= DOTS_RANGES_MAX; i++)
            dots_add(&d, (struct dot){1, 2 * i + 10});
        assert_true(dots_whole(&d));
        uint64_t forgotten = 2 * DOTS_RANGES_MAX + (highest ? 10 : 20);
        dots_add(&d, (struct dot){1, highest ? 5 : forgotten});
        dots_close(&d, 1, forgotten - 1);
        assert_false(dots_whole(&d));
        dots_add(&d, (struct dot){1, forgotten});
        assert_true(dots_whole(&d));
        dots_free(&d);
    }
}

/* An overflow sets `forgot`, also if the dropped dot was already in the set. */
static void test_forgotten(void **state)
{
    struct dots d = {0}, other = {0};
    for (uint64_t i = 1; i <= DOTS_RANGES_MAX; i++)
        dots_add(&d, (struct dot){1, 2 * i + 10});
    dots_copy(&other, &d);
    assert_false(d.forgot || other.forgot);
    dots_add(&d, (struct dot){1, 4 * DOTS_RANGES_MAX});
    assert_true(d.forgot);
    dots_add(&other, (struct dot){1, 5});
    assert_true(other.forgot);
    dots_free(&other);
    assert_false(other.forgot);
    dots_merge(&other, &d);
    assert_false(other.forgot);
    dots_add(&d, (struct dot){1, 5});
    dots_merge(&other, &d);
    assert_true(other.forgot);
    dots_free(&other);
    dots_free(&d);
}

/* --- untrusted encodings --- */

static void put_actor(struct buffer *out, uint64_t actor, const uint64_t *numbers, unsigned count)
{
    buffer_append_u64(out, actor);
    for (unsigned i = 0; i < count; i++)
        buffer_append_varint(out, numbers[i]);
}

#define PUT_ACTOR(out, actor, ...)                         \
    put_actor(out, actor, (const uint64_t[]){__VA_ARGS__}, \
              sizeof((const uint64_t[]){__VA_ARGS__}) / sizeof(uint64_t))

static void expect_refused(struct buffer *bytes)
{
    struct dots d = {0};
    assert_int_equal(dots_decode(buffer_slice(bytes), &d), ST_PROTOCOL);
    assert_null(d.actors);
    bytes->len = 1;
}

static void test_damaged(void **state)
{
    BUFFER_AUTO struct buffer b = {0};
    struct dots d = {0};
    assert_int_equal(dots_decode(buffer_slice(&b), &d), ST_PROTOCOL);
    buffer_append_u8(&b, 2);
    assert_int_equal(dots_decode(buffer_slice(&b), &d), ST_VERSION);
    b.data[0] = 1;

    expect_refused(&b);
    buffer_append_varint(&b, DOTS_ACTORS_MAX + 1);
    for (unsigned i = 0; i <= DOTS_ACTORS_MAX; i++)
        PUT_ACTOR(&b, i, 1, 0);
    expect_refused(&b);
    buffer_append_varint(&b, 2); /* actors don't ascend */
    PUT_ACTOR(&b, 5, 1, 0);
    PUT_ACTOR(&b, 5, 1, 0);
    expect_refused(&b);
    buffer_append_varint(&b, 1);
    PUT_ACTOR(&b, 5, 0, 0); /* an actor without dots */
    expect_refused(&b);
    buffer_append_varint(&b, 1);
    PUT_ACTOR(&b, 5, 1, 1, 0, 1); /* no gap */
    expect_refused(&b);
    buffer_append_varint(&b, 1);
    PUT_ACTOR(&b, 5, 1, 1, 1, 0); /* an empty range */
    expect_refused(&b);
    buffer_append_varint(&b, 1);
    PUT_ACTOR(&b, 5, DOTS_COUNTER_MAX + 1, 0);
    expect_refused(&b);
    buffer_append_varint(&b, 1);
    PUT_ACTOR(&b, 5, 1, 1, 1, DOTS_COUNTER_MAX - 1);
    expect_refused(&b);
    buffer_append_varint(&b, 1);
    PUT_ACTOR(&b, 5, 1, 1, UINT64_MAX, 2);
    expect_refused(&b);
    buffer_append_varint(&b, 1);
    PUT_ACTOR(&b, 5, 1, DOTS_RANGES_MAX + 1);
    for (unsigned i = 0; i <= DOTS_RANGES_MAX; i++) {
        buffer_append_varint(&b, 1);
        buffer_append_varint(&b, 1);
    }
    expect_refused(&b);
}

static void test_cut(void **state)
{
    struct dots d = {0};
    for (uint64_t i = 1; i < 9; i++)
        dots_add(&d, (struct dot){i / 3, i * i});
    BUFFER_AUTO struct buffer out = {0};
    dots_encode(&out, &d);
    dots_free(&d);
    for (size_t len = 0; len < out.len; len++)
        assert_int_equal(dots_decode(slice_make(out.data, len), &d), ST_PROTOCOL);
    buffer_append_u8(&out, 0);
    assert_int_equal(dots_decode(buffer_slice(&out), &d), ST_PROTOCOL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random),      cmocka_unit_test(test_layout),
        cmocka_unit_test(test_no_dots),     cmocka_unit_test(test_many_ranges),
        cmocka_unit_test(test_many_actors), cmocka_unit_test(test_forgotten),
        cmocka_unit_test(test_whole_again), cmocka_unit_test(test_damaged),
        cmocka_unit_test(test_cut),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
