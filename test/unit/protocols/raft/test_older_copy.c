/* A follower that starts from an older copy of its disk, under its old id, catches up. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "raft/cluster.h"

static struct disk copy;

static void write_some(struct cluster *c, uint64_t leader, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        assert_int_equal(propose(c, leader, "a"), 0);
        run_ms(c, HEARTBEAT);
    }
    run_ms(c, 2 * HEARTBEAT);
}

static void roll_back(struct cluster *c, uint64_t id)
{
    stop(c, id);
    disk_copy(&c->nodes[id].durable, &copy);
    restart(c, id);
}

/* Replica 1 leads, and replica 3 has lost five entries that it had acknowledged. */
static struct cluster *rolled_back(void)
{
    struct cluster *c = cluster_new(3);
    elect(c, 1);
    disk_copy(&copy, &c->nodes[3].durable);
    write_some(c, 1, 5);
    roll_back(c, 3);
    return c;
}

static uint64_t match_of(struct cluster *c, uint64_t id)
{
    uint64_t match, heard_us;
    assert_int_equal(raft_progress(c->nodes[1].r, id, &match, &heard_us), 0);
    return match;
}

static void expect_level(struct cluster *c, uint64_t term)
{
    assert_int_equal(status(c, 3).term, term);
    assert_int_equal(status(c, 3).commit, status(c, 1).last_index);
    assert_int_equal(status(c, 3).last_term, status(c, 1).last_term);
    cluster_free(c);
}

static void test_idle(void **state)
{
    struct cluster *c = rolled_back();
    sleep_ms(c, HEARTBEAT);
    tick(c, 1);
    assert_true(pass(c, 1, 3, false));
    assert_int_equal(raft_fresh_us(c->nodes[3].r), 0);
    assert_true(pass(c, 3, 1, false));
    assert_int_equal(match_of(c, 3), 0);
    run_ms(c, 2 * HEARTBEAT);
    expect_level(c, 1);
}

static void test_under_writes(void **state)
{
    struct cluster *c = rolled_back();
    write_some(c, 1, 3);
    expect_level(c, 1);
}

static void test_by_snapshot(void **state)
{
    struct cluster *c = rolled_back();
    apply(c, 1);
    compact(c, 1);
    run_ms(c, ELECTION);
    assert_int_equal(status(c, 3).first_index, status(c, 1).first_index);
    expect_level(c, 1);
}

/* The copy is as long as the log, but ends in entries that were never committed. */
static void test_other_entries_are_not_committed(void **state)
{
    struct cluster *c = cluster_new(3);
    elect(c, 3);
    c->nodes[3].cut = true;
    for (unsigned i = 0; i < 5; i++)
        assert_int_equal(propose(c, 3, "lost"), 0);
    disk_copy(&copy, &c->nodes[3].durable);
    elect(c, 1);
    c->nodes[3].cut = false;
    write_some(c, 1, 2);
    assert_int_equal(match_of(c, 3), 4);
    roll_back(c, 3);
    run_ms(c, 3 * HEARTBEAT);
    expect_level(c, 2);
}

/* The refusal of an append that overtook another arrives after both were acknowledged. */
static void test_late_refusal(void **state)
{
    struct cluster *c = cluster_new(3);
    elect(c, 1);
    run_ms(c, HEARTBEAT);
    assert_int_equal(propose(c, 1, "a"), 0);
    assert_true(pass(c, 1, 3, true));
    assert_int_equal(propose(c, 1, "b"), 0);
    assert_true(pass(c, 1, 3, false));
    while (pass(c, 1, 2, true))
        ;
    CHECK(c->packets != NULL);
    struct packet *refusal = packet_take(c, 0);
    assert_int_equal(refusal->from, 3);
    packet_deliver(c, refusal);
    deliver(c);
    for (unsigned i = 0; i < 10; i++) {
        assert_int_equal(match_of(c, 3), 3);
        packet_deliver(c, refusal);
        assert_int_equal(c->packet_count, 0);
        run_ms(c, HEARTBEAT);
    }
    packet_free(refusal);
    expect_level(c, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_idle),         cmocka_unit_test(test_under_writes),
        cmocka_unit_test(test_by_snapshot),  cmocka_unit_test(test_other_entries_are_not_committed),
        cmocka_unit_test(test_late_refusal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
