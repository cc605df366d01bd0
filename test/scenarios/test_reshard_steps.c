/* Single steps of spreading a home, proposed by hand: which pages and seals a partition takes, and
 * what a leader makes of those that it finds. */
#include "cluster/state/cluster_private.h"
#include "cluster/state/cluster_reshard.h"
#include "machine/machine_gate.h"
#include "machine/machine_reshard.h"
#include "obedient_log.h"

#define ZERO CLUSTER_KEYSPACE_ZERO
#define NEXT 1000 /* an incarnation that no view knows */

static int outcome;

static struct group *led(unsigned partition)
{
    return groups_find(host_of(&rig, leader_of(&rig, partition))->on.groups, partition);
}

static void on_applied(struct group_proposal *p, int st, struct slice result)
{
    assert_int_equal(st, 0);
    outcome = result.data[0];
}

static int propose(unsigned partition, enum machine_op op, uint32_t next, struct slice rest)
{
    BUFFER_AUTO struct buffer bytes = {0};
    struct group_proposal p = {.done = on_applied};
    machine_reshard_write_head(&bytes, op, ZERO, next);
    buffer_append_slice(&bytes, rest);
    outcome = -1;
    assert_int_equal(group_propose(led(partition), &p, buffer_slice(&bytes)), 0);
    process_ready(rig.p[leader_of(&rig, partition)]);
    for (unsigned ms = 0; outcome < 0; ms++) {
        assert_true(ms < 1000);
        rig_run(&rig, 1000);
    }
    return outcome;
}

static int step(enum machine_op op, uint32_t next)
{
    return propose(0, op, next, slice_str(""));
}

/* Sets "k" to one letter. */
static int fill(uint32_t next, struct fill_page page, char letter)
{
    BUFFER_AUTO struct buffer bytes = {0};
    machine_fill_write_page(&bytes, &page);
    machine_fill_write_row(
        &bytes, &(struct fill_row){FILL_STRING, 0, slice_str("k"), slice_make(&letter, 1)});
    return propose(0, MACHINE_FILL, next, buffer_slice(&bytes));
}

static int letter_in(uint32_t next)
{
    const struct key key = group_key(led(0), next, slice_str("k"));
    struct record record;
    return group_look(led(0), &key, &record) == 0 ? record.value.data[0] : 0;
}

static struct cluster_keyspace *zero(void)
{
    return &rig.state->keyspaces[0];
}

static bool serves(void)
{
    return machine_open(led(0), ZERO, zero()->incarnation) == MACHINE_DONE;
}

static int setup(void **state)
{
    rig_start(&rig, 5, 3, 3);
    rig_leaders(&rig);
    rig_obey(&rig,
             &(struct cluster_command){CLUSTER_HOME_FLUSH, .home_flush = {ZERO, 0, slot_home(0)}});
    hear();
    rig_run(&rig, 1000000);
    return 0;
}

static int teardown(void **state)
{
    rig_end(&rig);
    return 0;
}

static void test_pages_apply_once_and_in_sequence(void **state)
{
    assert_int_equal(fill(NEXT, (struct fill_page){.sequence = 2}, 'x'), MACHINE_STALE);
    assert_int_equal(fill(NEXT, (struct fill_page){1, .time = UINT64_MAX}, 'x'), MACHINE_LATE);
    assert_int_equal(letter_in(NEXT), 0);
    assert_int_equal(fill(NEXT, (struct fill_page){.sequence = 1}, 'a'), MACHINE_DONE);
    assert_int_equal(machine_filled(led(0), ZERO, NEXT), ST_AGAIN);
    assert_int_equal(fill(NEXT, (struct fill_page){2, .last = true}, 'b'), MACHINE_DONE);
    assert_int_equal(fill(NEXT, (struct fill_page){.sequence = 1}, 'a'), MACHINE_DONE);
    assert_int_equal(letter_in(NEXT), 'b');
    assert_int_equal(machine_filled(led(0), ZERO, NEXT), 0);
    assert_true(serves());

    assert_int_equal(fill(NEXT + 1, (struct fill_page){.sequence = 1}, 'c'), MACHINE_DONE);
    assert_int_equal(fill(NEXT, (struct fill_page){.sequence = 1}, 'x'), MACHINE_STALE);
    assert_int_equal(step(MACHINE_CLOSE, NEXT + 1), MACHINE_DONE);
    assert_int_equal(fill(NEXT + 1, (struct fill_page){.sequence = 2}, 'x'), MACHINE_STALE);
    assert_int_equal(letter_in(NEXT + 1), 'c');
}

static void test_malformed_page_puts_nothing(void **state)
{
    BUFFER_AUTO struct buffer bytes = {0};
    const struct fill_row row = {FILL_STRING, UINT64_MAX, slice_str("k"), slice_str("value")};
    machine_fill_write_page(&bytes, &(struct fill_page){.sequence = 1});
    size_t first = bytes.len;
    machine_fill_write_row(&bytes, &row);
    size_t second = bytes.len;
    machine_fill_write_row(&bytes, &row);
    for (size_t len = 0; len < bytes.len; len++)
        if (len != first && len != second)
            assert_int_equal(propose(0, MACHINE_FILL, NEXT, slice_make(bytes.data, len)),
                             MACHINE_BAD);
    assert_int_equal(propose(0, MACHINE_FILL, ROW_KEYSPACE_IDS, buffer_slice(&bytes)), MACHINE_BAD);
    bytes.data[second] = FILL_NODE_DELETE + 1;
    assert_int_equal(propose(0, MACHINE_FILL, NEXT, buffer_slice(&bytes)), MACHINE_BAD);
    assert_int_equal(letter_in(NEXT), 0);
}

static void test_seal_belongs_to_its_attempt(void **state)
{
    struct machine_gate gate;
    assert_int_equal(step(MACHINE_SEAL, NEXT), MACHINE_DONE);
    assert_int_equal(step(MACHINE_SEAL, NEXT - 1), MACHINE_STALE);
    assert_int_equal(step(MACHINE_UNSEAL, NEXT - 1), MACHINE_DONE);
    assert_int_equal(step(MACHINE_CLOSE, zero()->incarnation), MACHINE_DONE);
    rig_run(&rig, 1000000); /* the leader's view may be from before the attempt */
    assert_false(serves());
    assert_int_equal(step(MACHINE_UNSEAL, NEXT), MACHINE_DONE);
    assert_true(serves());

    assert_int_equal(step(MACHINE_SEAL, NEXT), MACHINE_DONE);
    assert_int_equal(step(MACHINE_CLOSE, NEXT), MACHINE_DONE);
    assert_int_equal(step(MACHINE_SEAL, NEXT), MACHINE_STALE);
    assert_int_equal(machine_gate_look(led(0), &gate), 0);
    assert_int_equal(gate.seals.len, 0);
    assert_false(serves());
}

static uint32_t inherit_sealed_attempt(void)
{
    rig_obey(&rig, &(struct cluster_command){CLUSTER_RESHARD_BEGIN, .reshard_begin = {ZERO, 0}});
    zero()->inherited = true;
    assert_int_equal(step(MACHINE_SEAL, zero()->next), MACHINE_DONE);
    return zero()->next;
}

/* After found-anew there is one node, so only one hears of the attempt. */
static void test_found_anew_follows_the_gates(void **state)
{
    inherit_sealed_attempt();
    host_view(host_of(&rig, 1));
    rig_run(&rig, 1000000);
    assert_int_equal(zero()->cancelled, RESHARD_BY_ANEW);
    assert_true(serves());

    uint32_t next = inherit_sealed_attempt();
    assert_int_equal(propose(1, MACHINE_CLOSE, next, slice_str("")), MACHINE_DONE);
    process_pause(rig.p[2], 40000000); /* silence is no answer */
    process_pause(rig.p[3], 40000000);
    rig_run(&rig, 1000000);
    host_view(host_of(&rig, 1));
    rig_run(&rig, 45000000);
    assert_int_equal(zero()->incarnation, next);
    assert_true(serves());
}

static void test_found_anew_waits_for_a_stopped_replica(void **state)
{
    uint32_t next = inherit_sealed_attempt();
    assert_int_equal(propose(1, MACHINE_CLOSE, next, slice_str("")), MACHINE_DONE);
    group_damaged(groups_find(host_of(&rig, 1)->on.groups, 1), ST_CORRUPT);
    host_view(host_of(&rig, 1));
    rig_run(&rig, 10000000);
    assert_int_equal(zero()->next, next);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_pages_apply_once_and_in_sequence, setup, teardown),
        cmocka_unit_test_setup_teardown(test_malformed_page_puts_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_seal_belongs_to_its_attempt, setup, teardown),
        cmocka_unit_test_setup_teardown(test_found_anew_follows_the_gates, setup, teardown),
        cmocka_unit_test_setup_teardown(test_found_anew_waits_for_a_stopped_replica, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
