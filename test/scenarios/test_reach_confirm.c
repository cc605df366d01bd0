/* After a start or a pause, a node confirms its view before it serves quorum keyspaces
 * (route/reach_confirm.h). These tests check how long that takes, and that the wait always ends. */
#include "reach_rig.h"

#define PAUSE_US 2000000
#define QUICK_US 50000
#define WAIT_US  2500000 /* half of cluster-timeout */
#define ACTOR_US 500000  /* the wait for other owners' dots at a start (replica/replica_life.c) */

static int setup(void **state)
{
    rig_start_quorum(&rig, 3, 3);
    rig_run(&rig, WAIT_US);
    return 0;
}

static int teardown(void **state)
{
    rig_end(&rig);
    return 0;
}

static uint64_t write_us(struct client *c)
{
    uint64_t begin_us = world_now_us(rig.world);
    client_expect(c, "SET k v", "+OK\r\n");
    return world_now_us(rig.world) - begin_us;
}

static void pause_first(uint64_t us)
{
    process_pause(rig.p[1], us);
    rig_run(&rig, us);
}

static void test_a_majority_is_enough(void **state)
{
    struct client *c = client_at_one(&rig, 1);
    process_die(rig.p[3], PROCESS_KILL);
    pause_first(PAUSE_US);
    assert_in_range(write_us(c), 0, QUICK_US);
    client_free(c);
}

static void test_alone_it_waits_once(void **state)
{
    struct client *c = client_at_one(&rig, 1);
    process_die(rig.p[2], PROCESS_POWERCUT); /* their links seem to stay up */
    process_die(rig.p[3], PROCESS_POWERCUT);
    assert_in_range(write_us(c), 0, QUICK_US);
    pause_first(400000);
    assert_in_range(write_us(c), 0, QUICK_US);
    pause_first(PAUSE_US);
    assert_in_range(write_us(c), WAIT_US - QUICK_US, WAIT_US + QUICK_US);
    assert_in_range(write_us(c), 0, QUICK_US);
    client_free(c);

    process_die(rig.p[1], PROCESS_KILL);
    assert_int_equal(process_start(rig.p[1]), 0);
    rig_run(&rig, QUICK_US);
    c = client_at_one(&rig, 1);
    assert_in_range(write_us(c), WAIT_US + ACTOR_US - QUICK_US, WAIT_US + ACTOR_US + QUICK_US);
    assert_in_range(write_us(c), 0, QUICK_US);
    client_free(c);
}

/* Repeated pauses don't delay a command forever. */
static void test_the_wait_is_bounded(void **state)
{
    struct client *c = client_at_one(&rig, 1);
    process_die(rig.p[2], PROCESS_KILL);
    process_die(rig.p[3], PROCESS_KILL);
    pause_first(PAUSE_US);
    buffer_clear(&c->out);
    client_send(c, "SET k v\r\n", 9);
    for (unsigned n = 0; n < 3; n++) {
        rig_run(&rig, QUICK_US);
        assert_int_equal(c->out.len, 0);
        pause_first(1000000);
    }
    rig_run(&rig, QUICK_US);
    assert_true(slice_equal(buffer_slice(&c->out), slice_str("+OK\r\n")));
    client_free(c);
}

/* The peers report a newer epoch. So the write waits, and goes into the incarnation after the
 * flush. */
static void test_waits_for_the_newer_state(void **state)
{
    struct client *c = client_at_one(&rig, 1), *other = client_in_quorum(&rig, 2);
    struct cluster_command flush = {.code = CLUSTER_KEYSPACE_FLUSH};
    rig_obey(&rig, &flush);
    for (unsigned i = 2; i <= 3; i++) {
        host_view(host_of(&rig, i));
        groups_set_epoch(host_of(&rig, i)->on.groups, cluster_state_epoch(rig.state));
    }
    pause_first(PAUSE_US);
    buffer_clear(&c->out);
    client_send(c, "SET k v\r\n", 9);
    rig_run(&rig, WAIT_US / 2);
    assert_int_equal(c->out.len, 0);
    host_view(host_of(&rig, 1));
    rig_run(&rig, QUICK_US);
    assert_true(slice_equal(buffer_slice(&c->out), slice_str("+OK\r\n")));
    client_expect(other, "AT all GET k", "$1\r\nv\r\n");
    client_free(c);
    client_free(other);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_majority_is_enough, setup, teardown),
        cmocka_unit_test_setup_teardown(test_alone_it_waits_once, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_wait_is_bounded, setup, teardown),
        cmocka_unit_test_setup_teardown(test_waits_for_the_newer_state, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
