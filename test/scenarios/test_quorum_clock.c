/* A node of a quorum keyspace restarts with its clock hours ahead, and no peer is up to detect
 * that. The other nodes must accept the writes that it takes meanwhile, and its later stamps. */
#include "reach_rig.h"

#define HOURS_US (5 * INT64_C(3600) * 1000000)

static void expect_everywhere(const char *lines, const char *reply)
{
    for (unsigned i = 1; i <= rig.count; i++) {
        struct client *c = client_in_quorum(&rig, i);
        client_expect(c, lines, reply);
        client_free(c);
    }
}

/* Node 1 dies by `death`, and restarts while the others are still down. */
static void hours_ahead(enum process_death death)
{
    rig_start_quorum(&rig, 71, 3);
    struct client *c = client_in_quorum(&rig, 1);
    client_expect(c, "MSET a 1 b 2 c 3", "+OK\r\n");
    rig_run(&rig, 3000000);
    client_free(c);
    for (unsigned i = 1; i <= 3; i++)
        process_die(rig.p[i], i == 1 ? death : PROCESS_KILL);
    struct sim_clock *clock = process_clock(rig.p[1]);
    sim_clock_step(clock, world_now_us(rig.world), HOURS_US);
    assert_int_equal(process_start(rig.p[1]), 0);
    rig_run(&rig, 1000000);
    c = client_in_quorum(&rig, 1);
    client_expect(c, "AT one SET a alone\r\nAT one DEL b\r\nAT one GET a",
                  "+OK\r\n:1\r\n$5\r\nalone\r\n");
    client_free(c);
    for (unsigned i = 2; i <= 3; i++)
        assert_int_equal(process_start(rig.p[i]), 0);
    rig_run(&rig, 5000000);
    expect_everywhere("GET a\r\nGET b\r\nGET c", "$5\r\nalone\r\n$-1\r\n$1\r\n3\r\n");
    /* Other nodes coordinate the writes while node 1's clock is wrong. */
    expect_everywhere("SET c 4\r\nGET c", "+OK\r\n$1\r\n4\r\n");
    sim_clock_step(clock, world_now_us(rig.world), -HOURS_US);
    rig_run(&rig, 2000000);
    expect_everywhere("SET a 5\r\nINCR a\r\nGET a", "+OK\r\n:6\r\n$1\r\n6\r\n");
    process_die(rig.p[1], PROCESS_POWERCUT); /* node 1 had reserved stamps by the wrong clock */
    assert_int_equal(process_start(rig.p[1]), 0);
    rig_run(&rig, 5000000);
    expect_everywhere("SET a 7\r\nINCR a\r\nGET a", "+OK\r\n:8\r\n$1\r\n8\r\n");
    rig_end(&rig);
}

static void test_killed(void **state)
{
    hours_ahead(PROCESS_KILL);
}

static void test_power_cut(void **state)
{
    hours_ahead(PROCESS_POWERCUT);
}

/* A node that restarts alone measures TTLs by its clock, although its stamps date from before the
 * restart. */
static void test_times_to_live(void **state)
{
    rig_start_quorum(&rig, 72, 3);
    struct client *c = client_in_quorum(&rig, 1);
    client_expect(c, "SET sum 5 EX 50\r\nSET b 1 EX 50\r\nSET c 1 EX 500", "+OK\r\n+OK\r\n+OK\r\n");
    rig_run(&rig, 3000000);
    client_free(c);
    for (unsigned i = 1; i <= 3; i++)
        process_die(rig.p[i], PROCESS_KILL);
    rig_run(&rig, 100000000);
    assert_int_equal(process_start(rig.p[1]), 0);
    rig_run(&rig, 1000000);
    c = client_in_quorum(&rig, 1);
    client_expect(c, "CONSISTENCY one\r\nSET a x EX 60\r\nGET a\r\nTTL a",
                  "+OK\r\n+OK\r\n$1\r\nx\r\n:60\r\n");
    client_expect(c, "GET b\r\nPERSIST b\r\nINCR sum\r\nGET c", "$-1\r\n:0\r\n:1\r\n$1\r\n1\r\n");
    client_free(c);
    for (unsigned i = 2; i <= 3; i++)
        assert_int_equal(process_start(rig.p[i]), 0);
    rig_run(&rig, 5000000);
    expect_everywhere("GET a\r\nGET b\r\nGET sum", "$1\r\nx\r\n$-1\r\n$1\r\n1\r\n");
    rig_end(&rig);
}

/* After a power cut a node stamps above its clock reservation, and so above those of the other
 * nodes. They must extend their reservations. */
static void test_beyond_reservations(void **state)
{
    rig.reserves = true;
    rig_start_quorum(&rig, 73, 3);
    for (unsigned cuts = 0; cuts < 2; cuts++) {
        process_die(rig.p[1], PROCESS_POWERCUT);
        assert_int_equal(process_start(rig.p[1]), 0);
        rig_run(&rig, 500000);
    }
    uint64_t begin_us = world_now_us(rig.world);
    struct client *c = client_in_quorum(&rig, 1);
    client_expect(c, "SET a 1", "+OK\r\n");
    client_free(c);
    expect_everywhere("GET a", "$1\r\n1\r\n");
    assert_in_range(world_now_us(rig.world) - begin_us, 0, 1000000);
    rig_end(&rig);
    rig.reserves = false;
}

/* --- after a power cut --- */

static void cut_off(unsigned node, bool off)
{
    for (unsigned i = 1; i <= rig.count; i++) {
        if (i == node)
            continue;
        (off ? net_block : net_unblock)(rig.net, node, i);
        (off ? net_block : net_unblock)(rig.net, i, node);
    }
}

static void ask(unsigned node, const char *lines, const char *reply)
{
    struct client *c = client_in_quorum(&rig, node);
    client_expect(c, lines, reply);
    client_free(c);
}

/* Sets node 1's wall clock hours ahead for a while, and then corrects it. */
static void ahead_once(void)
{
    struct sim_clock *clock = process_clock(rig.p[1]);
    sim_clock_step(clock, world_now_us(rig.world), HOURS_US);
    rig_run(&rig, 8000000);
    sim_clock_step(clock, world_now_us(rig.world), -HOURS_US);
    rig_run(&rig, 10000000);
    ask(1, "SET right again", "+OK\r\n");
    assert_true(hlc_wall_ms(process_identity(rig.p[1])->clock_max) >
                process_wall_ms(rig.p[1]) + HOURS_US / 2000);
}

/* Two of three nodes keep serving, even if one had its clock hours ahead and then lost power. */
static void test_goes_on(void **state)
{
    rig.reserves = true;
    rig_start_quorum(&rig, 74, 3);
    ahead_once();
    process_die(rig.p[2], PROCESS_KILL);
    process_die(rig.p[1], PROCESS_POWERCUT);
    assert_int_equal(process_start(rig.p[1]), 0);
    rig_run(&rig, 1000000);
    for (unsigned i = 1; i <= 3; i += 2) {
        uint64_t begin_us = world_now_us(rig.world);
        ask(i, "SET a 1\r\nSET b 2\r\nDEL a b", "+OK\r\n+OK\r\n:2\r\n");
        assert_in_range(world_now_us(rig.world) - begin_us, 0, 1000000);
    }
    rig_end(&rig);
    rig.reserves = false;
}

/* What a node writes alone after a power cut does not win over later writes of the others. */
static void later_wins(unsigned seed, bool was_ahead, bool alone)
{
    rig.reserves = true;
    rig_start_quorum(&rig, seed, 3);
    ask(1, "MSET a base b base c base", "+OK\r\n");
    rig_run(&rig, 3000000); /* let the write be synced */
    if (was_ahead)
        ahead_once();
    cut_off(1, alone);
    process_die(rig.p[1], PROCESS_POWERCUT);
    assert_int_equal(process_start(rig.p[1]), 0);
    ask(1, "CONSISTENCY one\r\nSET a early\r\nSET b early\r\nDEL c", "+OK\r\n+OK\r\n+OK\r\n:1\r\n");
    rig_run(&rig, 2 * SIM_CLOCK_SKEW_MS * 1000);
    ask(2, "SET a later\r\nDEL b\r\nSET c later", "+OK\r\n:1\r\n+OK\r\n");
    cut_off(1, false);
    rig_run(&rig, 10000000);
    expect_everywhere("GET a\r\nGET b\r\nGET c", "$5\r\nlater\r\n$-1\r\n$5\r\nlater\r\n");
    for (unsigned i = 1; i <= 3; i++) {
        const struct host *h = process_user(rig.p[i]);
        assert_in_range(hlc_wall_ms(h->on.shard->quorum_clock.last), 0,
                        process_wall_ms(rig.p[i]) + SIM_CLOCK_SKEW_MS);
    }
    rig_end(&rig);
    rig.reserves = false;
}

static void test_later_wins(void **state)
{
    for (unsigned i = 0; i < 4; i++)
        later_wins(75 + i, (i & 1) != 0, (i & 2) != 0);
}

/* A node stamps ahead after a power cut, and may find such a stamp in its log at its next start.
 * Node 3 is down, so node 1 can't catch up. */
static void test_restarts_do_not_add_up(void **state)
{
    rig.reserves = true;
    rig_start_quorum(&rig, 79, 3);
    ask(1, "SET a 0", "+OK\r\n");
    rig_run(&rig, 3000000);
    process_die(rig.p[3], PROCESS_KILL);
    for (unsigned i = 0; i < 8; i++) {
        process_die(rig.p[1], i == 0 ? PROCESS_POWERCUT : PROCESS_KILL);
        assert_int_equal(process_start(rig.p[1]), 0);
        ask(1, "SET a 1", "+OK\r\n");
        const struct host *h = process_user(rig.p[1]);
        uint64_t now_ms = process_wall_ms(rig.p[1]);
        assert_in_range(hlc_wall_ms(h->on.shard->quorum_clock.last), now_ms,
                        now_ms + UINT64_C(3) * SIM_CLOCK_SKEW_MS);
    }
    rig_end(&rig);
    rig.reserves = false;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_killed),
        cmocka_unit_test(test_power_cut),
        cmocka_unit_test(test_times_to_live),
        cmocka_unit_test(test_beyond_reservations),
        cmocka_unit_test(test_goes_on),
        cmocka_unit_test(test_later_wins),
        cmocka_unit_test(test_restarts_do_not_add_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
