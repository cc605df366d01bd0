/* When busy signals are sent, and what a receiver makes of them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/status.h"
#include "node/busy.h"
#include "node/config.h"
#include "node/node.h"

#define NOW_US UINT64_C(100000000)
#define CAP_US UINT64_C(10000000)
#define SENDER 7

static struct node *sender, *receiver;

static int setup(void **state)
{
    struct node_options options = {.settings = settings_new(), .shards = 4, .partitions = 16};
    assert_int_equal(node_create(&options, &sender), 0);
    options.shards = 1;
    return node_create(&options, &receiver);
}

static int teardown(void **state)
{
    settings_unref(sender->settings);
    node_free(sender);
    node_free(receiver);
    return 0;
}

/* Shard 1 works, shard 2 waits for it, and shard 3 has a short turn. */
static struct busy_look look(uint64_t turn_us, uint64_t ran_us)
{
    const struct busy_sample samples[] = {{0},
                                          {.turn_us = turn_us, .ran_us = ran_us},
                                          {.turn_us = turn_us},
                                          {.turn_us = 1000, .ran_us = ran_us}};
    return busy_look(sender, samples, NOW_US);
}

static int hear(uint64_t from, struct busy_look l, uint64_t now_us)
{
    return busy_heard(receiver, from, slice_make(l.signal, sizeof(l.signal)), now_us);
}

static void test_only_long_work_is_signalled(void **state)
{
    struct busy_look l = look(BUSY_TURN_US - 1, 20000);
    assert_false(l.signals || l.again);
    assert_true(look(BUSY_TURN_US, 20000).signals);
    l = look(100000, 20500);
    assert_true(l.again && !l.signals);
    assert_true(look(150000, 22000).signals);
    sender->disk_hung = true;
    assert_false(look(200000, 50000).signals);
}

static void test_a_blocked_shard_is_not_named(void **state)
{
    struct busy_sample samples[4] = {{.turn_us = 300000, .ran_us = 20000, .sleeps = true}};
    assert_false(busy_look(sender, samples, NOW_US).signals); /* its CPU time is of earlier turns */
    assert_false(busy_held_long(sender));
    samples[1] = (struct busy_sample){.turn_us = 300000, .ran_us = 20000};
    samples[2] = (struct busy_sample){.turn_us = 300000, .sleeps = true, .held = true};
    samples[3] = (struct busy_sample){.turn_us = 300000}; /* it waits for a CPU */
    assert_int_equal(busy_look(sender, samples, NOW_US).stalled, 2 | 4 | 8);
    assert_true(busy_held_long(sender));
    samples[0].logs_large = true;
    samples[2].held = false;
    assert_int_equal(busy_look(sender, samples, NOW_US).stalled, 1 | 2 | 8);
    assert_false(busy_held_long(sender));
}

static void test_paused_links_excuse_all_shards(void **state)
{
    struct busy_look l = look(BUSY_TURN_US, 20000);
    busy_unread(receiver, SENDER, NOW_US);
    assert_int_equal(hear(SENDER, l, NOW_US + 1), 0); /* the first signal keeps that excuse */
    assert_int_equal(busy_excuse_us(receiver, SENDER, 3, NOW_US - 1), NOW_US);
    assert_int_equal(busy_excuse_us(receiver, BUSY_SELF, 3, NOW_US - 1), NOW_US);
    busy_name_all(&l);
    assert_int_equal(hear(SENDER, l, NOW_US + 2), 0);
    assert_int_equal(busy_excuse_us(receiver, SENDER, 3, NOW_US - 1), NOW_US + 2);
}

static void test_excuses_follow_the_senders_shards(void **state)
{
    assert_int_equal(hear(SENDER, look(BUSY_TURN_US, 20000), NOW_US), 0);
    for (uint32_t group = 0; group <= 16; group++)
        assert_int_equal(busy_excuse_us(receiver, SENDER, group, NOW_US),
                         group % 4 == 1 || group % 4 == 2 ? NOW_US : 0);
    assert_int_equal(busy_excuse_us(receiver, SENDER, BUSY_ANY, NOW_US), NOW_US);
    assert_int_equal(busy_excuse_us(receiver, SENDER + 1, BUSY_ANY, NOW_US), 0);
    assert_int_equal(busy_excuse_us(receiver, SENDER, 1, 5), 5 + CAP_US);
}

static void test_ordinary_load_is_no_own_excuse(void **state)
{
    look(150000, 20000);
    assert_int_equal(busy_excuse_us(sender, BUSY_SELF, 1, NOW_US), 0);
    assert_int_equal(look(200000, 40000).stalled, 6);
    assert_int_equal(busy_excuse_us(sender, BUSY_SELF, 1, NOW_US), NOW_US);
}

static void test_the_oldest_sender_is_replaced(void **state)
{
    struct busy_look l = look(BUSY_TURN_US, 20000);
    for (uint64_t from = 1; from <= 1000; from++)
        assert_int_equal(hear(from, l, NOW_US + from), 0);
    assert_int_equal(busy_excuse_us(receiver, 1, 1, NOW_US), 0);
    for (uint64_t from = 900; from <= 1000; from++)
        assert_int_equal(busy_excuse_us(receiver, from, 1, NOW_US), NOW_US + from);
}

static void test_malformed_signals(void **state)
{
    struct busy_look l = look(BUSY_TURN_US, 20000);
    for (size_t len = 0; len < sizeof(l.signal); len++)
        assert_int_equal(busy_heard(receiver, SENDER, slice_make(l.signal, len), 1), ST_PROTOCOL);
    assert_int_equal(hear(BUSY_SELF, l, NOW_US), ST_PROTOCOL);
    l.signal[BUSY_SIGNAL_BYTES - 1] = UINT8_MAX; /* a cap of weeks */
    for (unsigned shards = 0; shards <= UINT8_MAX; shards++) {
        l.signal[0] = (uint8_t)shards;
        assert_int_equal(hear(SENDER, l, 10 * NOW_US),
                         shards > 2 && shards <= NODE_SHARDS_MAX ? 0 : ST_PROTOCOL);
    }
    assert_int_equal(busy_excuse_us(receiver, SENDER, 1, 0), 120000000);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_only_long_work_is_signalled),
        TEST(test_a_blocked_shard_is_not_named),
        TEST(test_paused_links_excuse_all_shards),
        TEST(test_excuses_follow_the_senders_shards),
        TEST(test_ordinary_load_is_no_own_excuse),
        TEST(test_the_oldest_sender_is_replaced),
        TEST(test_malformed_signals),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
