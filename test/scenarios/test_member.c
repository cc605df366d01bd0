/* Random histories of members. Each must end with everybody knowing everybody, and nothing be held
 * on the way that never was. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "sim/member/member_world.h"

#define SEEDS 60

static void print_line(void *ctx, const char *text)
{
    puts(text);
}

static uint64_t run(uint64_t seed, unsigned nodes)
{
    struct world *w = world_new(seed);
    if (getenv("MEMBER_TRACE") != NULL)
        world_set_sink(w, print_line, NULL);
    member_chaos(w, nodes);
    if (world_failed(w) != NULL)
        fail_msg("seed %d: %s: %s", (int)seed, world_failed(w), world_failure(w));
    uint64_t hash = world_hash(w);
    world_free(w);
    return hash;
}

static void test_random_histories(void **state)
{
    const char *first = getenv("MEMBER_SEED"), *count = getenv("MEMBER_SEEDS");
    uint64_t seed = first != NULL ? strtoull(first, NULL, 10) : 1;
    uint64_t seeds = count != NULL ? strtoull(count, NULL, 10) : SEEDS;
    for (uint64_t i = 0; i < seeds; i++)
        run(seed + i, 3 + (unsigned)((seed + i) % 6));
}

static void test_same_seed_same_history(void **state)
{
    assert_int_equal(run(5, 5), run(5, 5));
    assert_int_not_equal(run(5, 5), run(6, 5));
}

/* --- many deaths at once --- */

#define SECOND_US UINT64_C(1000000)

struct deaths {
    struct world *w;
    struct member_world *mw;
    uint64_t last_us; /* when a survivor last declared a stopped node dead */
    unsigned right, wrong;
};

static void count_death(void *ctx, unsigned at, const struct member *m)
{
    struct deaths *d = ctx;
    if (m->state != MEMBER_DEAD)
        return;
    *(member_world_core(d->mw, (unsigned)m->id) == NULL ? &d->right : &d->wrong) += 1;
    d->last_us = world_now_us(d->w);
}

/* Returns the time until all survivors hold all stopped nodes for dead, and no other node. */
static uint64_t seen_us(uint64_t seed, unsigned nodes, unsigned stopped, uint32_t loss_permille)
{
    struct member_limits limits = member_limits_default();
    struct deaths d = {.w = world_new(seed)};
    d.mw = member_world_new(d.w, nodes, &limits);
    member_world_watch(d.mw, count_death, &d);
    for (unsigned i = 1; i <= nodes; i++)
        member_world_start(d.mw, i);
    assert_true(world_run_until(d.w, world_now_us(d.w) + 90 * SECOND_US));
    uint64_t began_us = world_now_us(d.w);
    member_world_net(d.mw)->loss_permille = loss_permille;
    for (unsigned i = 1; i <= stopped; i++)
        member_world_stop(d.mw, i);
    assert_true(world_run_until(d.w, began_us + 300 * SECOND_US));
    assert_int_equal(d.wrong, 0);
    assert_int_equal(d.right, stopped * (nodes - stopped));
    member_world_free(d.mw);
    world_free(d.w);
    return d.last_us - began_us;
}

/* The worst of several runs takes at most half as long again as the worst for one death. */
static void test_many_deaths_are_seen_as_soon_as_one(void **state)
{
    static const unsigned cases[][2] = {{6, 2}, {13, 9}, {30, 10}, {30, 20}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        uint64_t one_us = 0, many_us = 0;
        for (uint64_t seed = 1; seed <= 10; seed++) {
            uint64_t a = seen_us(seed, cases[i][0], 1, 0);
            uint64_t b = seen_us(seed, cases[i][0], cases[i][1], 0);
            one_us = a > one_us ? a : one_us;
            many_us = b > many_us ? b : many_us;
        }
        print_message("%u of %u nodes: %d ms; one: %d ms\n", cases[i][1], cases[i][0],
                      (int)(many_us / 1000), (int)(one_us / 1000));
        assert_in_range(many_us, 4 * SECOND_US, one_us * 3 / 2);
    }
}

static void test_loss_beside_many_deaths_kills_no_survivor(void **state)
{
    for (uint64_t seed = 1; seed <= 10; seed++)
        seen_us(seed, 30, 10, 20 * (uint32_t)seed);
}

/* Each refutation answers one suspicion, so roll calls add none beyond those of failed probes. */
static void test_loss_alone_gets_no_verdicts(void **state)
{
    struct member_limits limits = member_limits_default();
    struct world *w = world_new(1);
    struct member_world *mw = member_world_new(w, 30, &limits);
    uint64_t refutations = 0, probes_failed = 0;
    for (unsigned i = 1; i <= 30; i++)
        member_world_start(mw, i);
    assert_true(world_run_until(w, world_now_us(w) + 90 * SECOND_US));
    member_world_net(mw)->loss_permille = 400;
    assert_true(world_run_until(w, world_now_us(w) + 200 * SECOND_US));
    for (unsigned i = 1; i <= 30; i++) {
        struct member_status s;
        member_status(member_world_core(mw, i), &s);
        refutations += s.refutations;
        probes_failed += s.probes_failed;
    }
    assert_in_range(refutations, 100, probes_failed);
    member_world_free(mw);
    world_free(w);
}

/* Node 1 dies and node 2 is cut off for a moment, which starts a call. Ten more die soon after. */
static void test_deaths_after_a_call_without_verdict(void **state)
{
    struct member_limits limits = member_limits_default();
    uint64_t one_us = 0, many_us = 0;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct deaths d = {.w = world_new(seed)};
        d.mw = member_world_new(d.w, 30, &limits);
        member_world_watch(d.mw, count_death, &d);
        for (unsigned i = 1; i <= 30; i++)
            member_world_start(d.mw, i);
        assert_true(world_run_until(d.w, world_now_us(d.w) + 90 * SECOND_US));
        member_world_stop(d.mw, 1);
        member_world_side(d.mw, 2, 1);
        for (struct member_status s = {0}; s.states[MEMBER_ALIVE] != 28;) {
            assert_true(world_run_until(d.w, world_now_us(d.w) + SECOND_US / 10));
            member_status(member_world_core(d.mw, 3), &s);
        }
        assert_true(world_run_until(d.w, world_now_us(d.w) + SECOND_US / 2));
        member_world_side(d.mw, 2, 0);
        assert_true(world_run_until(d.w, world_now_us(d.w) + 3 * SECOND_US));
        uint64_t began_us = world_now_us(d.w), alone_us = seen_us(seed, 30, 1, 0);
        for (unsigned i = 21; i <= 30; i++)
            member_world_stop(d.mw, i);
        assert_true(world_run_until(d.w, began_us + 90 * SECOND_US));
        assert_in_range(d.right, 11 * 19, 11 * 19 + 10); /* the ten may see node 1 die */
        one_us += alone_us;
        many_us += d.last_us - began_us;
        member_world_free(d.mw);
        world_free(d.w);
    }
    print_message("mean: %d ms; one: %d ms\n", (int)(many_us / 20000), (int)(one_us / 20000));
    assert_in_range(many_us, 0, one_us * 5 / 4);
}

static void count_majority_death(void *ctx, unsigned at, const struct member *m)
{
    *(unsigned *)ctx += at > 5 && m->id > 5 && m->state == MEMBER_DEAD;
}

/* Five nodes are cut off, and return at about the time when they declare the other ten dead. The
 * ten believe any rumour of death at once, as older builds do. */
static void test_a_returning_zone_kills_no_other_node(void **state)
{
    struct member_limits limits = member_limits_default();
    for (uint64_t cut_ms = 4000; cut_ms <= 10000; cut_ms += 200) {
        unsigned deaths = 0;
        struct world *w = world_new(cut_ms);
        struct member_world *mw = member_world_new(w, 15, &limits);
        member_world_watch(mw, count_majority_death, &deaths);
        for (unsigned i = 1; i <= 15; i++)
            member_world_start(mw, i);
        assert_true(world_run_until(w, world_now_us(w) + 90 * SECOND_US));
        for (unsigned i = 1; i <= 5; i++)
            member_world_side(mw, i, 1);
        assert_true(world_run_until(w, world_now_us(w) + cut_ms * 1000));
        for (unsigned i = 1; i <= 5; i++)
            member_world_side(mw, i, 0);
        assert_true(world_run_until(w, world_now_us(w) + 60 * SECOND_US));
        assert_int_equal(deaths, 0);
        member_world_free(mw);
        world_free(w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_histories),
        cmocka_unit_test(test_same_seed_same_history),
        cmocka_unit_test(test_many_deaths_are_seen_as_soon_as_one),
        cmocka_unit_test(test_loss_beside_many_deaths_kills_no_survivor),
        cmocka_unit_test(test_loss_alone_gets_no_verdicts),
        cmocka_unit_test(test_deaths_after_a_call_without_verdict),
        cmocka_unit_test(test_a_returning_zone_kills_no_other_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
