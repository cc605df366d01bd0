/* Replicas whose leader timeouts differ and change: the promises that leases rest on (raft/read.c),
 * what a long timeout may delay, and what a link that is down may hasten (raft/election.c). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "raft/bond.h"
#include "raft/cluster.h"

#define VOTERS  3
#define TIMEOUT (UINT64_C(30) * ELECTION)
#define PROMISE (UINT64_C(10) * ELECTION)
#define ROUND   (UINT64_C(2) * ELECTION + HEARTBEAT) /* the longest wait with default timeouts */

static struct raft_limits limits[VOTERS + 1];

static void set_long(struct cluster *c, uint64_t id, bool is_long)
{
    limits[id].leader_timeout_ms = is_long ? TIMEOUT : 0;
    limits[id].promise_ms = is_long ? PROMISE : 0;
    if (c->nodes[id].up)
        step(c, id, (struct raft_event){.type = RAFT_LIMITS});
}

/* Three voters without a leader. */
static struct cluster *make(bool is_long)
{
    struct cluster *c = cluster_make();
    struct raft_config config = {0};
    c->quiet = c->limits.leases = true;
    for (uint64_t id = 1; id <= VOTERS; id++)
        assert_int_equal(raft_config_set(&config, id, id * 10, RAFT_VOTER), 0);
    for (uint64_t id = 1; id <= VOTERS; id++) {
        limits[id] = c->limits;
        c->nodes[id].limits = &limits[id];
        set_long(c, id, is_long);
        start(c, id, true, &config);
    }
    return c;
}

/* Replica 1 leads, and all have answered its heartbeats. */
static struct cluster *make_led(bool is_long)
{
    struct cluster *c = make(is_long);
    elect(c, 1); /* within the default timeout, however long the leader timeout is */
    run_ms(c, ELECTION);
    return c;
}

static bool leased(const struct cluster *c)
{
    uint64_t index;
    return c->nodes[1].up && raft_read_now(c->nodes[1].r, node_now(&c->nodes[1]), &index);
}

/* Milliseconds until 2 or 3 leads. The lease of replica 1 must be over by then. */
static uint64_t replaced_ms(struct cluster *c)
{
    uint64_t ms = 0;
    for (; status(c, 2).role != RAFT_LEADER && status(c, 3).role != RAFT_LEADER; ms += HEARTBEAT) {
        assert_true(ms < 4 * TIMEOUT);
        run_ms(c, HEARTBEAT);
    }
    assert_false(leased(c));
    return ms;
}

static void test_long_timeout_keeps_a_silent_leader(void **state)
{
    struct cluster *c = make_led(true);
    c->nodes[1].cut = true;
    run_ms(c, PROMISE / 2);
    assert_true(leased(c));
    run_ms(c, PROMISE / 2);
    assert_false(leased(c));
    assert_int_equal(status(c, 1).role, RAFT_LEADER);
    assert_in_range(PROMISE + replaced_ms(c), TIMEOUT, 2 * TIMEOUT + ROUND);
    cluster_free(c);
}

static void test_raised_at_the_leader_only(void **state)
{
    struct cluster *c = make_led(false);
    set_long(c, 1, true);
    run_ms(c, ELECTION);
    c->nodes[1].cut = true;
    assert_true(replaced_ms(c) < PROMISE / 2);
    cluster_free(c);
}

static void test_lowering_keeps_promises(void **state)
{
    struct cluster *c = make_led(true);
    set_long(c, 2, false);
    set_long(c, 3, false);
    run_ms(c, ELECTION);
    assert_int_equal(c->nodes[2].durable.promise_ms, PROMISE);
    c->nodes[1].cut = true;
    assert_in_range(replaced_ms(c), PROMISE - ELECTION, PROMISE + ROUND);
    run_ms(c, ELECTION);
    uint64_t follower = status(c, 2).role == RAFT_LEADER ? 3 : 2;
    assert_int_equal(c->nodes[follower].durable.promise_ms, 0);
    cluster_free(c);
}

/* A pulse makes the long promise even if it arrives in one frame with an append, which makes
 * none. */
static void test_pulse_beside_an_append_promises(void **state)
{
    struct cluster *c = make_led(true);
    struct node *n = &c->nodes[2];
    struct raft_bond bond = {0};
    apply(c, 2);
    run_ms(c, ROUND);
    struct raft_status was = status(c, 2);
    struct raft_message m = {
        .code = MESSAGE_BIND, .group = 1, .to = 2, .from = 1, .term = was.term};
    m.bind.commit = was.commit;
    assert_true(raft_bond_accept(n->r, &m, &bond, node_now(n)));
    c->nodes[1].cut = true;
    run_ms(c, PROMISE / 2);

    m.code = MESSAGE_APPEND;
    m.append = (struct message_append){.prev_index = was.last_index, .prev_term = was.last_term};
    step(c, 2, (struct raft_event){.type = RAFT_MESSAGE, .message = &m});
    assert_int_equal(raft_heard_us(n->r), node_now(n));
    bond.heard_us = node_now(n);

    assert_true(raft_bond_release(n->r, &bond));
    set_long(c, 2, false);
    set_long(c, 3, false);
    assert_in_range(replaced_ms(c), PROMISE, PROMISE + 2 * ROUND);
    cluster_free(c);
}

static void test_restart_keeps_promises(void **state)
{
    struct cluster *c = make_led(true);
    c->nodes[1].cut = true;
    for (uint64_t id = 2; id <= VOTERS; id++) {
        stop(c, id);
        set_long(c, id, false);
        restart(c, id);
    }
    assert_in_range(replaced_ms(c), PROMISE, PROMISE + 2 * ROUND);
    cluster_free(c);
}

static void test_promise_waits_for_the_disk(void **state)
{
    struct cluster *c = make_led(false);
    c->hold_writes = true;
    for (uint64_t id = 1; id <= VOTERS; id++)
        set_long(c, id, true);
    run_ms(c, ELECTION);
    assert_false(leased(c));
    persist(c, 2);
    deliver(c);
    assert_true(leased(c));
    cluster_free(c);
}

static void test_restarted_leader_is_not_waited_for(void **state)
{
    struct cluster *c = make_led(true);
    uint64_t term = status(c, 1).term;
    stop(c, 1);
    restart(c, 1);
    run_ms(c, PROMISE + 2 * ROUND);
    assert_true(status(c, 2).term > term);
    assert_int_not_equal(status(c, 2).leader, 0);
    cluster_free(c);
}

static uint64_t always_busy_us(const struct raft_excuses *excuses, uint64_t node, uint32_t group,
                               uint64_t heard_us)
{
    return node == 0 ? heard_us + 1000 * TIMEOUT : 0;
}

static void test_excused_leader_confirms_no_freshness(void **state)
{
    static const struct raft_excuses excuses = {always_busy_us};
    struct cluster *c = cluster_new(5);
    c->quiet = true;
    c->limits.excuses = &excuses;
    elect(c, 1);
    run_ms(c, ELECTION);
    const struct node *follower = &c->nodes[2];
    uint64_t cut_us = node_now(follower);
    c->nodes[3].cut = c->nodes[4].cut = c->nodes[5].cut = true;
    run_ms(c, PROMISE);
    assert_int_equal(propose(c, 1, "x"), 0);
    run_ms(c, ELECTION);
    assert_int_equal(status(c, 1).role, RAFT_LEADER);
    assert_in_range(raft_fresh_us(follower->r), cut_us, cut_us + UINT64_C(3000) * ELECTION);
    c->nodes[3].cut = false;
    run_ms(c, ELECTION);
    assert_int_equal(raft_fresh_us(follower->r), raft_heard_us(follower->r));
    cluster_free(c);
}

/* --- the link to a follower is full --- */

static uint64_t full_node;

static bool is_full(const struct raft_links *links, uint64_t node)
{
    return node == full_node;
}

static void test_full_link_delays_entries(void **state)
{
    static const struct raft_links links = {.is_full = is_full};
    struct cluster *c = cluster_new(3);
    c->quiet = true;
    c->limits.links = &links;
    elect(c, 1);
    run_ms(c, ELECTION);
    uint64_t last = status(c, 1).last_index;
    full_node = 30;
    assert_int_equal(propose(c, 1, "x"), 0);
    run_ms(c, 3 * ELECTION);
    assert_int_equal(status(c, 1).role, RAFT_LEADER);
    assert_int_equal(status(c, 2).last_index, last + 1);
    assert_int_equal(status(c, 3).last_index, last);
    full_node = 0;
    run_ms(c, 2 * HEARTBEAT);
    assert_int_equal(status(c, 3).last_index, last + 1);
    cluster_free(c);
}

/* --- the link to the leader is down --- */

static void unlink_leader(struct cluster *c, uint64_t id)
{
    step(c, id, (struct raft_event){.type = RAFT_UNLINKED});
}

/* Milliseconds until the replica stands, rounded down. */
static uint64_t stands_in_ms(const struct cluster *c, uint64_t id)
{
    return (raft_due_us(c->nodes[id].r) - node_now(&c->nodes[id])) / 1000;
}

/* In group 1 the second of the four successors is first, and the first is last. */
static void test_unlinked_stand_by_rank(void **state)
{
    static const unsigned expected_ms[] = {[3] = 136, [4] = 153, [5] = 103, [2] = 119};
    struct cluster *c = cluster_new(5);
    c->quiet = true;
    elect(c, 1);
    run_ms(c, ELECTION);
    uint64_t term = status(c, 1).term;
    stop(c, 1);
    for (uint64_t id = 2; id <= 5; id++) {
        unlink_leader(c, id);
        assert_int_equal(stands_in_ms(c, id), expected_ms[id]);
    }
    run_ms(c, ELECTION / 2);
    unlink_leader(c, 5); /* a repeated hint changes nothing */
    assert_int_equal(stands_in_ms(c, 5), expected_ms[5] - ELECTION / 2);
    run_ms(c, ELECTION / 2 + HEARTBEAT);
    assert_int_equal(status(c, 5).role, RAFT_LEADER);
    assert_int_equal(status(c, 5).term, term + 1);
    cluster_free(c);
}

/* One follower has long been cut off, so the lease rests on the other one alone. */
static void test_unlinked_keeps_the_lease(void **state)
{
    for (uint64_t last = 2; last <= VOTERS; last++) {
        struct cluster *c = make_led(false);
        uint64_t first = 5 - last;
        c->nodes[first].cut = true;
        run_ms(c, ROUND);
        c->nodes[first].cut = false;
        c->nodes[1].cut = true;
        unlink_leader(c, last);
        assert_true(leased(c));
        sleep_ms(c, HEARTBEAT);
        struct raft_status was = status(c, first);
        struct raft_message m = {.code = MESSAGE_VOTE_REQUEST,
                                 .group = 1,
                                 .to = last,
                                 .from = first,
                                 .term = was.term + 1};
        m.vote_request.last_index = was.last_index;
        m.vote_request.last_term = was.last_term;
        step(c, last, (struct raft_event){.type = RAFT_MESSAGE, .message = &m});
        assert_int_equal(status(c, last).term, was.term);
        assert_in_range(HEARTBEAT + replaced_ms(c), ELECTION, ELECTION + 3 * HEARTBEAT);
        cluster_free(c);
    }
}

static void test_unlinked_waits_for_long_timeouts_and_promises(void **state)
{
    struct cluster *c = make_led(true);
    unlink_leader(c, 3);
    assert_int_equal(stands_in_ms(c, 3), TIMEOUT + TIMEOUT / 30);
    set_long(c, 3, false);
    unlink_leader(c, 3);
    assert_int_equal(stands_in_ms(c, 3), PROMISE + ELECTION / 30);
    cluster_free(c);
}

static void test_unlinked_counts_from_the_last_pulse(void **state)
{
    struct cluster *c = make_led(false);
    struct node *n = &c->nodes[3];
    struct raft_bond bond = {0};
    apply(c, 3);
    run_ms(c, ROUND);
    struct raft_status was = status(c, 3);
    struct raft_message m = {
        .code = MESSAGE_BIND, .group = 1, .to = 3, .from = 1, .term = was.term};
    m.bind.commit = was.commit;
    assert_true(raft_bond_accept(n->r, &m, &bond, node_now(n)));
    sleep_ms(c, ROUND);
    bond.heard_us = node_now(n);
    unlink_leader(c, 3);
    assert_false(bond.broken);
    assert_true(raft_bond_release(n->r, &bond));
    assert_int_equal(stands_in_ms(c, 3), ELECTION + ELECTION / 30);
    cluster_free(c);
}

static uint64_t signalled_us;

static uint64_t last_signal_us(const struct raft_excuses *excuses, uint64_t node, uint32_t group,
                               uint64_t heard_us)
{
    return signalled_us;
}

static void test_unlinked_excuses_a_busy_leader(void **state)
{
    static const struct raft_excuses excuses = {last_signal_us};
    struct cluster *c = make_led(false);
    limits[3].excuses = &excuses;
    sleep_ms(c, ELECTION / 2);
    signalled_us = node_now(&c->nodes[3]);
    unlink_leader(c, 3);
    assert_int_equal(stands_in_ms(c, 3), ELECTION + ELECTION / 30);
    cluster_free(c);
}

/* The hint is ignored by a leader, by a candidate, and while heartbeats still arrive. */
static void test_unlinked_is_only_a_hint(void **state)
{
    struct cluster *c = make_led(false);
    uint64_t term = status(c, 1).term;
    for (unsigned ms = 0; ms < 2 * ROUND; ms += HEARTBEAT) {
        for (uint64_t id = 1; id <= VOTERS; id++)
            unlink_leader(c, id);
        run_ms(c, HEARTBEAT);
        assert_true(leased(c));
    }
    assert_int_equal(status(c, 3).term, term);
    c->nodes[3].cut = true;
    run_ms(c, ROUND);
    assert_int_equal(status(c, 3).role, RAFT_PRECANDIDATE);
    uint64_t due_us = raft_due_us(c->nodes[3].r);
    unlink_leader(c, 3);
    assert_int_equal(raft_due_us(c->nodes[3].r), due_us);
    cluster_free(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_long_timeout_keeps_a_silent_leader),
        cmocka_unit_test(test_raised_at_the_leader_only),
        cmocka_unit_test(test_lowering_keeps_promises),
        cmocka_unit_test(test_pulse_beside_an_append_promises),
        cmocka_unit_test(test_restart_keeps_promises),
        cmocka_unit_test(test_promise_waits_for_the_disk),
        cmocka_unit_test(test_restarted_leader_is_not_waited_for),
        cmocka_unit_test(test_excused_leader_confirms_no_freshness),
        cmocka_unit_test(test_unlinked_stand_by_rank),
        cmocka_unit_test(test_unlinked_keeps_the_lease),
        cmocka_unit_test(test_unlinked_waits_for_long_timeouts_and_promises),
        cmocka_unit_test(test_unlinked_counts_from_the_last_pulse),
        cmocka_unit_test(test_unlinked_excuses_a_busy_leader),
        cmocka_unit_test(test_unlinked_is_only_a_hint),
        cmocka_unit_test(test_full_link_delays_entries),
    };
    plant();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
