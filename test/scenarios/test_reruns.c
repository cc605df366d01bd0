/* Long requests in a cluster: how often they run again (types/tree_ahead.h, route/run_limits.h),
 * and those with very many keys (MACHINE_LARGE). */
#include "lane_rig.h"
#include "obedient_log.h"
#include "route/run_limits.h"

/* ARGV[1] elements of 200 bytes, so about ten in a list's leaf and four in a sorted set's. */
#define FILL(call) \
    EVAL("for i = 1, ARGV[1] do local e = ('%-99d'):format(i):rep(2) redis.call(" call ", e) end")
#define FILL_LIST FILL("'RPUSH', KEYS[1]") "1 "
#define FILL_ZSET FILL("'ZADD', KEYS[1], i") "1 "
/* It ends at its first cold node, which gives no such element. */
#define MOVE(element)                                                              \
    EVAL("for i = 1, ARGV[1] do local e = " element " assert(#e == 198) "          \
         "redis.call('RPUSH', KEYS[2], e) end return redis.call('LLEN', KEYS[2])") \
    "2 "
#define CHAIN                                       \
    EVAL("redis.call('INCR', KEYS[1]) local k = 1 " \
         "for i = 1, ARGV[1] do k = redis.call('GET', '{a}' .. k) end return k")
#define MANY_KEYS                                                   \
    EVAL("for i = 2, ARGV[1] do redis.call('GET', '{a}' .. i) end " \
         "return redis.call('INCR', KEYS[1])")                      \
    "1 a "

static struct client *start_cold(uint64_t seed)
{
    rig.often_flush = true;
    return start(seed);
}

static uint64_t runs_of(struct client *c, const char *lines, const char *reply)
{
    cost();
    client_expect(c, lines, reply);
    return cost().runs;
}

static void test_transaction_reads_ahead(void **state)
{
    struct client *c = start(1);
    client_expect(c, FILL_LIST "a 4100\r\n" FILL_ZSET "{a}z 2100", "$-1\r\n$-1\r\n");
    assert_in_range(runs_of(c, MOVE("redis.call('LPOP', KEYS[1])") "a b 2000", ":2000\r\n"), 3, 15);
    assert_in_range(runs_of(c, MOVE("redis.call('RPOP', KEYS[1])") "a c 2000", ":2000\r\n"), 3, 15);
    assert_in_range(
        runs_of(c, MOVE("redis.call('ZPOPMIN', KEYS[1])[1]") "{a}z d 2000", ":2000\r\n"), 3, 60);
    client_expect(c, "LLEN a\r\nZCARD {a}z", ":100\r\n:100\r\n");
    end(c);
}

static uint64_t disk_reads(void)
{
    struct engine_stats stats;
    engine_stats(host_of(&rig, leader_of(&rig, partition_of("a")))->on.shard->engine, &stats);
    return stats.tier_reads_inline + stats.tier_reads_background;
}

/* A script that takes few elements reads few nodes. */
static void test_lane_reads_ahead(void **state)
{
    struct client *c = start_cold(2);
    client_expect(c, FILL_LIST "a 2000", "$-1\r\n");
    push_out(c);
    uint64_t before = disk_reads();
    client_expect(c, MOVE("redis.call('RPOP', KEYS[1])") "a {a}few 20", ":20\r\n");
    assert_in_range(disk_reads() - before, 3, 15);
    assert_in_range(runs_of(c, MOVE("redis.call('LPOP', KEYS[1])") "a {a}to 1500", ":1500\r\n"), 2,
                    15);
    end(c);
}

static void test_exec_fetches_for_all_commands(void **state)
{
    BUFFER_AUTO struct buffer lines = {0}, replies = {0};
    struct client *c = start_cold(3);
    for (unsigned i = 0; i < 50; i++) {
        char line[256];
        snprintf(line, sizeof(line), "%s{a}%u 30", FILL_LIST, i);
        client_expect(c, line, "$-1\r\n");
    }
    push_out(c);
    client_expect(c, "MULTI", "+OK\r\n");
    buffer_append_str(&replies, "*50\r\n");
    for (unsigned i = 0; i < 50; i++) {
        buffer_clear(&lines);
        buffer_printf(&lines, "RPUSH {a}%u x", i);
        client_expect(c, text_of(&lines), "+QUEUED\r\n");
        buffer_append_str(&replies, ":31\r\n");
    }
    uint64_t before = cold_waits();
    client_expect(c, "EXEC", text_of(&replies));
    assert_in_range(cold_waits() - before, 1, 4);
    end(c);
}

static uint64_t run_us;

static uint64_t slow_ran_us(struct env *env)
{
    static uint64_t ran_us;
    return ran_us += run_us;
}

/* From now on each run takes this much CPU time. */
static void slow_down(uint64_t us)
{
    static struct env_ops ops;
    run_us = us;
    for (unsigned i = 1; i <= rig.count; i++) {
        struct env *env = host_of(&rig, i)->on.shard->env;
        ops = *env->ops;
        ops.ran_us = slow_ran_us;
        env->ops = &ops;
    }
}

/* The list is found in the second run, which is the first to be timed. Its tree has three levels.
 */
static void test_long_runs_read_subtrees(void **state)
{
    static const char late[] =
        EVAL("return #redis.call('LINDEX', redis.call('GET', KEYS[1]), 7)") "2 b c";
    struct client *c = start(8);
    client_expect(c, FILL_LIST "a 4100\r\nSET b a", "$-1\r\n+OK\r\n");
    uint64_t by_levels = runs_of(c, late, ":198\r\n");
    slow_down(500000);
    assert_int_equal(runs_of(c, late, ":198\r\n"), by_levels - 2);
    end(c);
}

/* Each key names the next one. */
static void test_reruns_share_the_time_limit(void **state)
{
    struct client *c = start_cold(7);
    client_expect(c, "RPUSH c x", ":1\r\n"); /* with TYPES, a transaction adds locks as it goes */
    client_expect(c, EVAL("for i = 1, 40 do redis.call('SET', '{a}' .. i, i + 1) end") "1 a",
                  "$-1\r\n");
    push_out(c);
    slow_down(500000);
    assert_in_range(runs_of(c, CHAIN "1 a 40", "-" RERUNS_TEXT "\r\n"), 5, 13);
    assert_in_range(runs_of(c, CHAIN "2 a b 40", "-" RERUNS_TEXT "\r\n"), 5, 13);
    client_expect(c, CHAIN "2 a b 3\r\nGET a", "$1\r\n4\r\n$1\r\n1\r\n");
    end(c);
}

/* Reruns move the deadline, but not beyond twice cluster-timeout. */
static void test_reruns_keep_the_write_bound(void **state)
{
    struct client *c = start(8);
    client_expect(c, "RPUSH c x", ":1\r\n");
    client_expect(c, EVAL("for i = 1, 500 do redis.call('SET', '{a}' .. i, i + 1) end") "1 a",
                  "$-1\r\n");
    for (unsigned i = 1; i <= rig.count; i++) {
        struct client *admin = client_connect(&rig, i);
        client_expect(admin, "CONFIG SET cluster-timeout 100", "+OK\r\n");
        client_free(admin);
    }
    slow_down(5000);
    say(c, CHAIN "2 a b 500\r\n");
    rig_run(&rig, 150000);
    assert_int_equal(c->out.len, 0);
    rig_run(&rig, 70000);
    assert_non_null(strstr(text_of(&c->out), "nothing was carried out"));
    rig_run(&rig, 1000000);
    client_expect(c, "EXISTS a", ":0\r\n");
    end(c);
}

static void test_many_keys_stay_in_the_lane(void **state)
{
    struct client *c = start(4);
    client_expect(c, MANY_KEYS "65535", ":1\r\n");
    expect_cost(1, 1, 0);
    client_expect(c, MANY_KEYS "65536", ":2\r\n");
    expect_cost(1, 1, 0);
    end(c);
}

static void test_too_many_watches(void **state)
{
    BUFFER_AUTO struct buffer watch = {0};
    struct client *c = start(6);
    buffer_append_str(&watch, "*65536\r\n$5\r\nWATCH\r\n");
    for (unsigned i = 0; i < 65535; i++)
        buffer_printf(&watch, "$7\r\n{a}%04x\r\n", i);
    buffer_append_str(&watch, "WATCH b\r\n");
    say(c, text_of(&watch));
    expect_said(c,
                "+OK\r\n-ERR too many keys are watched, or of more than multi-bytes-max bytes\r\n");
    client_expect(c, "MULTI\r\nINCR a\r\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n");
    end(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_transaction_reads_ahead),
        cmocka_unit_test(test_lane_reads_ahead),
        cmocka_unit_test(test_exec_fetches_for_all_commands),
        cmocka_unit_test(test_long_runs_read_subtrees),
        cmocka_unit_test(test_reruns_share_the_time_limit),
        cmocka_unit_test(test_reruns_keep_the_write_bound),
        cmocka_unit_test(test_many_keys_stay_in_the_lane),
        cmocka_unit_test(test_too_many_watches),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
