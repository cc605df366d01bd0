/* The sum against a model, with TTLs of all lengths. */
#include "store/weight_sum.h"

#include "base/hlc.h"
#include "base/prng.h"
#include "store/engine_fixture.h"

#define KEYS 3000

static struct model {
    struct weight_change change;
    uint64_t expire_ms, ttl_ms;
} keys[KEYS];

static void check(struct weight_sum *sum, uint64_t now_ms)
{
    uint64_t lasting = 0, live = 0, sure = 0;
    weight_sum_expire(sum, now_ms);
    for (const struct model *k = keys; k < keys + KEYS; k++) {
        lasting += k->expire_ms == 0 ? k->change.bytes : 0;
        live += k->expire_ms > now_ms ? k->change.bytes : 0;
        sure += k->expire_ms > now_ms + k->ttl_ms / 32 + 16 ? k->change.bytes : 0;
    }
    assert_int_equal(sum->lasting.bytes, lasting);
    assert_in_range(sum->expiring.bytes, sure, live);
}

static void test_follows_a_model(void **state)
{
    struct prng prng = prng_make(1);
    struct weight_sum sum = {0};
    uint64_t now_ms = UINT64_C(1) << 40;
    for (unsigned step = 0; step < 100000; step++) {
        struct model *k = &keys[prng_below(&prng, KEYS)];
        weight_sum_change(&sum, (struct weight_change){-k->change.bytes, k->change.end_ms});
        k->ttl_ms = prng_below(&prng, UINT64_C(1) << prng_below(&prng, 40));
        k->expire_ms = k->ttl_ms != 0 ? now_ms + k->ttl_ms : 0;
        k->change = (struct weight_change){(int64_t)prng_below(&prng, 100),
                                           weight_end_ms(now_ms << HLC_LOGICAL_BITS, k->expire_ms)};
        weight_sum_change(&sum, k->change);
        now_ms += prng_below(&prng, 100);
        if (step % 100 == 0)
            check(&sum, now_ms);
    }
    weight_sum_clear(&sum);
}

static void test_leaves_out_what_finds_no_bucket(void **state)
{
    struct weight_sum sum = {0};
    for (uint64_t end_ms = 1; end_ms < KEYS; end_ms++)
        weight_sum_change(&sum, (struct weight_change){10, end_ms});
    assert_int_equal(sum.expiring.keys, WEIGHT_SUM_BUCKETS_MAX);
    for (uint64_t end_ms = KEYS - 1; end_ms > 1; end_ms--)
        weight_sum_change(&sum, (struct weight_change){-10, end_ms});
    assert_int_equal(sum.expiring.bytes, 10);
    weight_sum_clear(&sum);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_follows_a_model),
        cmocka_unit_test(test_leaves_out_what_finds_no_bucket),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
