/* What waits for eviction or for a count, and for how long. The test supplies the sizes. */
#include "node/sizes.h"
#include "node/timing.h"

/* Last, since it declares `node`. */
#include "handlers/fake_fixture.h"

#define STEP_US 50000

static void report(uint64_t bytes)
{
    BUFFER_AUTO struct buffer out = {0};
    sizes_report_begin(&out, node->node, 0, 0, 0, node->mono_us);
    for (unsigned p = 0; p < node->node->partitions; p++)
        sizes_report_add(&out, p, 1, p == 0 ? bytes : 0, p == 0 ? bytes : 0, 0);
    sizes_hear(node->node, buffer_slice(&out), true, node->mono_us);
    sizes_round(node->node, 0, node->mono_us);
}

static struct slice after(uint64_t us)
{
    buffer_clear(&client->out);
    fake_sleep(client, us);
    return buffer_slice(&client->out);
}

static void test_writers_wait_for_eviction(void **state)
{
    static const char *const writes[] = {"SET k v",
                                         "EVAL \"return redis.call('SET', 'k', 'v')\" 0"};
    assert_true(
        contains(ask(client, "KEYSPACE ALTER 0 MAXSIZE 1000 POLICY allkeys-lru FORCE"), "+OK"));
    report(0);
    for (size_t i = 0; i < ARRAY_SIZE(writes); i++) {
        report(1251);
        fake_expect(client, "GET a\r\nDEL a\r\nSELECT 1\r\nSET a v\r\nSELECT 0\r\n",
                    "$-1\r\n:0\r\n+OK\r\n+OK\r\n+OK\r\n");
        assert_int_equal(ask(client, writes[i]).len, 0);
        assert_int_equal(after(timing_command_us(node->node) - STEP_US).len, 0);
        assert_true(contains(after(STEP_US), "eviction does not keep up"));
        assert_true(contains(ask(client, writes[i]), "-OOM"));

        after(timing_command_us(node->node) + STEP_US);
        assert_int_equal(ask(client, writes[i]).len, 0);
        assert_int_equal(after(STEP_US).len, 0);
        report(1250);
        assert_true(contains(after(STEP_US), "+OK"));
    }
}

static void test_other_writers_while_eviction_lags(void **state)
{
    ask(client,
        "KEYSPACE ALTER 0 MAXSIZE 1000 POLICY allkeys-lru FORCE\r\nSESSION NEW\r\nSELECT 1");
    report(0);
    report(2000);
    assert_true(contains(
        ask(client, "EVAL \"redis.call('SELECT', 0) redis.call('SET', 'k', 'v')\" 0"), "-OOM"));
    ask(client, "SELECT 0\r\nREQ 1 INCR n");
    assert_true(contains(after(timing_command_us(node->node)), "-TRYAGAIN keyspace 0"));

    after(SIZES_FRESH_US); /* nothing is evicted by an old report, so nobody waits for that */
    sizes_round(node->node, 0, node->mono_us);
    fake_expect(client, "REQ 1 INCR n\r\n", ":1\r\n");
}

static void expect_writes_up_to(uint64_t bytes)
{
    report(bytes);
    fake_expect(client, "SET k v\r\n", "+OK\r\n");
    report(bytes + 1);
    assert_int_equal(ask(client, "SET k v").len, 0);
    report(bytes);
    assert_true(contains(after(STEP_US), "+OK"));
}

static void test_writers_go_on_while_a_cache_shrinks(void **state)
{
    ask(client, "KEYSPACE ALTER 0 MAXSIZE 1000 POLICY allkeys-lru FORCE");
    sizes_round(node->node, 0, node->mono_us);
    report(9000);
    expect_writes_up_to(9250);
    report(9050); /* they get half of what is freed */
    expect_writes_up_to(9150);
    report(1000);
    expect_writes_up_to(1250);
    report(1050);
    ask(client, "KEYSPACE ALTER 0 MAXSIZE 400 FORCE");
    report(1050);
    expect_writes_up_to(1150);
}

static void test_moves_have_a_bounded_reserve(void **state)
{
    static const char grows[] = "EVAL \"redis.call('LPOP', 'q') return redis.call('RPUSH', 'done', "
                                "string.rep('x', 99))\" 0";
    const uint64_t full = 1 << 30, reserve = 64 << 20;
    ask(client, "RPUSH q a b c d\r\nKEYSPACE ALTER 0 MAXSIZE 1000");
    report(full);
    report(full + reserve);
    assert_true(contains(ask(client, grows), ":1"));
    fake_expect(client, "XGROUP CREATE s g 0 MKSTREAM\r\n", "+OK\r\n");
    report(full + reserve + 1);
    assert_true(contains(ask(client, grows), "-OOM"));
    assert_true(contains(ask(client, "XGROUP CREATE s h 0"), "-OOM"));
    assert_true(contains(ask(client, "MULTI\r\nLPOP done\r\nINCR n\r\nEXEC"), ":1"));
}

static void test_alter_waits_for_the_count(void **state)
{
    static const char alter[] = "KEYSPACE ALTER 0 MAXSIZE 1000 POLICY allkeys-lru";
    assert_int_equal(ask(client, alter).len, 0);
    assert_int_equal(after(59000000).len, 0);
    assert_true(contains(after(1000000), "-TRYAGAIN"));

    assert_int_equal(ask(client, alter).len, 0);
    fake_disconnect(client);
    client = fake_connect(node, 0);
    after(STEP_US);
    assert_int_equal(node->node->keyspaces.limited, 0);

    assert_int_equal(ask(client, alter).len, 0);
    report(1000);
    assert_true(contains(after(STEP_US), "+OK"));
    assert_int_equal(node->node->keyspaces.limited, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_other_writers_while_eviction_lags, setup, teardown),
        cmocka_unit_test_setup_teardown(test_writers_go_on_while_a_cache_shrinks, setup, teardown),
        cmocka_unit_test_setup_teardown(test_moves_have_a_bounded_reserve, setup, teardown),
        cmocka_unit_test_setup_teardown(test_writers_wait_for_eviction, setup, teardown),
        cmocka_unit_test_setup_teardown(test_writers_wait_for_eviction, setup_sharded, teardown),
        cmocka_unit_test_setup_teardown(test_alter_waits_for_the_count, setup, teardown),
        cmocka_unit_test_setup_teardown(test_alter_waits_for_the_count, setup_sharded, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
