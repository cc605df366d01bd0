/* A replica that starts from an older copy of its disk elects no leader that lacks the entries of a
 * linked voter, and does not wait for any other. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "raft/cluster.h"

#define WAIT_MS (1000 + 3 * ELECTION)

static struct disk copy;
static bool is_first_rival;

static bool never_full(const struct raft_links *links, uint64_t node)
{
    return false;
}

/* Replicas 2 and 3 are the only ones that ask, and they need not be each other's rivals. */
static void rivals(const struct raft_links *links, uint32_t group, struct raft_config *ret_rivals)
{
    if (is_first_rival)
        raft_config_set(ret_rivals, 1, 1, RAFT_VOTER);
}

/* Only replica 1 has the last entries, and it has stepped down. 2 missed them, and 3 has lost them.
 */
static struct cluster *outnumbered(void)
{
    static const struct raft_links links = {.is_full = never_full, .rivals = rivals};
    struct cluster *c = cluster_new(3);
    c->limits.links = &links;
    c->quiet = is_first_rival = true;
    elect(c, 1);
    disk_copy(&copy, &c->nodes[3].durable);
    stop(c, 2);
    assert_int_equal(propose(c, 1, "a"), 0);
    run_ms(c, 3 * HEARTBEAT);
    stop(c, 3);
    run_ms(c, 4 * ELECTION);
    disk_copy(&c->nodes[3].durable, &copy);
    restart(c, 2);
    restart(c, 3);
    return c;
}

/* The rig would fail at a leader that lacks committed entries. */
static void forget_last_entry(struct cluster *c)
{
    c->truth[c->truth_last--] = 0;
}

static bool has_leader(struct cluster *c)
{
    return status(c, 2).role == RAFT_LEADER || status(c, 3).role == RAFT_LEADER;
}

static void test_voter_with_the_entries_wins(void **state)
{
    struct cluster *c = outnumbered();
    sleep_ms(c, 2 * ELECTION);
    for (uint64_t id = 2; id <= 3; id++) { /* the others stand first */
        tick(c, id);
        deliver(c);
        assert_int_equal(status(c, id).term, 1);
    }
    run_ms(c, 3 * ELECTION);
    assert_int_equal(status(c, 1).role, RAFT_LEADER);
    assert_int_equal(status(c, 3).commit, status(c, 1).last_index);
    cluster_free(c);
}

static void test_rival_that_is_not_ahead_costs_a_round_trip(void **state)
{
    struct cluster *c = outnumbered();
    run_ms(c, 4 * ELECTION);
    for (uint64_t id = 1; id <= 3; id++)
        stop(c, id);
    c->limits.links = NULL;
    restart(c, 1);
    restart(c, 2);
    c->limits.links = &(struct raft_links){.is_full = never_full, .rivals = rivals};
    restart(c, 3);
    sleep_ms(c, 2 * ELECTION);
    tick(c, 2);
    assert_true(pass(c, 2, 1, true));
    deliver(c);
    assert_int_equal(status(c, 2).role, RAFT_LEADER);
    cluster_free(c);
}

/* Otherwise replicas that all doubt could ask each other without end. */
static void test_repeated_request_asks_once(void **state)
{
    struct cluster *c = outnumbered();
    sleep_ms(c, 2 * ELECTION);
    tick(c, 2);
    assert_true(pass(c, 2, 1, true));
    struct packet *request = packet_take(c, 0);
    packet_deliver(c, request);
    packet_deliver(c, request);
    assert_true(pass(c, 3, 1, true));
    assert_false(pass(c, 3, 1, true));
    packet_free(request);
    cluster_free(c);
}

static void test_silent_rival_is_awaited_for_a_while(void **state)
{
    struct cluster *c = outnumbered();
    stop(c, 1);
    forget_last_entry(c);
    run_ms(c, WAIT_MS);
    assert_false(has_leader(c));
    run_ms(c, 6 * ELECTION);
    assert_true(has_leader(c));
    cluster_free(c);
}

static void test_unlinked_voter_is_not_awaited_and_has_diverged(void **state)
{
    struct cluster *c = outnumbered();
    c->nodes[1].cut = true;
    is_first_rival = false;
    forget_last_entry(c);
    run_ms(c, 2 * ELECTION + HEARTBEAT);
    assert_true(has_leader(c));
    uint64_t commit = status(c, 1).commit, last_term = status(c, 1).last_term;
    c->nodes[1].cut = false;
    run_ms(c, ELECTION);
    assert_true(status(c, 1).diverged);
    assert_int_equal(status(c, 1).commit, commit);
    assert_int_equal(status(c, 1).last_term, last_term);
    cluster_free(c);
}

/* Replica 1 may have led the next terms with the vote that 3 has forgotten. */
static void test_campaign_without_a_voter_skips_terms(void **state)
{
    struct cluster *c = outnumbered();
    stop(c, 1);
    is_first_rival = false;
    forget_last_entry(c);
    run_ms(c, 2 * ELECTION + HEARTBEAT);
    assert_true(has_leader(c));
    assert_true(status(c, 2).term > 1000);
    cluster_free(c);
}

/* Replica 2 has never stopped. It may have missed a term that 3 has forgotten. */
static void test_campaign_after_a_cut_skips_terms(void **state)
{
    struct cluster *c = cluster_new(3);
    c->limits.links = &(struct raft_links){.is_full = never_full, .rivals = rivals};
    c->quiet = true;
    is_first_rival = false;
    elect(c, 1);
    disk_copy(&copy, &c->nodes[3].durable);
    c->nodes[2].cut = true;
    assert_int_equal(propose(c, 1, "a"), 0);
    run_ms(c, 4 * ELECTION);
    stop(c, 1);
    stop(c, 3);
    forget_last_entry(c);
    disk_copy(&c->nodes[3].durable, &copy);
    restart(c, 3);
    c->nodes[2].cut = false;
    sleep_ms(c, 2 * ELECTION);
    tick(c, 2);
    deliver(c);
    assert_int_equal(status(c, 2).role, RAFT_LEADER);
    assert_true(status(c, 2).term > 1000);
    cluster_free(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_voter_with_the_entries_wins),
        cmocka_unit_test(test_rival_that_is_not_ahead_costs_a_round_trip),
        cmocka_unit_test(test_repeated_request_asks_once),
        cmocka_unit_test(test_silent_rival_is_awaited_for_a_while),
        cmocka_unit_test(test_unlinked_voter_is_not_awaited_and_has_diverged),
        cmocka_unit_test(test_campaign_without_a_voter_skips_terms),
        cmocka_unit_test(test_campaign_after_a_cut_skips_terms),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
