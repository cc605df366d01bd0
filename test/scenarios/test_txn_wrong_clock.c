/* Transactions at a node whose clock is off, and whose estimate of the time lags because it is far
 * from the others. Gossip has not noticed the clock, so the node takes writes. */
#include "reach_rig.h"
#include "sim/world/clock.h"

#define OUTSIDER    4 /* a node without groups */
#define DISTANCE_US 200000
#define TTL_MS      60000

/* Returns a client of the outsider. */
static struct client *start(uint64_t seed)
{
    rig_start(&rig, seed, OUTSIDER, 3);
    net_set_distance(rig.net, OUTSIDER, DISTANCE_US);
    sim_clock_step(process_clock(rig.p[OUTSIDER]), world_now_us(rig.world), INT64_C(3600000000));
    rig_leaders(&rig);
    struct client *c = client_connect(&rig, OUTSIDER);
    struct groups *groups = host_of(&rig, OUTSIDER)->on.groups;
    for (unsigned n = 0; !groups_clock_known(groups) || !groups_clock_bad(groups); n++) {
        assert_true(n < 10);
        client_expect(c, "MSET a 0 b 0 c 0 d 0", "+OK\r\n");
    }
    rig_run(&rig, 5 * DISTANCE_US); /* the last transaction unlocks */
    return c;
}

static void end(struct client *far, struct client *near)
{
    client_free(far);
    client_free(near);
    rig_end(&rig);
}

static int64_t ask_integer(struct client *c, const char *line)
{
    client_ask(c, line, strlen(":0\r\n"));
    buffer_append_u8(&c->out, 0);
    assert_int_equal(c->out.data[0], ':');
    return strtoll((const char *)c->out.data + 1, NULL, 10);
}

static void check_ttl(const char *lines, const char *reply)
{
    struct client *far = start(1), *near = client_connect(&rig, 1);
    uint64_t sent_us = world_now_us(rig.world);
    client_expect(far, lines, reply);
    int64_t left_ms = ask_integer(near, "PTTL a");
    int64_t past_ms = (int64_t)(world_now_us(rig.world) - sent_us) / 1000;
    assert_in_range(left_ms, TTL_MS - past_ms, TTL_MS);
    end(far, near);
}

static void test_script_sets_the_whole_ttl(void **state)
{
    check_ttl("EVAL \"for _, k in ipairs(KEYS) do redis.call('SET', k, 1, 'PX', 60000) end\" 2 a b",
              "$-1\r\n");
}

static void test_exec_sets_the_whole_ttl(void **state)
{
    check_ttl("MULTI\r\nSET a 1 PX 60000\r\nSET b 1\r\nEXEC",
              "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n+OK\r\n");
}

/* Old values would count against the transaction's memory limit. */
static void test_writes_without_ttl_read_no_old_values(void **state)
{
    struct client *far = start(2), *near = client_connect(&rig, 1);
    client_expect(near, "SETRANGE a 499999 x", ":500000\r\n");
    rig_run(&rig, DISTANCE_US);
    uint64_t before = net_stats(rig.net)->bytes;
    client_expect(far, "MSET a 1 b 1", "+OK\r\n");
    assert_true(net_stats(rig.net)->bytes - before < 500000);
    end(far, near);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_script_sets_the_whole_ttl),
        cmocka_unit_test(test_exec_sets_the_whole_ttl),
        cmocka_unit_test(test_writes_without_ttl_read_no_old_values),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
