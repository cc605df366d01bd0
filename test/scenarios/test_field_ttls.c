/* Fields of hashes expire by the log's time. These nodes start without upkeep, so expired fields
 * stay stored. */
#include "base/planted.h"
#include "command/upkeep/sweep.h"
#include "reach_rig.h"
#include "route/field_expiry.h"
#include "support/skip.h"

#define OUTSIDER    4 /* a node without groups */
#define READ        "HEXISTS a f"
#define SCRIPT      "EVAL \"return redis.call('HEXISTS', KEYS[1], 'f')\" "
#define LANE        SCRIPT "1 a"
#define TRANSACTION SCRIPT "2 a b"

static struct client *start(void)
{
    rig_start(&rig, 1, OUTSIDER, 3);
    rig_leaders(&rig);
    return client_connect(&rig, OUTSIDER);
}

/* After `read` has missed the field, all replicas restart with clocks from before its expiry. */
static bool stays_expired(const char *read)
{
    struct client *c = start();
    client_expect(c, "HSET a kept 1\r\nHSETEX a EX 60 FIELDS 1 f v", ":1\r\n:1\r\n");
    client_expect(c, read, ":1\r\n");
    rig_run(&rig, 61000000);
    client_expect(c, read, ":0\r\n");
    rig_run(&rig, 100000);
    client_free(c);
    for (unsigned i = 1; i <= OUTSIDER; i++) {
        process_die(rig.p[i], PROCESS_KILL);
        sim_clock_step(process_clock(rig.p[i]), world_now_us(rig.world), -50000000);
    }
    rig_heal(&rig);
    rig_leaders(&rig);
    c = client_connect(&rig, OUTSIDER);
    client_expect(c, "HEXISTS a kept", ":1\r\n");
    bool stays = slice_equal(client_ask(c, READ, 4), slice_str(":0\r\n"));
    client_free(c);
    rig_end(&rig);
    return stays;
}

static void test_no_field_returns(void **state)
{
    assert_true(stays_expired(READ));
    assert_true(stays_expired(LANE));
    assert_true(stays_expired(TRANSACTION));
}

static void test_expired_fields_are_absent(void **state)
{
    struct client *c = start();
    client_expect(c, "HSET a kept 1\r\nHSETEX a EX 10 FIELDS 3 f 7 g 7 h 7", ":1\r\n:1\r\n");
    client_expect(c, "HSETEX b EX 10 FIELDS 1 f 7\r\nEXPIRE b 1000", ":1\r\n:1\r\n");
    client_expect(c, "COPY b d", ":1\r\n");
    rig_run(&rig, 11000000);
    client_expect(c, "HLEN a\r\nHKEYS a", ":1\r\n*1\r\n$4\r\nkept\r\n");
    client_expect(c, "HRANDFIELD a 2\r\nHRANDFIELD a", "*1\r\n$4\r\nkept\r\n$4\r\nkept\r\n");
    client_expect(c, "HSCAN a 0 NOVALUES", "*2\r\n$1\r\n0\r\n*1\r\n$4\r\nkept\r\n");
    client_expect(c, "HPERSIST a FIELDS 1 f\r\nHDEL a f", "*1\r\n:-2\r\n:0\r\n");
    client_expect(c, "HINCRBY a f 1\r\nHTTL a FIELDS 1 f", ":1\r\n*1\r\n:-1\r\n");
    client_expect(c, "HSETNX a g 1\r\nCOPY a c\r\nHLEN c", ":1\r\n:1\r\n:3\r\n");
    client_expect(c, "EXISTS b\r\nTYPE b\r\nGET b", ":0\r\n+none\r\n$-1\r\n");
    client_expect(c, "MULTI\r\nEXISTS a b\r\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n");
    client_expect(c, "PFMERGE d\r\nTTL d", "+OK\r\n:-1\r\n");
    client_expect(c, "HSET b g 1\r\nTTL b", ":1\r\n:-1\r\n");
    client_free(c);
    rig_end(&rig);
}

static uint64_t purged_after_a_second(bool loading)
{
    uint64_t purged = 0;
    for (unsigned i = 1; i < OUTSIDER; i++)
        host_of(&rig, i)->on.node->loading = loading;
    rig_views(&rig);
    rig_run(&rig, 1000000);
    for (unsigned i = 1; i < OUTSIDER; i++)
        purged += host_of(&rig, i)->on.node->metrics[0].expired_subkeys;
    return purged;
}

/* At the end of a start, shards run and may lead while the node still counts as loading. */
static void test_purge_waits_for_the_start(void **state)
{
    struct client *c = start();
    client_expect(c, "HSET a kept 1\r\nHSETEX a EX 1 FIELDS 1 f 7", ":1\r\n:1\r\n");
    rig_run(&rig, 2000000);
    for (unsigned i = 1; i < OUTSIDER; i++) {
        struct host *h = host_of(&rig, i);
        h->on.node->upgraded = h->on.node->field_ttls = true;
        sweep_install(h->fronts);
        field_expiry_install(h->fronts);
    }
    assert_int_equal(purged_after_a_second(true), 0);
    assert_int_equal(purged_after_a_second(false), 1);
    client_free(c);
    rig_end(&rig);
}

static void test_planted(void **state)
{
    if (!planted_built(PLANTED_field_read_by_clock))
        skip_because("this build has no planted bugs");
    planted_bug = PLANTED_field_read_by_clock;
    assert_false(stays_expired(READ));
    planted_bug = PLANTED_field_lane_unlogged;
    assert_false(stays_expired(LANE));
    planted_bug = PLANTED_none;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_field_returns),
        cmocka_unit_test(test_expired_fields_are_absent),
        cmocka_unit_test(test_purge_waits_for_the_start),
        cmocka_unit_test(test_planted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
