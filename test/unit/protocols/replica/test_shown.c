/* The summary of a partition's writes that a client was shown, against a model with all dots. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/prng.h"
#include "replica/shown.h"

#define ACTORS 4

static uint64_t actor(unsigned i)
{
    return ((uint64_t)i + 1) << 40 | i;
}

/* A replica may answer if and only if it has seen all dots up to those shown. */
static void test_within(void **state)
{
    struct prng prng = prng_make(7);
    for (unsigned round = 0; round < 2000; round++) {
        struct shown s = {0}, other = {0};
        struct dots seen = {0};
        uint64_t highest[ACTORS] = {0};
        for (unsigned n = 0; n < 6; n++) {
            unsigned a = (unsigned)prng_below(&prng, ACTORS);
            uint64_t counter = 1 + prng_below(&prng, 6);
            assert_int_equal(shown_add(&s, (struct dot){actor(a), counter}), counter > highest[a]);
            highest[a] = counter > highest[a] ? counter : highest[a];
        }
        for (unsigned n = 0; n < 40; n++)
            dots_add(&seen, (struct dot){actor((unsigned)prng_below(&prng, ACTORS)),
                                         1 + prng_below(&prng, 6)});
        bool all = true;
        for (unsigned a = 0; a < ACTORS; a++)
            all &= dots_contiguous(&seen, actor(a)) >= highest[a];
        assert_int_equal(shown_within(&s, &seen), all);
        shown_add(&other, (struct dot){actor(0), 1 + prng_below(&prng, 6)});
        assert_int_equal(shown_cover(&s, &other), highest[0] >= other.counter[0]);
        shown_merge(&other, &s);
        assert_true(shown_cover(&other, &s));
        dots_free(&seen);
    }
}

static void test_limits(void **state)
{
    struct shown s = {0};
    struct dots none = {0};
    assert_false(shown_any(&s));
    assert_true(shown_within(&s, &none));
    for (unsigned a = 0; a < 3 * SHOWN_ACTORS_MAX; a++) {
        assert_true(shown_add(&s, (struct dot){actor(a), 5}));
        assert_true(shown_add(&s, (struct dot){actor(0), 6 + a}));
        assert_false(shown_add(&s, (struct dot){actor(0), 6}));
    }
    assert_int_equal(s.count, SHOWN_ACTORS_MAX);
    assert_int_equal(s.counter[0], 5 + 3 * SHOWN_ACTORS_MAX); /* recently updated actors stay */
    assert_int_equal(s.counter[1], 5);
    s.flags = SHOWN_MORE;
    struct shown more = {0};
    assert_true(shown_merge(&more, &s) && shown_any(&more));
    assert_false(shown_within(&(struct shown){.flags = SHOWN_MORE}, &none));
}

static void test_bytes(void **state)
{
    struct prng prng = prng_make(8);
    for (unsigned round = 0; round < 2000; round++) {
        BUFFER_AUTO struct buffer out = {0};
        struct shown s = {.flags = (uint8_t)prng_below(&prng, 8)}, back;
        for (unsigned n = (unsigned)prng_below(&prng, 8); n > 0; n--)
            shown_add(&s, (struct dot){prng_u64(&prng), 1 + (prng_u64(&prng) >> 20)});
        shown_encode(&out, &s);
        assert_true(out.len <= SHOWN_BYTES_MAX);
        for (size_t len = 0; len < out.len; len++) {
            struct slice cut = slice_make(out.data, len);
            assert_false(shown_decode(&cut, &back));
        }
        buffer_append_u8(&out, 9);
        struct slice bytes = buffer_slice(&out);
        assert_true(shown_decode(&bytes, &back));
        assert_int_equal(bytes.len, 1);
        assert_int_equal(back.flags, s.flags);
        assert_int_equal(back.count, s.count);
        assert_true(shown_cover(&back, &s) && shown_cover(&s, &back));
        out.data[prng_below(&prng, out.len)] ^= (uint8_t)(1 + prng_below(&prng, 255));
        bytes = buffer_slice(&out);
        shown_decode(&bytes, &back); /* must not crash */
    }
}

/* An actor starts with its replica's id, so two incarnations may differ only in the low bits. */
static void test_lives_of_one_replica(void **state)
{
    const uint64_t former = UINT64_C(7) << 40 | 0x1234, present = UINT64_C(7) << 40 | 0x5678;
    struct shown shown = {0};
    struct dots seen = {0};
    dots_close(&seen, former, 100);
    shown_add(&shown, (struct dot){present, 1});
    assert_false(shown_within(&shown, &seen));
    dots_add(&seen, (struct dot){present, 1});
    assert_true(shown_within(&shown, &seen));
    dots_free(&seen);
}

/* The stamp evicts at most the oldest actor, and the encoding parses as plain dots. */
static void test_stamped(void **state)
{
    for (unsigned count = 0; count <= SHOWN_ACTORS_MAX; count++) {
        for (unsigned stamped = 0; stamped < 2; stamped++) {
            BUFFER_AUTO struct buffer out = {0};
            struct shown s = {.flags = SHOWN_PASS, .stamp = stamped ? UINT64_MAX : 0}, back;
            for (unsigned a = 0; a < count; a++)
                shown_add(&s, (struct dot){actor(a), 5 + a});
            shown_encode_stamped(&out, &s);
            struct slice bytes = buffer_slice(&out), old = bytes;
            assert_true(shown_decode(&old, &back) && old.len == 0);
            assert_true(shown_decode_stamped(&bytes, &back) && bytes.len == 0);
            assert_true(back.stamp == s.stamp && back.flags == s.flags);
            assert_int_equal(back.count, count - (stamped && count == SHOWN_ACTORS_MAX));
            assert_memory_equal(back.actor, s.actor, back.count * sizeof(*s.actor));
            assert_memory_equal(back.counter, s.counter, back.count * sizeof(*s.counter));
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_lives_of_one_replica),
        cmocka_unit_test(test_within),
        cmocka_unit_test(test_limits),
        cmocka_unit_test(test_bytes),
        cmocka_unit_test(test_stamped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
