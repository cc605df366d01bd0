/* Shared transactions that find their rows on hints: txn_overlay_scout(). Trees have tiny nodes. */
#include "base/logger.h"
#include "base/planted.h"
#include "lane_rig.h"
#include "obedient_log.h"
#include "route/txn/txn_hints.h"
#include "support/skip.h"

#define SPREAD(text) EVAL(text) "2 a b\r\n"
#define ENQUEUE                                                                  \
    SPREAD("local id = redis.call('INCR', 'b') redis.call('SET', 'job'..id, 1) " \
           "redis.call('RPUSH', 'a', id) return 1")
#define TAKE SPREAD("return redis.call('DEL', 'job'..redis.call('LPOP', 'a'))")
#define FILL EVAL("for i = 1, 100 do redis.call('RPUSH', 'a', 'x') end") "1 a"

static struct client *other; /* its writes leave no hints */
static unsigned damages;

static void count_damage(void *context, enum log_level level, const char *line, size_t len)
{
    damages += memmem(line, len, "damaged", 7) != NULL;
}

static void configure(const char *command)
{
    for (unsigned i = 1; i <= rig.count; i++) {
        struct client *admin = client_connect(&rig, i);
        client_expect(admin, command, "+OK\r\n");
        client_free(admin);
    }
}

/* After a pipeline, the client's scripts go to the keyspace's lane for ten seconds. */
static struct client *start_in_lane(uint64_t seed)
{
    struct client *c = start(seed);
    configure("CONFIG SET debug-tiny-nodes yes");
    damages = 0;
    logger_set_sink(count_damage, NULL);
    other = client_connect(&rig, leader_of(&rig, partition_of("a")));
    client_expect(c, COUNT "{a}warm\r\nSADD types on", ":2\r\n:1\r\n");
    client_expect(c, SPREAD("return 1") SPREAD("return 1"), ":1\r\n:1\r\n");
    return c;
}

static void end_both(struct client *c)
{
    client_free(other);
    end(c);
}

struct totals {
    uint64_t reruns, reads, hint_bytes;
};

static struct totals totals(void)
{
    struct totals sum = {0};
    for (unsigned i = 1; i <= rig.count; i++) {
        const struct front *f = host_of(&rig, i)->front;
        sum.reruns += f->node->metrics->transaction_reruns;
        sum.reads += f->node->metrics->keyspace_hits + f->node->metrics->keyspace_misses;
        sum.hint_bytes += txn_hints_bytes(f->reach->hints);
    }
    return sum;
}

static bool answers(struct client *c, const char *lines, const char *reply)
{
    return slice_equal(client_ask(c, lines, strlen(reply)), slice_str(reply));
}

static void test_queue_needs_no_reruns(void **state)
{
    struct client *c = start_in_lane(1);
    client_expect(c, ENQUEUE, ":1\r\n");
    uint64_t reruns = totals().reruns;
    cost();
    for (unsigned i = 0; i < 40; i++)
        client_expect(c, ENQUEUE ENQUEUE TAKE, ":1\r\n:1\r\n:1\r\n");
    assert_int_equal(totals().reruns, reruns);
    assert_int_equal(cost().runs, 120); /* scouting counts no calls */
    client_expect(other, "INCRBY b 19", ":100\r\n");
    client_expect(c, ENQUEUE "EXISTS job82\r\nEXISTS job101", ":1\r\n:0\r\n:1\r\n");
    assert_in_range(totals().reruns - reruns, 1, 4);
    end_both(c);
}

static void test_both_runs_draw_the_same_numbers(void **state)
{
    struct client *c = start_in_lane(2);
    for (unsigned i = 0; i < 40; i++)
        client_expect(c, SPREAD("return redis.call('SADD', 'a', redis.call('INCR', 'b'))"),
                      ":1\r\n");
    struct totals before = totals();
    for (unsigned i = 0; i < 10; i++)
        client_expect(c,
                      SPREAD("return redis.call('GET', redis.call('SPOP', 'a') .. math.random())"),
                      "$-1\r\n");
    assert_int_equal(totals().reruns, before.reruns);
    assert_int_equal(totals().reads, before.reads + 10);
    end_both(c);
}

static void test_hints_are_bounded(void **state)
{
    struct client *c = start_in_lane(3);
    client_expect(c, SPREAD("return redis.call('INCR', 'b')"), ":1\r\n");
    client_expect(c, SPREAD("return redis.call('SETRANGE', 'long', 69999, 'x')"), ":70000\r\n");
    assert_in_range(totals().hint_bytes, 1, 1000);
    for (unsigned i = 1; i <= rig.count; i++)
        host_of(&rig, i)->on.node->large.memory_bytes = 64 * UINT64_C(300000);
    for (unsigned i = 0; i < 40; i++) {
        client_expect(c,
                      SPREAD("return redis.call('SETRANGE', redis.call('INCR', 'b'), 9999, 'x')"),
                      ":10000\r\n");
        assert_in_range(totals().hint_bytes, i < 30 ? 10000 : 280000, 300000);
    }
    rig_run(&rig, TXN_HINT_LIFE_US + 1000000);
    assert_int_equal(totals().hint_bytes, 0);
    client_expect(c, SPREAD("return 1") SPREAD("return redis.call('INCR', 'b')"), ":1\r\n:42\r\n");
    assert_int_equal(totals().hint_bytes, 0); /* it has used only declared keys */
    end_both(c);
}

#define CHURN                                                                                      \
    EVAL("for i = 1, 8 do local m, s = math.random(60), math.random(1000) "                        \
         "redis.call('ZADD', 'a', s, m) redis.call('HSET', '{a}h', m, s) "                         \
         "redis.call('LINSERT', '{a}l', 'BEFORE', redis.call('LINDEX', '{a}l', s % "               \
         "redis.call('RPUSH', '{a}l', s)), m) "                                                    \
         "redis.call('LREM', '{a}l', 0, m + 1) redis.call('XADD', '{a}x', 'MAXLEN', 20 + m, '*', " \
         "m, s) end "                                                                              \
         "local least = redis.call('ZPOPMIN', 'a') assert(redis.call('HGET', '{a}h', least[1]) "   \
         "== least[2]) "                                                                           \
         "return redis.call('HDEL', '{a}h', least[1])")

static void test_stale_nodes_are_no_damage(void **state)
{
    struct client *c = start_in_lane(4);
    for (unsigned i = 0; i < 80; i++) {
        client_expect(c, CHURN "2 a b", ":1\r\n");
        client_expect(other, CHURN "1 a", ":1\r\n");
    }
    assert_int_equal(damages, 0);
    end_both(c);
}

#define MIDDLE SPREAD("return redis.call('LINDEX', 'a', 50)")

static bool hints_are_not_believed(void)
{
    struct client *c = start_in_lane(5);
    client_expect(other, FILL, "$-1\r\n");
    client_expect(c, MIDDLE, "$1\r\nx\r\n");
    client_expect(other, "LSET a 50 y", "+OK\r\n");
    bool right = answers(c, MIDDLE, "$1\r\ny\r\n");
    end_both(c);
    return right;
}

/* The hints lead to the nodes of a list that has another name by now. A write changes them while
 * the script follows a chain of keys to that name. */
static bool renamed_tree_is_read_again(void)
{
    struct client *c = start_in_lane(6);
    client_expect(other, FILL, "$-1\r\n");
    client_expect(c, MIDDLE, "$1\r\nx\r\n");
    client_expect(other, "RENAME a {a}new\r\nMSET b 1 1 2 2 3 3 4 4 {a}new", "+OK\r\n+OK\r\n");
    uint64_t reruns = totals().reruns;
    say(c, SPREAD("local k = 'b' for i = 1, 5 do k = k and redis.call('GET', k) end "
                  "return redis.call('LINDEX', k or 'a', 50)"));
    for (unsigned n = 0; n < 10000 && totals().reruns == reruns; n++)
        rig_run(&rig, 100);
    client_expect(other, "LSET {a}new 50 y", "+OK\r\n");
    rig_run(&rig, 1000000);
    bool right = slice_equal(buffer_slice(&c->out), slice_str("$1\r\ny\r\n"));
    end_both(c);
    return right;
}

static void test_wrong_hints(void **state)
{
    assert_true(hints_are_not_believed());
    assert_true(renamed_tree_is_read_again());
}

/* On the old value of `b`, the script asks for more names than a partition takes. */
static void test_wrong_hint_causes_no_refusal(void **state)
{
    struct client *c = start_in_lane(7);
    configure("CONFIG SET cluster-command-bytes-max 1mb");
    client_expect(c, SPREAD("return redis.call('MSET', 'b', 3000, 'c', 1)"), "+OK\r\n");
    client_expect(other, "SET b 0", "+OK\r\n");
    client_expect(c,
                  SPREAD("local pad = ('{a}'):rep(300) for i = 1, redis.call('GET', 'b') do "
                         "redis.call('GET', pad .. i) end return 1"),
                  ":1\r\n");
    assert_int_equal(totals().hint_bytes, 0);
    end_both(c);
}

static void test_planted(void **state)
{
    if (!planted_built(PLANTED_txn_hint_known))
        skip_because("this program has no planted bugs");
    planted_bug = PLANTED_txn_hint_known;
    bool missed = hints_are_not_believed();
    planted_bug = PLANTED_txn_node_scouted_kept;
    missed |= renamed_tree_is_read_again();
    planted_bug = PLANTED_none;
    assert_false(missed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_queue_needs_no_reruns),
        cmocka_unit_test(test_both_runs_draw_the_same_numbers),
        cmocka_unit_test(test_hints_are_bounded),
        cmocka_unit_test(test_stale_nodes_are_no_damage),
        cmocka_unit_test(test_wrong_hints),
        cmocka_unit_test(test_wrong_hint_causes_no_refusal),
        cmocka_unit_test(test_planted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
